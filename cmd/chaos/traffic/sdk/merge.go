package sdk

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/roundtabledb/roundtable/cmd/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/dynamo"
	"github.com/roundtabledb/roundtable/cmd/local"
)

// NewMerge creates a global table with attribute-level merge, and returns the application for it.
func NewMerge(ctx context.Context, regions []*local.Region, table string) (*traffic.Merge, error) {
	m := &traffic.Merge{Table: table}
	var endpoints []dynamo.Endpoint
	for _, r := range regions {
		o := Client(r).Options()
		credentials, err := o.Credentials.Retrieve(ctx)
		if err != nil {
			return nil, err
		}
		m.Regions = append(m.Regions, r.Name)
		endpoints = append(endpoints, dynamo.Endpoint{URL: *o.BaseEndpoint, Region: r.Name, Credentials: credentials, Client: &o.HTTPClient.(*nodes).Client})
	}
	m.Call = func(ctx context.Context, region int, operation, body string, out any) (check.Outcome, error) {
		status, response, err := endpoints[region].Call(ctx, "DynamoDB_20120810."+operation, body)
		if err == nil && status == http.StatusOK {
			err = json.Unmarshal(response, &out)
		} else if err == nil {
			err = fmt.Errorf("%s: status %d: %s", operation, status, response)
		}
		switch {
		case err == nil:
			return check.Done, nil
		case status == http.StatusBadRequest:
			return check.Refused, err
		}
		return check.Unknown, err
	}
	if err := m.CreateTable(ctx, true); err != nil {
		return nil, err
	}
	return m, AddReplicas(ctx, regions, table)
}
