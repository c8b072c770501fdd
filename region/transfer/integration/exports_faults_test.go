package integration

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/exports"
)

var errDown = errors.New("the store is down")

// failRequests makes the store fail the operations that match, until the fault is replaced.
func (f *exportFixture) failRequests(err error, matches func(op objstore.Op, key string) bool) (count *atomic.Int64) {
	count = new(atomic.Int64)
	f.d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
		if !matches(op, key) {
			return nil
		}
		count.Add(1)
		return err
	})
	return count
}

// hang blocks requests for keys that contain text.
func (f *exportFixture) hang(text string) {
	f.d.Store.SetFault(func(ctx context.Context, _ objstore.Op, key string) error {
		if strings.Contains(key, text) {
			<-ctx.Done()
		}
		return ctx.Err()
	})
}

// startStalled starts an export whose second file is stored, but never acknowledged.
func (f *exportFixture) startStalled() *exportDescription {
	f.t.Helper()
	failures := f.failRequests(errDown, func(op objstore.Op, key string) bool {
		return op == objstore.OpPutDone && strings.Contains(key, "-00000-00001-")
	})
	e := f.start(exportInput{})
	f.d.Await("a retry of the second file", func() bool { return failures.Load() >= 2 })
	return e
}

func (f *exportFixture) expectFailure(e *exportDescription, code, message string) {
	f.t.Helper()
	e = f.await(e)
	if e.ExportStatus != types.ExportStatusFailed || aws.ToString(e.FailureCode) != code || !strings.Contains(aws.ToString(e.FailureMessage), message) || e.ExportManifest != nil {
		f.t.Errorf("got %s, %s: %s; want %s: %s", e.ExportStatus, aws.ToString(e.FailureCode), aws.ToString(e.FailureMessage), code, message)
	}
	f.d.Store.SetFault(nil)
	f.expectLines(f.keys("exports/"), nil)
}

func TestExportRestartsAndLostResponses(t *testing.T) {
	runExport(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true}, func(t *testing.T, f *exportFixture) {
		items := f.putLarge("orders", 14)
		e := f.startStalled()
		f.put("orders", version("later", 1))
		f.d.Stop(f.d.NodesOf("eu")...)
		f.hang("-00000-00002-")
		f.d.Start(f.d.NodesOf("eu")...)
		var worker string
		f.d.Await("a node to reach the third file", func() bool {
			j, err := f.Env().Jobs.Get(t.Context(), jobID(e))
			if err != nil || len(j.Nodes) == 0 || j.Progress.Items < 12 {
				return false
			}
			worker = string(j.Nodes[0])
			return true
		})
		f.d.Stop(worker)
		f.d.Store.SetFault(nil)
		others := slices.DeleteFunc(f.d.NodesOf("eu"), func(name string) bool { return name == worker })
		f.at(others[0]).expectItems(e, items)
	})
}

func TestLateAttemptsChangeNothing(t *testing.T) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		items := f.putLarge("orders", 14)
		e := f.startStalled()
		dir := "exports/AWSDynamoDB/" + path.Base(*e.ExportArn) + "/data/"
		abandoned := f.keys(dir)[1]
		data := f.object(abandoned)
		// This is how an attempt by a release that compresses differently would look.
		must.Succeed(f.t, objstore.PutBytes(t.Context(), f.d.Store, dir+path.Base(*e.ExportArn)+"-other.json.gz", data))
		f.d.Store.SetFault(nil)
		f.expectItems(e, items)
		must.Succeed(f.t, objstore.PutBytes(t.Context(), f.d.Store, abandoned, data))
		f.expectItems(e, items)
	})
}

func TestExportOutlivesOutageAndSource(t *testing.T) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		f.CreateTable("other")
		f.enablePITR("other")
		items := f.put("orders", versions(20, 1)...)
		f.put("other", items...)
		time.Sleep(time.Minute)
		f.failRequests(errDown, func(objstore.Op, string) bool { return true })
		items = append(items, f.put("orders", version("unarchived", 1))...)
		deleted := f.start(exportInput{})
		time.Sleep(time.Minute)

		f.failRequests(errDown, func(_ objstore.Op, key string) bool { return strings.HasPrefix(key, "exports/") })
		disabled := f.start(exportInput{TableArn: f.arn("other")})
		must.Succeed(f.t, f.Backups().DisablePITR(t.Context(), "other"))
		_, err := f.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: new("orders")})
		must.Succeed(f.t, err)
		f.d.Await("the deletion", func() bool { return f.Record("orders") == nil })
		time.Sleep(5 * time.Minute)
		if status := f.describe(deleted).ExportStatus; status != types.ExportStatusInProgress {
			t.Errorf("during the outage, the export is %s", status)
		}
		f.d.Store.SetFault(nil)
		f.expectItems(deleted, items)
		f.expectItems(disabled, items[:20])
	})
}

func TestExportCancel(t *testing.T) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		f.putLarge("orders", 14)
		e := f.startStalled()
		must.Succeed(f.t, f.Env().Jobs.Cancel(t.Context(), jobID(e)))
		f.expectFailure(e, "Canceled", "canceled by an operator")
	})
}

func TestExportBucketRefusals(t *testing.T) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		items := f.put("orders", version("a", 1))
		for code, refusal := range map[string]error{"S3NoSuchBucket": objstore.ErrNoBucket, "S3AccessDenied": objstore.ErrDenied} {
			f.failRequests(refusal, func(_ objstore.Op, key string) bool { return strings.HasPrefix(key, "exports/") })
			e := f.start(exportInput{ClientToken: &code})
			f.expectFailure(e, code, refusal.Error())
			if again := f.start(exportInput{ClientToken: &code}); *again.ExportArn != *e.ExportArn || again.ExportStatus != types.ExportStatusFailed {
				t.Errorf("the token of a failed export gives %+v", *again)
			}
		}
		f.failRequests(objstore.ErrDenied, func(op objstore.Op, key string) bool {
			return op == objstore.OpPut && path.Base(key) == "manifest-summary.json"
		})
		f.expectFailure(f.start(exportInput{}), "S3AccessDenied", "")

		// A bucket that permits only writes is enough.
		f.failRequests(objstore.ErrDenied, func(op objstore.Op, key string) bool {
			return strings.HasPrefix(key, "exports/") && op != objstore.OpPut && op != objstore.OpPutDone
		})
		e := f.await(f.start(exportInput{}))
		f.d.Store.SetFault(nil)
		f.expectItems(e, items)
	})
}

// Each fault needs its own archive, because a failed export starts the repair.
func TestUnusableArchiveObjectIsNamed(t *testing.T) {
	for _, fault := range []string{"damaged", "missing"} {
		t.Run(fault, func(t *testing.T) { exportUnusableObject(t, fault) })
	}
}

func exportUnusableObject(t *testing.T, fault string) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		time.Sleep(time.Minute)
		items := f.putLarge("orders", 1)
		time.Sleep(time.Minute)
		var key string
		for o, err := range objstore.All(t.Context(), f.d.Store, objstore.ArchivePrefix+"data/") {
			if must.Succeed(f.t, err); o.Size > 300<<10 {
				key = o.Key
			}
		}
		name, data := strings.TrimPrefix(key, objstore.ArchivePrefix), f.object(key)
		data[len(data)/2]++
		must.Succeed(f.t, objstore.PutBytes(t.Context(), f.d.Store, key, data))
		if fault == "missing" {
			must.Succeed(f.t, f.d.Store.Delete(t.Context(), key))
		}
		f.expectFailure(f.start(exportInput{}), "ArchiveUnreadable", name+" is "+fault)
		time.Sleep(30 * time.Second)
		f.expectItems(f.await(f.start(exportInput{})), items)
	})
}

func TestLimitOfConcurrentExports(t *testing.T) {
	runExport(t, processtest.Options{}, func(t *testing.T, f *exportFixture) {
		f.hang("exports/")
		for range exports.MaxActive {
			f.start(exportInput{})
		}
		for range 2 { // the refusal must not keep the token
			_, err := f.try(f.Client, exportInput{ClientToken: new("token")})
			f.expectError(err, "LimitExceededException")
		}
		if arns, _ := f.list(dynamodb.ListExportsInput{}); len(arns) != exports.MaxActive {
			t.Errorf("%d exports are listed", len(arns))
		}
	})
}
