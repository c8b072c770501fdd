package process_test

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service"
)

var errDestinationDown = errors.New("the destination is down")

// downDestination is a function, and a warehouse that fails once an integration has been created.
type downDestination struct{ zeroetl.Target }

func (downDestination) Claim(context.Context) error { return nil }
func (downDestination) Close()                      {}

func (downDestination) State(context.Context) (sqldb.State, error) {
	return sqldb.State{}, errDestinationDown
}

func (downDestination) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, errDestinationDown
}

func downDestinations() process.Destinations {
	connect := func(context.Context, sqldb.Table) (zeroetl.Target, error) { return downDestination{}, nil }
	return process.Destinations{
		Warehouses: zeroetl.Config{Custom: map[string]zeroetl.Warehouse{"reports": connect}},
		Functions:  trigger.Config{URLs: []string{"notify=http://127.0.0.1/"}, Transport: downDestination{}},
	}
}

// useDestinations creates an integration of a table with PITR, and a trigger of one with a stream.
func useDestinations(t *testing.T, r *region, withPITR, withStream string) {
	t.Helper()
	request := zeroetl.Request{Name: "copy", Table: withPITR, Warehouse: "reports"}
	if _, err := service.Use[*zeroetl.Service](r.process.Env()).Create(t.Context(), request, func(*catalog.Table) error { return nil }); err != nil {
		t.Fatal(err)
	}
	out, err := r.client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: &withStream})
	if err != nil {
		t.Fatal(err)
	}
	m, err := service.Use[*trigger.Service](r.process.Env()).Create(t.Context(), trigger.CreateRequest{
		EventSourceARN: *out.Table.LatestStreamArn, StartingPosition: trigger.Latest, Change: trigger.Change{Function: aws.String("notify")},
	})
	if err != nil {
		t.Fatal(err)
	}
	shows(t, r, `roundtable_integration_loading{integration="copy",table="`+withPITR+`"} 1`,
		`roundtable_trigger_enabled{mapping="`+m.UUID+`",table="`+withStream+`"} 1`)
}
