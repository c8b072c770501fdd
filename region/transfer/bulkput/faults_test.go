package bulkput_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/bulkput"
	"github.com/roundtabledb/roundtable/storage/command"
)

var threeNodes = map[string]int{"eu": 3}

const keyless = `{"Item":{"v":{"S":"x"}}}` + "\n"

func TestCountsAndReportsSurviveRestartsAndSplits(t *testing.T) {
	run(t, processtest.Options{Regions: threeNodes, Durable: true}, func(t *testing.T, f *fixture) {
		var text strings.Builder
		for i := 0; i < 6000; i += 100 {
			text.WriteString(lines(i, i+100) + keyless)
		}
		f.put("1", text.String())
		d := f.running()
		f.Stop(f.NodesOf("eu")...)
		f.Start(f.NodesOf("eu")...)
		f.await(d, "more progress", func(now *description) bool { return now.ProcessedItemCount > d.ProcessedItemCount+1000 })
		f.node.Split(table)
		d = f.expect(d, 6060, 60)
		f.expectCount(6000)
		reported := f.output(d, "/errors/")
		for i, l := range reported {
			if *l.ItemLocation.ItemIndex != 101*i+100 {
				t.Fatalf("report %d is of item %d", i, *l.ItemLocation.ItemIndex)
			}
		}
		if records := f.streamRecords(); len(reported) != 60 || records != 6000 {
			t.Errorf("%d items were reported, and the stream has %d records", len(reported), records)
		}
	}, withStream)
}

func TestRateHoldsAcrossNodesAndIncludesIndexes(t *testing.T) {
	run(t, processtest.Options{Regions: threeNodes}, func(t *testing.T, f *fixture) {
		for i := range 200 { // several tasks
			f.put(fmt.Sprint(i), lines(30*i, 30*i+30))
		}
		d := f.start(slowRequest())
		f.awaitJob(d, "tasks on several nodes", func(j *job.Job) bool { return len(j.Nodes) > 1 })
		d = f.expect(d, 6000, 0)
		// 12,000 units, less a second's burst and what the last batches owe.
		if took := d.EndTime.Sub(*d.StartTime); took < 9*time.Second || took > 16*time.Second {
			t.Errorf("the operation took %s", took)
		}
	}, withIndex)
}

func TestCancelKeepsAndCountsWhatWasWritten(t *testing.T) {
	run(t, processtest.Options{Regions: threeNodes}, func(t *testing.T, f *fixture) {
		f.put("1", lines(0, 20_000))
		f.put("2", lines(20_000, 20_001))
		d := f.running()
		_, err := f.node.Client.StartBulkPutItems(t.Context(), request())
		f.expectError(err, "ResourceInUseException", "has a bulk operation in progress")
		for range 2 {
			out, err := f.node.Client.CancelBulkOperation(t.Context(), &dynamodb.CancelBulkOperationInput{BulkOperationArn: d.BulkOperationArn})
			if f.must(err); out.BulkOperationStatus != "CANCELLING" {
				t.Errorf("the status is %s", out.BulkOperationStatus)
			}
		}
		d = f.end(d, "CANCELLED")
		written := int(d.ProcessedItemCount)
		f.expectCount(written)
		time.Sleep(30 * time.Second)
		f.expectCount(written)
		if m := f.manifest(d); m["1"] != fmt.Sprintf("PARTIALLY_PROCESSED [[0 %d]]", written-1) || m["2"] != "NOT_PROCESSED []" || d.FailureCode == nil {
			t.Errorf("after %d items, the manifest is %v", written, m)
		}
	})
}

func TestDelayedBatchIsRefusedAfterTheEnd(t *testing.T) {
	for _, status := range []types.BulkOperationStatus{"CANCELLED", "COMPLETED"} {
		t.Run(string(status), func(t *testing.T) {
			batch := bulkput.DelayFirstBatch(t)
			run(t, processtest.Options{Durable: true}, func(t *testing.T, f *fixture) {
				f.put("1", lines(0, 10))
				d := f.start(request())
				f.Await("the batch", func() bool { return batch.Load() != nil })
				if status == "CANCELLED" {
					_, err := f.node.Client.CancelBulkOperation(t.Context(), &dynamodb.CancelBulkOperationInput{BulkOperationArn: d.BulkOperationArn})
					f.must(err)
				} else { // another attempt takes over the task
					f.Stop("eu")
					f.Start("eu")
				}
				f.end(d, status)
				f.node.Put(table, processtest.Item{"pk": processtest.S("k1"), "v": processtest.S("newer")})
				for _, out := range f.node.Node().Router().ExecuteAll(t.Context(), *batch.Load()) {
					if f.must(out.Err); out.Result.Err == nil {
						t.Fatal("a delayed put was written")
					}
				}
				if got := f.value("k1"); got != "newer" {
					t.Errorf("the client's write is now %q", got)
				}
			})
		})
	}
}

func TestRestartUndoesNoUpdate(t *testing.T) {
	const ifAbsent = `{"Item":{"pk":{"S":"%s"},"v":{"S":"loaded"}},"ConditionExpression":"attribute_not_exists(pk)"}` + "\n"
	run(t, processtest.Options{Durable: true}, func(t *testing.T, f *fixture) {
		f.node.Put(table, processtest.Item{"pk": processtest.S("present")})
		f.put("1", lines(0, 20)+fmt.Sprintf(ifAbsent, "absent")+fmt.Sprintf(ifAbsent, "present")+keyless)
		var held atomic.Bool
		// The progress follows the report, so the node stops between the writes and their progress.
		f.Store.SetFault(func(ctx context.Context, _ objstore.Op, key string) error {
			if strings.Contains(key, "/errors/") && held.CompareAndSwap(false, true) {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		d := f.start(request())
		f.Await("the report", held.Load)
		for i := range 20 {
			f.node.Put(table, processtest.Item{"pk": processtest.S(fmt.Sprint("k", i)), "v": processtest.S("newer")})
		}
		_, err := f.node.Client.DeleteItem(t.Context(), &dynamodb.DeleteItemInput{TableName: aws.String(table), Key: processtest.Item{"pk": processtest.S("present")}})
		f.must(err)
		f.node.Split(table)
		f.Stop("eu")
		f.Start("eu")

		d = f.expect(d, 23, 1)
		f.expectCount(21)
		for i := range 20 {
			if got := f.value(fmt.Sprint("k", i)); got != "newer" {
				t.Errorf("the client's write of k%d is now %q", i, got)
			}
		}
		if skipped := f.output(d, "/condition-check-failures/"); len(skipped) != 1 || *skipped[0].ItemLocation.ItemIndex != 21 {
			t.Errorf("the false conditions are %+v", skipped)
		}
	})
}

// A deposed attempt sends its batch while the job runs, and with time to spare.
func TestDelayedBatchUndoesNoUpdate(t *testing.T) {
	batch := bulkput.DelayFirstBatch(t)
	run(t, processtest.Options{Durable: true}, func(t *testing.T, f *fixture) {
		f.put("1", lines(0, 6000))
		d := f.start(slowRequest())
		f.Await("the batch", func() bool { return batch.Load() != nil })
		f.Stop("eu")
		f.Start("eu")
		f.await(d, "the next attempt", func(d *description) bool { return d.ProcessedItemCount > 0 })
		f.node.Put(table, processtest.Item{"pk": processtest.S("k1"), "v": processtest.S("newer")})
		late := (*batch.Load())[1]
		late.Command.Deadline = 0
		if res, err := f.node.Node().Router().Execute(t.Context(), late.Table, late.Command); err != nil || res.PositionStatus() == command.Evaluated {
			t.Errorf("the delayed put: %+v, %v", res, err)
		}
		f.expect(d, 6000, 0)
		res, err := f.node.Node().Router().Execute(t.Context(), late.Table, late.Command)
		if f.must(err); res.Err == nil || !strings.Contains(res.Err.Message, "end of its job") || f.value("k1") != "newer" {
			t.Errorf("after the end, the delayed put gets %v, and the client's write is %q", res.Err, f.value("k1"))
		}
	})
}

func TestOutageOfReportsRepeatsNoWrite(t *testing.T) {
	run(t, processtest.Options{}, func(t *testing.T, f *fixture) {
		f.put("1", lines(0, 10)+keyless+lines(10, 500))
		var up atomic.Bool
		f.Store.SetFault(func(_ context.Context, _ objstore.Op, key string) error {
			if strings.Contains(key, "/errors/") && !up.Load() {
				return errors.New("the store is down")
			}
			return nil
		})
		d := f.start(request())
		f.awaitJob(d, "the error", func(j *job.Job) bool { return strings.Contains(j.Retrying, "the store is down") })
		f.node.Put(table, processtest.Item{"pk": processtest.S("k20"), "v": processtest.S("newer")})
		time.Sleep(30 * time.Second)
		up.Store(true)
		if d = f.expect(d, 501, 1); f.value("k20") != "newer" || len(f.output(d, "/errors/")) != 1 {
			t.Errorf("the client's write is now %q, and the report %+v", f.value("k20"), f.output(d, "/errors/"))
		}
	})
}

func TestLostQuorumRejectsNothing(t *testing.T) {
	run(t, processtest.Options{Regions: threeNodes, Durable: true}, func(t *testing.T, f *fixture) {
		f.put("1", lines(0, 4000))
		d := f.running()
		f.Stop("eu-2", "eu-3")
		time.Sleep(30 * time.Second)
		f.Start("eu-2", "eu-3")
		f.expect(d, 4000, 0)
		f.expectCount(4000)
	})
}

func TestRecreatedTableGetsNoItems(t *testing.T) {
	run(t, processtest.Options{}, func(t *testing.T, f *fixture) {
		f.put("1", lines(0, 20_000))
		d := f.running()
		_, err := f.node.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String(table)})
		f.must(err)
		f.Await("the deletion", func() bool { return f.node.Record(table) == nil })
		f.node.CreateTable(table)
		if d = f.end(d, "FAILED"); *d.FailureCode != "ResourceNotFoundException" {
			t.Errorf("%s: %s", *d.FailureCode, *d.FailureMessage)
		}
		f.expectCount(0)
	})
}

func TestReplicaThatIsAddedLater(t *testing.T) {
	run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, f *fixture) {
		f.put("1", lines(0, 12_000))
		d := f.running()
		f.node.AddReplicas(table, "us")
		writeIn := func(region string) {
			_, err := f.node.Client.TagResource(t.Context(), &dynamodb.TagResourceInput{
				ResourceArn: aws.String("arn:aws:dynamodb:eu:000000000000:table/" + table),
				Tags:        []types.Tag{{Key: aws.String(catalog.WriteRegionsTag), Value: &region}},
			})
			f.must(err)
		}
		writeIn("us")
		f.awaitJob(d, "the job to wait", func(j *job.Job) bool { return strings.Contains(j.Waiting, "read-only") })
		writeIn("eu")
		f.expect(d, 12_000, 0)
		f.Await("replication", func() bool { time.Sleep(5 * time.Second); return len(f.At("us").Scan(table)) == 12_000 })
		_, err := f.node.Client.StartBulkPutItems(t.Context(), request())
		f.expectError(err, "ValidationException", "not supported on global tables")
	}, withStream)
}
