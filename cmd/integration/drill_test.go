package integration

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/internal/compare"
	"github.com/roundtabledb/roundtable/cmd/internal/drill"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
)

const users = `{"Users": {
	"admin": {"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}],
		"Policies": [{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": ["dynamodb:*", "roundtable:DrillRestore"], "Resource": "*"}}]},
	"operator": {"AccessKeys": [{"AccessKeyId": "operator", "SecretAccessKey": "secret"}],
		"Policies": [{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "roundtable:*", "Resource": "*"}}]}}}`

// rig is an encrypted deployment whose drills are signed with accessKey.
type rig struct {
	*processtest.Node
	t         *testing.T
	d         *processtest.Deployment
	accessKey string
	progress  bytes.Buffer
}

func run(t *testing.T, regions map[string]int, test func(*testing.T, *rig)) {
	credentials := filepath.Join(t.TempDir(), "credentials")
	must.Get(0, os.WriteFile(credentials, []byte(users), 0o600))
	configure := func(c *process.Config) { c.Node.Keys, c.Credentials = append(c.Node.Keys, [32]byte{1}), credentials }
	processtest.Run(t, processtest.Options{Regions: regions, Durable: true, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		test(t, &rig{Node: d.At("eu"), t: t, d: d, accessKey: "key"})
	})
}

func (r *rig) put(table, value string, keys ...string) {
	for _, key := range keys {
		r.Put(table, processtest.Item{"pk": processtest.S(key), "v": processtest.S(value)})
	}
}

func (r *rig) remove(table, key string) {
	must.Get(r.Client.DeleteItem(r.t.Context(), &dynamodb.DeleteItemInput{TableName: &table, Key: processtest.Item{"pk": processtest.S(key)}}))
}

func (r *rig) protect(table string) {
	r.put(table, "old", "a", "b", "c", "d")
	must.Get(r.Backups().EnablePITR(r.t.Context(), table, 1))
	time.Sleep(15 * time.Second)
}

func (r *rig) temporary() []string {
	return slices.DeleteFunc(r.Process.Node().TableNames(), func(name string) bool { return !strings.HasPrefix(name, restore.DrillPrefix) })
}

func (r *rig) recordsOldImages() bool {
	for _, g := range r.Process.Node().Host().Groups() {
		if meta := g.Machine().Meta(); !meta.Retired() && g.Machine().Journal().OldImages() {
			return true
		}
	}
	return false
}

// drill calls before ahead of each request, which fails if that does.
func (r *rig) drill(ctx context.Context, table string, before func(restore.DrillStep) error) (*drill.Report, error) {
	return drill.Drill{Table: table, Progress: &r.progress, Post: func(ctx context.Context, route string, cursor restore.DrillCursor) (reply restore.DrillReply, _ error) {
		if err := before(restore.DrillStep(path.Base(route))); err != nil {
			return reply, err
		}
		content := must.Get(json.Marshal(cursor))
		req := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, r.OperationsURL+route, bytes.NewReader(content)))
		keys := aws.Credentials{AccessKeyID: r.accessKey, SecretAccessKey: "secret"}
		must.Get(0, v4.NewSigner().SignHTTP(ctx, keys, req, fmt.Sprintf("%x", sha256.Sum256(content)), "roundtable", r.Region, time.Now()))
		resp, err := r.d.HTTP.Do(req)
		if err != nil {
			return reply, err
		}
		defer resp.Body.Close()
		switch resp.StatusCode {
		case http.StatusOK:
			err = json.NewDecoder(resp.Body).Decode(&reply)
			return reply, err
		case http.StatusBadRequest:
			return reply, storage.Validationf("%s", must.Get(io.ReadAll(resp.Body)))
		}
		return reply, fmt.Errorf("%s", must.Get(io.ReadAll(resp.Body)))
	}}.Run(ctx)
}

func undisturbed(restore.DrillStep) error { return nil }

func (r *rig) fails(ctx context.Context, before func(restore.DrillStep) error, text string, leftovers int) *drill.Report {
	r.t.Helper()
	report, err := r.drill(ctx, "orders", before)
	if err == nil || !strings.Contains(err.Error(), text) || len(r.temporary()) != leftovers {
		r.t.Fatalf("got %v and the tables %v, want %q and %d", err, r.temporary(), text, leftovers)
	}
	return report
}

func TestWritesAndSplitsAreNoDifference(t *testing.T) {
	run(t, map[string]int{"eu": 1, "us": 1, "ap": 1}, func(t *testing.T, r *rig) {
		tables := []string{"regional", "global", "strong"}
		for _, table := range tables {
			r.CreateTable(table)
		}
		r.AddReplicas("global", "us")
		r.MakeStrong("strong", "us", "ap")
		for _, table := range tables {
			r.protect(table)
			requests := 0
			report, err := r.drill(t.Context(), table, func(step restore.DrillStep) error {
				if requests++; requests%2 == 0 {
					return errors.New("connection reset")
				}
				switch step {
				case restore.DrillSource:
					r.put(table, "new", "a", "added", "brief")
					r.Split(table)
					time.Sleep(12 * time.Second) // the archiver must keep the old images on
					r.remove(table, "b")
					if table != "regional" {
						r.d.At("us").Put(table, processtest.Item{"pk": processtest.S("added")})
					}
				case restore.DrillUndo:
					r.put(table, "old", "a")
					r.remove(table, "brief")
				case restore.DrillRestore:
					r.put(table, "new", "c")
				}
				return nil
			})
			if err != nil || report.Counts != (compare.Counts{SourceItems: 4, TargetItems: 4}) || report.Written != 4 || len(r.temporary()) > 0 {
				t.Fatalf("%s: %+v, %v", table, report, err)
			}
		}
		if r.recordsOldImages() {
			t.Error("old images are still recorded")
		}
	})
}

// The archive is intact by its checksums, but has lost changes.
func TestWrongArchiveIsADifference(t *testing.T) {
	run(t, nil, func(t *testing.T, r *rig) {
		ctx, store := t.Context(), r.Backups().Archive()
		r.CreateTable("orders")
		r.protect("orders")
		r.put("orders", "lost", "a", "added")
		r.remove("orders", "b")
		time.Sleep(25 * time.Second)
		m := must.Get(store.Inventory(ctx, archive.Dir{}))[0].Manifest
		m.Snapshots[0].Start, m.Snapshots[0].End = m.Resolved, m.Resolved
		r.d.Stop("eu")
		must.Get(0, store.WriteManifest(ctx, m))
		r.d.Start("eu")
		time.Sleep(time.Minute)

		report := r.fails(ctx, func(step restore.DrillStep) error {
			if step == restore.DrillSource {
				r.put("orders", "old", "a") // the scan now agrees with the wrong copy
			}
			return nil
		}, "differs from orders in 3 items", 0)
		const want = `[{{"pk":{"S":"a"}} changed} {{"pk":{"S":"added"}} missing} {{"pk":{"S":"b"}} extra}]`
		if got := fmt.Sprintf("%s", report.Examples); got != want {
			t.Errorf("got %s", got)
		}
	})
}

func TestRefusalsAndCleanup(t *testing.T) {
	run(t, nil, func(t *testing.T, r *rig) {
		ctx := t.Context()
		r.fails(ctx, undisturbed, "does not exist", 0)
		r.CreateTable("orders")
		r.fails(ctx, undisturbed, "needs point-in-time recovery", 0)
		r.protect("orders")
		r.accessKey = "operator"
		r.fails(ctx, undisturbed, "dynamodb:Scan", 0)
		r.accessKey = "key"

		interrupted, interrupt := context.WithCancel(ctx)
		defer interrupt()
		r.fails(interrupted, func(step restore.DrillStep) error {
			if step == restore.DrillRestore {
				interrupt()
			}
			return nil
		}, "canceled", 0)

		r.fails(ctx, func(step restore.DrillStep) error {
			if step == restore.DrillCopy || step == restore.DrillEnd {
				return storage.Validationf("killed")
			}
			return nil
		}, "may remain", 1)
		left := r.temporary()[0]
		if _, err := r.Client.Scan(ctx, &dynamodb.ScanInput{TableName: &left}); err == nil || !strings.Contains(err.Error(), "AccessDenied") {
			t.Errorf("a scan of the temporary table: %v", err)
		}
		r.progress.Reset()
		if must.Get(r.drill(ctx, "orders", undisturbed)); !strings.Contains(r.progress.String(), left) {
			t.Errorf("the next drill does not name %s:\n%s", left, &r.progress)
		}
		r.CreateTable(restore.DrillPrefix + "mine")
		if time.Sleep(restore.DrillLease + time.Minute); !slices.Equal(r.temporary(), []string{restore.DrillPrefix + "mine"}) || r.recordsOldImages() {
			t.Fatalf("after the lease: %v", r.temporary())
		}

		r.fails(ctx, func(step restore.DrillStep) error {
			for o, err := range objstore.All(ctx, r.d.Store, objstore.ArchivePrefix) {
				if step == restore.DrillRestore && strings.Contains(must.Get(o, err).Key, "/snapshots/") {
					must.Get(0, r.d.Store.Delete(ctx, o.Key))
				}
			}
			return nil
		}, "is missing", 1)
	})
}

func TestCachedKeyDoesNotHideItsLoss(t *testing.T) {
	run(t, nil, func(t *testing.T, r *rig) {
		ctx := t.Context()
		r.CreateTable("orders")
		r.protect("orders")
		must.Get(r.drill(ctx, "orders", undisturbed))
		r.d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
			if op == objstore.OpPut && strings.Contains(key, "/keys/") {
				return errors.New("the key may not be put back")
			}
			return nil
		})
		r.fails(ctx, func(step restore.DrillStep) error {
			for o, err := range objstore.All(ctx, r.d.Store, objstore.ArchivePrefix) {
				if step == restore.DrillRestore && strings.Contains(must.Get(o, err).Key, "/keys/") {
					must.Succeed(t, r.d.Store.Delete(ctx, o.Key))
				}
			}
			return nil
		}, "keys/eu/", 0)
	})
}

func TestCleanupKeepsAUsersTable(t *testing.T) {
	run(t, nil, func(t *testing.T, r *rig) {
		name := restore.DrillPrefix + "reporting"
		r.CreateTable(name)
		table := must.Get(r.Client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: &name})).Table
		tags := []types.Tag{{Key: new(restore.DrillTag), Value: new("orders")}}
		must.Get(r.Client.TagResource(t.Context(), &dynamodb.TagResourceInput{ResourceArn: table.TableArn, Tags: tags}))
		if time.Sleep(time.Minute); len(r.temporary()) != 1 {
			t.Fatal("a name and a tag got the table deleted")
		}
	})
}

func TestKeptCopyIsNotReportedAsDeleted(t *testing.T) {
	run(t, nil, func(t *testing.T, r *rig) {
		r.CreateTable("orders")
		r.protect("orders")
		report := r.fails(t.Context(), func(step restore.DrillStep) error {
			if step != restore.DrillEnd {
				return nil
			}
			return r.Process.Node().Catalog().Update(t.Context(), func(txn *catalog.Txn) error {
				table, _ := txn.Table(r.temporary()[0])
				table.Tags = nil
				txn.PutTable(table)
				return nil
			})
		}, "delete it yourself", 1)
		if report.CleanedUp {
			t.Error("the report claims a cleanup")
		}
	})
}
