package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// BulkPutExact is the guarantee that the bulk put workload checks.
const BulkPutExact = "a bulk put writes every valid record, skips those whose condition is false, and counts each once"

const (
	bulkBucket, bulkPrefix = "loads", "input/"
	// Each object has bulkItems valid records, one whose condition is false, and one without a key.
	bulkObjects, bulkItems = 5, 8
)

// bulkPut loads objects into the orders. A table with replicas refuses to start the operation, so it starts
// before they are added. The store holds each object back until its moment in the storm.
var bulkPut = &workloadKind{
	name: "bulk put", tables: exceptStrong, percent: 30,
	build: func(s *simulation) workload {
		b := &bulkRun{simulation: s, want: map[string]string{}}
		for range bulkObjects {
			b.released = append(b.released, make(chan struct{}))
		}
		return workload{
			configure: func(p *Process, c *process.Config) {
				c.ObjectStore = objstore.Config{Backend: heldStore{faultyStore{p}, b}, Buckets: []string{"*"}}
			},
			define: b.start,
			run: func(ctx context.Context) {
				for _, released := range b.released {
					loop.Sleep(ctx, s.plan.Storm/(bulkObjects+1))
					close(released)
				}
			},
			drain: func(ctx context.Context) error {
				return s.awaitJob(ctx, 0, "BulkOperation", b.out.Description.BulkOperationArn, &b.out, &b.out.Description.BulkOperationStatus)
			},
			check: func(ctx context.Context) error {
				return s.checkReplicas(ctx, func(items map[string]image) error { return checkBulkPut(b.out.Description, b.want, items) })
			},
			report: func() int { return b.out.Description.ProcessedItemCount },
		}
	},
}

type bulkRun struct {
	*simulation
	// released has a channel for each object, which is closed once it can be read.
	released []chan struct{}
	// want has the value of each item that the operation must write.
	want map[string]string
	out  struct {
		Description bulkDescription `json:"BulkOperationDescription"`
	}
}

type bulkDescription struct {
	BulkOperationArn, BulkOperationStatus, FailureMessage string
	ProcessedItemCount, FailedItemCount                   int
}

func bulkObject(i int) string { return fmt.Sprintf("%s/%s%d.json", bulkBucket, bulkPrefix, i) }

func (b *bulkRun) start(ctx context.Context) error {
	random := randomFor(b.plan.Seed, "bulk put")
	for object := range bulkObjects {
		var lines strings.Builder
		for i := range bulkItems {
			name := fmt.Sprint("bulk ", object, " ", i)
			text := fmt.Sprintf(`{%s, %s}`, b.key(name), indexedAttributes(random))
			var it image
			if err := json.Unmarshal([]byte(text), &it); err != nil {
				return err
			}
			b.want[name] = it.value()
			fmt.Fprintf(&lines, "{\"Item\": %s}\n", text)
		}
		fmt.Fprintf(&lines, "{\"Item\": {%s}, \"ConditionExpression\": \"attribute_not_exists(id)\"}\n", b.key(fmt.Sprint("bulk ", object, " 0")))
		fmt.Fprintf(&lines, "{\"Item\": {%s}}\n", indexedAttributes(random))
		if err := b.objects.Put(ctx, bulkObject(object), strings.NewReader(lines.String())); err != nil {
			return err
		}
	}
	return b.request(ctx, 0, dynamoDB+"StartBulkPutItems", fmt.Sprintf(`{"TableName": %q, "MaxWriteRequestUnits": 1024, "ClientToken": "simulated",
		"InputS3Configuration": {"S3Bucket": %[2]q, "S3KeyPrefix": %[3]q, "InputFormat": "DYNAMODB_JSON"},
		"OutputS3Configuration": {"S3Bucket": %[2]q, "S3KeyPrefix": "reports", "OutputType": ["ERROR", "CONDITION_CHECK_FAILURE"]}}`,
		Orders, bulkBucket, bulkPrefix), &b.out)
}

// heldStore delays reads of the objects that are not released yet.
type heldStore struct {
	faultyStore
	run *bulkRun
}

// Get implements objstore.Store.
func (s heldStore) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	for i, released := range s.run.released {
		if key != bulkObject(i) {
			continue
		}
		select {
		case <-released:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return s.faultyStore.Get(ctx, key, offset, length)
}

func checkBulkPut(d bulkDescription, want map[string]string, items map[string]image) error {
	if d.BulkOperationStatus != "COMPLETED_WITH_ERRORS" || d.ProcessedItemCount != bulkObjects*(bulkItems+2) || d.FailedItemCount != bulkObjects {
		return &check.Violation{Promise: BulkPutExact, Detail: fmt.Sprintf("%+v", d)}
	}
	for name, value := range want {
		if got := items[name].value(); got != value {
			return &check.Violation{Promise: BulkPutExact, Detail: fmt.Sprintf("%s is %q, want %q", name, got, value)}
		}
	}
	return nil
}
