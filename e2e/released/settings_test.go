package released

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// splitContents is what a7c88cf7-split holds. testdata/README.md describes the fields.
type splitContents struct {
	contents
	Settings struct{ Insights, Targets, Policies, Triggers any }
	Shape    struct {
		Partitions  map[string]int
		Partitioned []string
	}
	Undelivered []map[string]any
}

// Split tables open with their partitions, indexes and settings, and their trigger delivers its backlog.
func TestSplitTablesOpen(t *testing.T) {
	t.Parallel()
	var want splitContents
	dir := load(t, "a7c88cf7-split", &want)
	var notify function
	server := httptest.NewServer(&notify)
	t.Cleanup(server.Close)
	regions := serve(t, dir, local.Options{Args: []string{"--function", "notify=" + server.URL}})
	ctx, r := deadline(t), regions[0]

	want.await(ctx, t, r)
	eventually(ctx, t, "the partitions", func() error { return want.checkShape(ctx, r) })
	eventually(ctx, t, "the settings", func() error { return want.checkSettings(ctx, r) })
	if len(want.Undelivered) != 20 {
		t.Fatalf("%d undelivered records are recorded", len(want.Undelivered))
	}
	eventually(ctx, t, "the trigger's backlog", func() error { return notify.received(want.Undelivered...) })

	want.splitsWhole(ctx, t, regions)
	written := want.writeIndexed(ctx, t, r)
	eventually(ctx, t, "the trigger's new record", func() error { return notify.received(written) })
	peersAgree(ctx, t, r)
}

func (c *splitContents) checkShape(ctx context.Context, r *local.Region) error {
	status, err := r.Status(ctx)
	if err != nil {
		return err
	}
	got := c.Shape
	got.Partitions, got.Partitioned = map[string]int{}, nil
	for table := range c.Items {
		list, err := harness.Partitions(ctx, r.Nodes[0], table)
		if err != nil {
			return err
		}
		got.Partitions[table] = len(list.Partitions)
	}
	for _, index := range status.PartitionedIndexes {
		if index.Phase != catalog.IndexActive || index.Damage != "" {
			return fmt.Errorf("the index is not active and intact: %+v", index)
		}
		got.Partitioned = append(got.Partitioned, index.Table+"/"+index.Index)
	}
	return compare("partitions", c.Shape, got)
}

func (c *splitContents) checkSettings(ctx context.Context, r *local.Region) error {
	const namespace = `{"ServiceNamespace":"dynamodb"}`
	for call, want := range map[describeCall]any{
		{"DynamoDB_20120810.DescribeContributorInsights", `{"TableName":"orders"}`, ""}:   c.Settings.Insights,
		{"AnyScaleFrontendService.DescribeScalableTargets", namespace, "ScalableTargets"}: c.Settings.Targets,
		{"AnyScaleFrontendService.DescribeScalingPolicies", namespace, "ScalingPolicies"}: c.Settings.Policies,
	} {
		if err := call.check(ctx, r, want); err != nil {
			return err
		}
	}
	triggers, err := listTriggers(ctx, r)
	if err != nil {
		return err
	}
	return compare("triggers", c.Settings.Triggers, triggers, ignore("LastProcessingResult"))
}

// listTriggers calls Lambda's ListEventSourceMappings without the SDK, to get the JSON that was recorded.
func listTriggers(ctx context.Context, r *local.Region) (any, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.Nodes[0].Endpoint()+"/2015-03-31/event-source-mappings", nil)
	if err != nil {
		return nil, err
	}
	if err := v4.NewSigner().SignHTTP(ctx, dummyKeys, request, fmt.Sprintf("%x", sha256.Sum256(nil)), "lambda", r.Name, time.Now()); err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	return decode(response.StatusCode, body, "EventSourceMappings")
}

// function is a trigger's function that keeps the new images it receives.
type function struct {
	mu     sync.Mutex
	images []map[string]any
}

func (f *function) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var event struct {
		Records []struct {
			DynamoDB struct{ NewImage map[string]any }
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, record := range event.Records {
		f.images = append(f.images, record.DynamoDB.NewImage)
	}
}

// received checks that these images have arrived. Others may have too, because delivery is at least once.
func (f *function) received(images ...map[string]any) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, want := range images {
		if !slices.ContainsFunc(f.images, func(got map[string]any) bool { return reflect.DeepEqual(got, want) }) {
			return fmt.Errorf("%v is not among the %d records received", want, len(f.images))
		}
	}
	return nil
}
