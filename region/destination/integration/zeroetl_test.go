package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/item"
)

// zeroETLRig is a deployment with a table and a fake warehouse named "reports".
type zeroETLRig struct {
	*testing.T
	d    *processtest.Deployment
	node *processtest.Node
	fake *fakeWarehouse
}

func runZeroETL(t *testing.T, o processtest.Options, test func(*zeroETLRig)) {
	t.Parallel()
	f, configure := &fakeWarehouse{commits: map[string]int{}}, o.Configure
	o.Configure = func(c *process.Config) {
		c.Destinations.Warehouses.Custom = map[string]zeroetl.Warehouse{"reports": f.connect}
		if configure != nil {
			configure(c)
		}
	}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		r := &zeroETLRig{t, d, d.At("eu"), f}
		r.node.CreateTable(table)
		test(r)
	})
}

func (r *zeroETLRig) refused(err error, text string) {
	r.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		r.Fatalf("got %v, want an error with %q", err, text)
	}
}

func (r *zeroETLRig) enablePITR() {
	_, err := r.node.Backups().EnablePITR(r.Context(), table, 0)
	must.Succeed(r.T, err)
}

func (r *zeroETLRig) create(name string) error {
	_, err := r.node.Warehouses().Create(r.Context(), zeroetl.Request{Name: name, Table: table, Warehouse: "reports"}, func(*catalog.Table) error { return nil })
	return err
}

func (r *zeroETLRig) put(value string, keys ...string) {
	for _, key := range keys {
		r.node.Put(table, processtest.Item{"pk": processtest.S(key), "v": processtest.S(value)})
	}
}

func (r *zeroETLRig) awaitStatus(what string, ok func(*zeroetl.Description) bool) (d *zeroetl.Description) {
	r.Helper()
	r.d.Await(what, func() bool {
		var err error
		d, err = r.node.Warehouses().Describe(r.Context(), "copy")
		return err == nil && ok(d)
	})
	return d
}

func (r *zeroETLRig) awaitError(text string) *zeroetl.Description {
	r.Helper()
	return r.awaitStatus("the error "+text, func(d *zeroetl.Description) bool { return d.Failing && strings.Contains(d.LastError, text) })
}

// sync waits until the watermark passes the present, and compares the target with a Scan.
func (r *zeroETLRig) sync() *zeroetl.Description {
	r.Helper()
	now := time.Now()
	d := r.awaitStatus("the watermark", func(d *zeroetl.Description) bool {
		return d.State == zeroetl.Active && !d.Failing && d.Watermark.After(now)
	})
	want, got := map[string]string{}, map[string]string{}
	for _, it := range r.node.Scan(table) {
		want[it["pk"].(*types.AttributeValueMemberS).Value] = it["v"].(*types.AttributeValueMemberS).Value
	}
	r.fake.with(func() {
		for key, it := range r.fake.rows {
			got[key] = it.Get("v").Str()
		}
	})
	if !maps.Equal(got, want) {
		r.Fatalf("the target has %.10v, want %.10v", got, want)
	}
	return d
}

func (r *zeroETLRig) syncAfterReload(reason string) {
	r.Helper()
	if d := r.sync(); !strings.Contains(d.ReloadReason, reason) {
		r.Fatalf("the last reload was because %q, want %q", d.ReloadReason, reason)
	}
}

func (r *zeroETLRig) metrics(n *processtest.Node) string {
	resp, err := r.d.HTTP.Get(n.OperationsURL + "/metrics")
	must.Succeed(r.T, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must.Succeed(r.T, err)
	return string(text)
}

func TestZeroETLExactlyOnceThroughFailures(t *testing.T) {
	unconfigured := func(c *process.Config) {
		if c.Node.ID == "eu-3" {
			c.Destinations.Warehouses.Custom = nil
		}
	}
	runZeroETL(t, processtest.Options{Regions: map[string]int{"eu": 3}, Configure: unconfigured}, func(r *zeroETLRig) {
		r.refused(r.create("copy"), "update-continuous-backups")
		accounts := strings.Split("a b c d e f", " ")
		r.put("0", accounts...)
		r.put(strings.Repeat("x", 350_000), strings.Split("1 2 3 4 5 6 7 8", " ")...) // several batches
		r.enablePITR()
		r.fake.with(func() {
			r.fake.loseReplies = true
			r.fake.committed = func(all rows) {
				if slices.ContainsFunc(accounts, func(key string) bool { return all[key].Len() == 0 || !all[key].Get("v").Equal(all["a"].Get("v")) }) {
					r.Error("readers saw a part of a transaction")
				}
			}
		})
		must.Succeed(r.T, r.create("copy"))
		r.refused(r.create("copy"), "already exists")
		r.refused(r.create("second"), "in use")
		if d := r.sync(); d.Rows != 14 || d.ReloadReason != "" {
			r.Fatalf("after the load: %+v", d)
		}

		transact := func(value string) {
			var writes []types.TransactWriteItem
			for _, key := range accounts {
				writes = append(writes, types.TransactWriteItem{Put: &types.Put{
					TableName: aws.String(table), Item: processtest.Item{"pk": processtest.S(key), "v": processtest.S(value)},
				}})
			}
			_, err := r.node.Client.TransactWriteItems(r.Context(), &dynamodb.TransactWriteItemsInput{TransactItems: writes})
			must.Succeed(r.T, err)
		}
		transact("1")
		_, err := r.node.Client.DeleteItem(r.Context(), &dynamodb.DeleteItemInput{TableName: aws.String(table), Key: processtest.Item{"pk": processtest.S("1")}})
		must.Succeed(r.T, err)
		if d := r.sync(); d.Rows != 14+7 {
			r.Fatalf("%d rows were written for 14 items and 7 changes", d.Rows)
		}

		// The runner dies during an outage of the warehouse, and the table splits.
		r.fake.with(func() { r.fake.down, r.fake.loseReplies = true, false })
		transact("2")
		r.node.Split(table)
		transact("3")
		runner := string(r.awaitError("connection refused").Node)
		r.d.Await("the metrics", func() bool {
			return slices.ContainsFunc(strings.Split(r.metrics(r.d.At(runner)), "\n"), func(line string) bool {
				return strings.HasPrefix(line, "roundtable_integration_failing{") && strings.HasSuffix(line, " 1")
			})
		})
		for _, other := range r.d.NodesOf("eu") {
			if other != runner {
				r.d.Net.Cut(runner, other) // so that it cannot give up its lease
			}
		}
		r.d.Stop(runner)
		r.node = r.d.At("eu-3")
		r.awaitStatus("another runner", func(d *zeroetl.Description) bool { return d.Node != "" && string(d.Node) != runner })
		r.fake.with(func() { r.fake.down = false })
		if d := r.sync(); d.ReloadReason != "" || d.LastError == "" {
			r.Fatalf("after the outage: %+v", d)
		}
		r.refused(r.node.Warehouses().Delete(r.Context(), "copy", zeroetl.DeleteOptions{}), "not configured on node eu-3")
	})
}

func TestNodeThatCannotConnectGivesWay(t *testing.T) {
	var broken atomic.Value // a node's ID
	configure := func(c *process.Config) {
		connect, id := c.Destinations.Warehouses.Custom["reports"], c.Node.ID
		c.Destinations.Warehouses.Custom["reports"] = func(ctx context.Context, table sqldb.Table) (zeroetl.Target, error) {
			if broken.Load() == id {
				return nil, errors.New("no route to host")
			}
			return connect(ctx, table)
		}
	}
	runZeroETL(t, processtest.Options{Regions: map[string]int{"eu": 2}, Partitions: 1, Configure: configure}, func(r *zeroETLRig) {
		r.enablePITR()
		must.Succeed(r.T, r.create("copy"))
		broken.Store(r.sync().Node)
		r.put("new", "a")
		time.Sleep(4 * time.Minute) // virtual time, and less than it takes
		r.sync()
	})
}

func TestZeroETLCostAndLag(t *testing.T) {
	runZeroETL(t, processtest.Options{}, func(r *zeroETLRig) {
		r.put("loaded", "a", "b")
		r.enablePITR()
		must.Succeed(r.T, r.create("copy"))
		r.put("old", "c")
		r.sync()
		r.sync() // the archive has settled

		var segments, others atomic.Int64
		r.d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
			if op == objstore.OpGet && strings.Contains(key, "/changes/") {
				segments.Add(1)
			} else if op == objstore.OpGet && strings.Contains(key, "/snapshots/") {
				others.Add(1)
			}
			return nil
		})
		r.fake.with(func() { r.fake.connections = 0 })
		until := time.Now().Add(2 * time.Minute)
		r.awaitStatus("an idle period", func(d *zeroetl.Description) bool {
			if d.LagSeconds >= 45 {
				r.Fatalf("the lag of an idle table is %v s", d.LagSeconds)
			}
			return time.Now().After(until)
		})
		r.fake.with(func() {
			if r.fake.connections > 3 || segments.Load()+others.Load() > 0 {
				r.Errorf("an idle table took %d connections and %d data objects", r.fake.connections, segments.Load()+others.Load())
			}
		})

		r.put("new", "a")
		written := time.Now()
		r.d.Await("the change", func() (ok bool) {
			r.fake.with(func() { ok = r.fake.rows["a"].Get("v").Equal(item.String("new")) })
			return ok
		})
		if lag := time.Since(written); lag >= time.Minute {
			r.Errorf("the change took %v", lag)
		}
		// A segment is read again if the watermark falls between its changes, but this one has only one.
		if r.sync(); segments.Load() != 1 || others.Load() != 0 {
			r.Errorf("one change took %d segments and %d snapshot objects", segments.Load(), others.Load())
		}
	})
}

func TestBacklogTooLargeForOneTransaction(t *testing.T) {
	runZeroETL(t, processtest.Options{Partitions: 1}, func(r *zeroETLRig) {
		r.enablePITR()
		must.Succeed(r.T, r.create("copy"))
		r.sync()
		r.fake.with(func() { r.fake.down, r.fake.maxChanges = true, 5 })
		for i := range 8 {
			r.put(strings.Repeat("x", 350_000), fmt.Sprint(i))
			written := time.Now()
			r.awaitStatus("a segment for each item", func(d *zeroetl.Description) bool { return d.LastErrorTime.Sub(written) > 15*time.Second })
		}
		r.fake.with(func() { r.fake.down = false })
		if d := r.sync(); d.Rows != 8 || d.ReloadReason != "" || !strings.Contains(d.LastError, "too large") {
			r.Errorf("after the backlog: %+v", d)
		}
	})
}

func TestZeroETLReloads(t *testing.T) {
	var dir string
	runZeroETL(t, processtest.Options{Durable: true, Configure: func(c *process.Config) { dir = c.Node.Dir }}, func(r *zeroETLRig) {
		r.put("first", "kept", "changed")
		r.enablePITR()
		r.fake.with(func() {
			r.fake.committed = func(all rows) {
				if all["kept"].Len() == 0 {
					r.Error("readers saw an incomplete table")
				}
			}
		})
		must.Succeed(r.T, r.create("copy"))
		r.sync()

		var backup contents
		r.fake.with(func() { backup = r.fake.contents })
		disk := dir + "-copy"
		r.d.Stop("eu")
		must.Succeed(r.T, os.CopyFS(disk, os.DirFS(dir)))
		r.d.Start("eu")
		r.put("undone", "changed", "added")
		r.sync()

		r.Log("a restored warehouse catches up without a reload")
		r.fake.with(func() { r.fake.contents = backup })
		r.put("undone", "later")
		if d := r.sync(); d.ReloadReason != "" {
			r.Fatalf("reloaded because %s", d.ReloadReason)
		}

		r.Log("a disk rollback undoes writes that the warehouse has")
		r.d.Wipe("eu")
		must.Succeed(r.T, os.Rename(disk, dir))
		r.d.Start("eu")
		r.syncAfterReload("rolled back")

		r.fake.with(func() { r.fake.state.Watermark = 1 })
		r.put("second", "changed")
		r.syncAfterReload("outside the recovery window")

		r.fake.with(func() { r.fake.state.Detached, r.fake.rows = true, nil })
		r.put("third", "changed")
		r.syncAfterReload("dropped")

		r.fake.with(func() { r.fake.contents, r.fake.loseBatches = contents{}, true })
		r.put("fourth", "changed")
		r.syncAfterReload("no record")

		r.Log("a missing segment fails a round and then a load, which starts again")
		r.d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
			if op == objstore.OpGet && strings.Contains(key, "/changes/") && !strings.HasSuffix(key, ".index") {
				return objstore.ErrNotFound
			}
			return nil
		})
		r.put("fifth", "changed")
		r.awaitError("the load will start again")
		r.d.Store.SetFault(nil)
		r.syncAfterReload("missing")

		must.Succeed(r.T, r.node.Backups().DisablePITR(r.Context(), table))
		r.awaitError("update-continuous-backups")
		r.put("not archived", "changed")
		r.enablePITR()
		r.syncAfterReload("enabled again")

		r.Log("a deleted table's last writes arrive, and a new table of the same name is not followed")
		r.fake.with(func() { r.fake.down = true })
		r.put("last", "changed")
		_, err := r.node.Client.DeleteTable(r.Context(), &dynamodb.DeleteTableInput{TableName: aws.String(table)})
		must.Succeed(r.T, err)
		r.d.Await("the deletion", func() bool { return r.node.Record(table) == nil })
		r.node.CreateTable(table)
		r.enablePITR()
		r.put("of the new table", "changed")
		r.d.Stop("eu")
		r.d.Start("eu")
		r.fake.with(func() { r.fake.down = false })
		recreated := time.Now()
		r.awaitStatus("the integration to stop", func(d *zeroetl.Description) bool {
			return d.State == zeroetl.Stopped && d.LastErrorTime.After(recreated)
		})
		r.fake.with(func() {
			if got := r.fake.rows["changed"].Get("v").Str(); got != "last" {
				r.Errorf("the target ends with %q", got)
			}
		})

		r.fake.with(func() { r.fake.down = true })
		r.refused(r.node.Warehouses().Delete(r.Context(), "copy", zeroetl.DeleteOptions{}), "--force")
		r.fake.with(func() { r.fake.down = false })
		must.Succeed(r.T, r.node.Warehouses().Delete(r.Context(), "copy", zeroetl.DeleteOptions{}))
		all, err := r.node.Warehouses().List(r.Context())
		must.Succeed(r.T, err)
		r.fake.with(func() {
			if len(all) != 0 || r.fake.owner != "" || r.fake.state != (sqldb.State{}) || len(r.fake.rows) != 2 {
				r.Errorf("after the deletion: %v, %+v", all, r.fake.contents)
			}
		})
	})
}

func TestZeroETLStrongTable(t *testing.T) {
	runZeroETL(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1}, func(r *zeroETLRig) {
		r.enablePITR()
		must.Succeed(r.T, r.create("copy"))
		r.sync()
		r.node.MakeStrong(table, "us", "ap")
		r.d.At("us").Put(table, processtest.Item{"pk": processtest.S("a"), "v": processtest.S("from us")})
		if d := r.sync(); d.Rows != 1 {
			r.Errorf("%d rows were written", d.Rows)
		}
	})
}

func TestZeroETLAccess(t *testing.T) {
	const create = `{"Effect":"Allow","Action":"roundtable:CreateIntegration","Resource":"arn:aws:roundtable:eu:*:integration/copy"}`
	const scan = `{"Effect":"Allow","Action":"dynamodb:Scan","Resource":"*"`
	users := map[string]string{
		"key":      `{"Effect":"Allow","Action":"dynamodb:*","Resource":"*"}`,
		"operator": create,
		"tenant":   create + "," + scan + `,"Condition":{"ForAllValues:StringEquals":{"dynamodb:LeadingKeys":["a"]}}}`,
		"denied":   create + "," + scan + `},{"Effect":"Deny","Action":"dynamodb:GetItem","Resource":"*"}`,
		"analyst":  create + "," + scan + "}",
	}
	var entries []string
	for name, statements := range users {
		entries = append(entries, fmt.Sprintf(`%[1]q:{"AccessKeys":[{"AccessKeyId":%[1]q,"SecretAccessKey":"secret"}],"Policies":[{"Statement":[%s]}]}`, name, statements))
	}
	credentials, audit := filepath.Join(t.TempDir(), "users.json"), filepath.Join(t.TempDir(), "audit.json")
	if err := os.WriteFile(credentials, []byte(`{"Users":{`+strings.Join(entries, ",")+`}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	runZeroETL(t, processtest.Options{Configure: func(c *process.Config) { c.Credentials, c.AuditLog = credentials, audit }}, func(r *zeroETLRig) {
		r.enablePITR()
		const path = "/integrations/copy/create?source=orders&warehouse=reports"
		for _, tt := range []struct {
			user, want string
			status     int
		}{
			{"key", "roundtable:CreateIntegration", http.StatusForbidden},
			{"operator", "dynamodb:Scan", http.StatusForbidden},
			{"tenant", "dynamodb:Scan", http.StatusForbidden},
			{"denied", "dynamodb:GetItem", http.StatusForbidden},
			{"analyst", "LOADING", http.StatusOK},
		} {
			req, err := http.NewRequest(http.MethodPost, r.node.OperationsURL+path, nil)
			must.Succeed(r.T, err)
			const emptyHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
			must.Succeed(r.T, v4.NewSigner().SignHTTP(r.Context(), aws.Credentials{AccessKeyID: tt.user, SecretAccessKey: "secret"}, req, emptyHash, "roundtable", "eu", time.Now()))
			resp, err := r.d.HTTP.Do(req)
			must.Succeed(r.T, err)
			body, err := io.ReadAll(resp.Body)
			must.Succeed(r.T, err)
			if resp.Body.Close(); resp.StatusCode != tt.status || !strings.Contains(string(body), tt.want) {
				r.Errorf("%s: %s: %s", tt.user, resp.Status, body)
			}
		}
		r.d.Await("the audit log", func() bool {
			text, err := os.ReadFile(audit)
			return err == nil && strings.Count(string(text), "/integrations/copy/create?source=orders") == len(users)
		})
	})
}
