package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/seal"
)

func TestTriggerManagement(t *testing.T) {
	o := processtest.Options{Configure: func(c *process.Config) { c.ObjectStore.Buckets = []string{"failed"} }}
	runTriggers(t, o, func(r *triggerRig) {
		s, ctx := r.node.Triggers(), r.Context()
		r.node.CreateTable("Orders", withStream)
		arn := r.streamARN("Orders")
		request := func(c trigger.Change) trigger.CreateRequest {
			if c.Function == nil {
				c.Function = new("a")
			}
			return trigger.CreateRequest{EventSourceARN: arn, StartingPosition: trigger.Latest, Change: c}
		}
		refused := func(err, kind error, text string) {
			r.Helper()
			if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
				r.Errorf("got %v, want %v with %q", err, kind, text)
			}
		}
		for text, req := range map[string]trigger.CreateRequest{
			"BatchSize":               request(trigger.Change{BatchSize: new(10_001)}),
			"BatchingWindow":          request(trigger.Change{MaximumBatchingWindowInSeconds: new(301)}),
			"ParallelizationFactor":   request(trigger.Change{ParallelizationFactor: new(0)}),
			"MaximumRetryAttempts":    request(trigger.Change{MaximumRetryAttempts: new(-2)}),
			"MaximumRecordAge":        request(trigger.Change{MaximumRecordAgeInSeconds: new(59)}),
			"TumblingWindow":          request(trigger.Change{TumblingWindowInSeconds: new(1)}),
			"Function does not exist": request(trigger.Change{Function: new("unknown")}),
			"filter":                  request(trigger.Change{Filters: &[]string{"{"}}),
			"only an S3 bucket":       request(trigger.Change{OnFailure: new("arn:aws:sqs:eu:000000000000:queue")}),
			"--object-store-buckets":  request(trigger.Change{OnFailure: new("arn:aws:s3:::other")}),
			"StartingPosition":        {EventSourceARN: arn, StartingPosition: "AT_TIMESTAMP"},
			"Stream not found":        {EventSourceARN: arn + "0", StartingPosition: trigger.Latest, Change: trigger.Change{Function: new("a")}},
			"ARN of a DynamoDB":       {EventSourceARN: "Orders", StartingPosition: trigger.Latest, Change: trigger.Change{Function: new("a")}},
		} {
			_, err := s.Create(ctx, req)
			refused(err, trigger.ErrInvalid, text)
		}
		_, err := s.Update(ctx, "none", trigger.Change{})
		refused(err, trigger.ErrNotFound, "none")
		if r.node.Env().System.Exists() {
			r.Error("refused requests have created the system table")
		}

		first, err := s.Create(ctx, request(trigger.Change{SetTags: map[string]string{"x": "1", "y": "2"}}))
		must.Succeed(r.T, err)
		if first.State != trigger.Enabled || first.BatchSize != 100 || first.MaximumRetryAttempts != -1 || first.LastProcessingResult != "No records processed" {
			r.Errorf("created %+v", first)
		}
		_, err = s.Create(ctx, request(trigger.Change{}))
		refused(err, trigger.ErrExists, first.UUID)
		for _, name := range strings.Fields("b c d e f g h i j k l m n o p") {
			r.create("Orders", name, trigger.Latest, trigger.Change{})
		}
		_, err = s.Create(ctx, request(trigger.Change{Function: new("q")}))
		refused(err, trigger.ErrLimit, "16")
		_, err = s.Update(ctx, first.UUID, trigger.Change{Function: new("b")})
		refused(err, trigger.ErrExists, "already exists")
		r.update(first.UUID, trigger.Change{Enabled: new(false), RemoveTags: []string{"x"}})
		if page, _, err := s.List(ctx, trigger.ListRequest{Function: "a"}); err != nil || len(page) != 1 || page[0].State != trigger.Disabled || fmt.Sprint(page[0].Tags) != "map[y:2]" {
			r.Errorf("listed %+v, %v", page, err)
		}

		page, next, err := s.List(ctx, trigger.ListRequest{EventSourceARN: arn, Limit: 10})
		must.Succeed(r.T, err)
		rest, next, err := s.List(ctx, trigger.ListRequest{After: next, Limit: 10})
		if must.Succeed(r.T, err); len(page) != 10 || len(rest) != 6 || next != "" {
			r.Fatalf("pages of %d and %d, then %q", len(page), len(rest), next)
		}
		for _, m := range append(page, rest...) {
			if m.UUID != first.UUID {
				_, err := s.Delete(ctx, m.UUID)
				must.Succeed(r.T, err)
			}
		}

		// A deleted table's stream is still delivered, and a new table of that name is another source.
		r.write("Orders", "x")
		_, err = r.node.Client.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: new("Orders")})
		must.Succeed(r.T, err)
		r.d.Await("the deletion", func() bool { return r.node.Record("Orders") == nil })
		r.node.CreateTable("Orders", withStream)
		r.write("Orders", "y")
		r.update(first.UUID, trigger.Change{Enabled: new(true)})
		r.expect(first.UUID, "a", "x1")

		// This is what a crash during Delete leaves.
		orphan := r.create("Orders", "b", trigger.Latest, trigger.Change{})
		must.Succeed(r.T, r.node.Env().System.Delete(ctx, "triggers", orphan, first.UUID))
		r.d.Await("the cleanup", func() bool { return cursors(r.node) == 0 && r.node.Node().Catalog().State().Region.Triggers == 0 })
		_, err = s.Get(ctx, orphan)
		refused(err, trigger.ErrNotFound, orphan)
	})
}

func TestEncryptingNodeKeepsFailuresInAFolderOnlyIfAllowed(t *testing.T) {
	for _, allowed := range []bool{false, true} {
		store := objstore.Config{URL: "file://" + t.TempDir(), Buckets: []string{"failed"}, PlaintextExports: allowed}
		runTriggers(t, processtest.Options{Configure: func(c *process.Config) { c.Node.Keys, c.ObjectStore = []seal.Key{{1}}, store }}, func(r *triggerRig) {
			r.node.CreateTable("Orders", withStream)
			change := trigger.Change{Function: new("a"), OnFailure: new("arn:aws:s3:::failed")}
			_, err := r.node.Triggers().Create(r.Context(), trigger.CreateRequest{EventSourceARN: r.streamARN("Orders"), StartingPosition: trigger.Latest, Change: change})
			if allowed {
				must.Succeed(r.T, err)
			} else if !errors.Is(err, trigger.ErrInvalid) || !strings.Contains(err.Error(), "--plaintext-exports") {
				r.Errorf("got %v", err)
			}
		})
	}
}
