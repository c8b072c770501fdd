package integration

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"
	"github.com/aws/aws-sdk-go-v2/service/applicationautoscaling/types"
	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/controller"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Members of requests. A later member replaces an earlier one of the same name.
const (
	dynamodbOnly = `"ServiceNamespace": "dynamodb"`
	writes       = dynamodbOnly + `, "ResourceId": "table/orders", "ScalableDimension": "dynamodb:table:WriteCapacityUnits"`
	reads        = dynamodbOnly + `, "ResourceId": "table/orders", "ScalableDimension": "dynamodb:table:ReadCapacityUnits"`
	indexReads   = dynamodbOnly + `, "ResourceId": "table/orders/index/by-day", "ScalableDimension": "dynamodb:index:ReadCapacityUnits"`
)

func bounds(minimum, maximum int) string {
	return fmt.Sprintf(`, "MinCapacity": %d, "MaxCapacity": %d`, minimum, maximum)
}

// policy takes "Read" or "Write", and further members of the configuration.
func policy(kind, more string) string {
	return `, "PolicyName": "p", "PolicyType": "TargetTrackingScaling", "TargetTrackingScalingPolicyConfiguration": {"TargetValue": 70,
		"PredefinedMetricSpecification": {"PredefinedMetricType": "DynamoDB` + kind + `CapacityUtilization"}` + more + `}`
}

func action(name, schedule string, minimum, maximum int) string {
	return fmt.Sprintf(`, "ScheduledActionName": %q, "Schedule": %q, "ScalableTargetAction": {%s}`, name, schedule, bounds(minimum, maximum)[1:])
}

// scalingFixture is the real API and controller on fakes, with the table "orders" and its index "by-day".
// Virtual time begins at midnight on Saturday, 1 January 2000.
type scalingFixture struct {
	t       *testing.T
	tables  *fakeTables
	system  *fakeSystem
	history *fakeHistory
	env     controller.Env
	api     *autoscaling.API
}

func runScaling(t *testing.T, test func(*testing.T, *scalingFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &scalingFixture{
			t:       t,
			tables:  &fakeTables{state: &catalog.State{Tables: map[string]*catalog.Table{}, System: new(catalog.Table)}, changed: make(chan struct{})},
			system:  &fakeSystem{spaces: map[string]map[string]systable.Record{}},
			history: &fakeHistory{points: map[sample]history.Point{}, missing: map[int64]bool{}},
		}
		f.env = controller.Env{
			Catalog: f.tables, Tables: f.tables, Store: store.New(f.system), History: f.history, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		}
		f.api = autoscaling.New(f.env, "eu", "000000000000")
		f.create("orders")
		test(t, f)
	})
}

// create replaces any table of that name.
func (f *scalingFixture) create(name string) {
	_ = f.tables.edit(func(tables map[string]*catalog.Table) error {
		tables[name] = &catalog.Table{Status: catalog.Active, Table: schema.Table{
			Name: name, ID: uuid.NewString(), BillingMode: schema.Provisioned, ReadUnits: 10, WriteUnits: 10,
			Indexes: []schema.Index{{Name: "by-day", ReadUnits: 10, WriteUnits: 10}, {Name: "local", Local: true}},
		}}
		return nil
	})
}

func (f *scalingFixture) orders() *catalog.Table { return f.tables.State().Tables["orders"] }

func (f *scalingFixture) change(change func(*catalog.Table)) {
	_, _ = f.tables.UpdateScaling(f.t.Context(), "orders", func(t *catalog.Table) error {
		change(t)
		return nil
	})
}

// start runs a controller that considers itself the leader, until stop or the end of the test.
func (f *scalingFixture) start(env controller.Env) (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { controller.New(env, func() bool { return true }).Run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	f.t.Cleanup(stop)
	return stop
}

// pass lets time pass, and the controllers finish what is due by then.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *scalingFixture) try(operation, members string) ([]byte, error) {
	return f.api.Operations().Targets()[awsjson.AutoScalingPrefix+operation](f.t.Context(), &awsjson.Request{Body: []byte("{" + members + "}")}, nil)
}

func (f *scalingFixture) do(operation, members string) {
	f.t.Helper()
	call[struct{}](f, operation, members)
}

func call[Out any](f *scalingFixture, operation, members string) (out Out) {
	f.t.Helper()
	body, err := f.try(operation, members)
	if err == nil {
		err = awsjson.Unmarshal(body, &out)
	}
	if err != nil {
		f.t.Fatalf("%s {%s}: %v", operation, members, err)
	}
	return out
}

func nextToken(token *string) string {
	if token == nil {
		return ""
	}
	return fmt.Sprintf(`, "NextToken": %q`, *token)
}

// activities reads all pages.
func (f *scalingFixture) activities(members string) (all []types.ScalingActivity) {
	f.t.Helper()
	for token := ""; ; {
		out := call[aas.DescribeScalingActivitiesOutput](f, "DescribeScalingActivities", members+token)
		all, token = append(all, out.ScalingActivities...), nextToken(out.NextToken)
		if token == "" {
			return all
		}
	}
}

func (f *scalingFixture) wantWrites(when string, want int64) {
	f.t.Helper()
	if got := f.orders().WriteUnits; got != want {
		f.t.Fatalf("%s: %d write units, want %d", when, got, want)
	}
}
