package sdk

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// endpoints has one for each region, for the applications that write their own JSON.
type endpoints []dynamo.Endpoint

// Call makes one attempt at an operation in the region with the given index, as traffic.Merge.Call describes.
type Call = func(ctx context.Context, region int, operation, body string, out any) (check.Outcome, error)

// NewCall returns a Call that has its own connections to the regions.
func NewCall(ctx context.Context, regions []*local.Region) (Call, error) {
	all, err := endpointsOf(ctx, regions)
	return all.call, err
}

func endpointsOf(ctx context.Context, regions []*local.Region) (all endpoints, _ error) {
	for _, r := range regions {
		o := Client(r).Options()
		credentials, err := o.Credentials.Retrieve(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, dynamo.Endpoint{URL: *o.BaseEndpoint, Region: r.Name, Credentials: credentials, Client: &o.HTTPClient.(*nodes).Client})
	}
	return all, nil
}

func (all endpoints) regions() (names []string) {
	for _, e := range all {
		names = append(names, e.Region)
	}
	return names
}

func (all endpoints) call(ctx context.Context, region int, operation, body string, out any) (check.Outcome, error) {
	status, response, err := all[region].Call(ctx, "DynamoDB_20120810."+operation, body)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%s: status %d: %s", operation, status, response)
	} else if err == nil && (len(response) > 0 || out != nil) {
		err = json.Unmarshal(response, &out)
	}
	switch {
	case err == nil:
		return check.Done, nil
	case status == http.StatusBadRequest:
		return check.Refused, err
	}
	return check.Unknown, err
}
