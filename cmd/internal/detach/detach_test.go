package detach

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/seal"
)

const items = 20

var keys = []seal.Key{{1}}

// world detaches a node in place, so the copy has all of the original's settings, even its addresses.
type world struct {
	*processtest.Deployment
	t *testing.T
	// renamed is the node that starts with the new deployment name.
	renamed string
	down    downDestination
	kinesis kinesistest.Service
}

// downDestination is a function and a warehouse. It counts calls and fails them, which builds a backlog.
type downDestination struct {
	zeroetl.Target
	calls atomic.Int64
}

func (d *downDestination) fail() error {
	d.calls.Add(1)
	return errors.New("the destination is down")
}

func (*downDestination) Claim(context.Context) error                       { return nil }
func (*downDestination) Close()                                            {}
func (d *downDestination) State(context.Context) (sqldb.State, error)      { return sqldb.State{}, d.fail() }
func (d *downDestination) RoundTrip(*http.Request) (*http.Response, error) { return nil, d.fail() }

func inWorld(t *testing.T, regions map[string]int, test func(*testing.T, *world)) {
	w := new(world)
	connect := func(context.Context, sqldb.Table) (zeroetl.Target, error) { return &w.down, nil }
	configure := func(c *process.Config) {
		c.Node.Keys, c.Destinations.Kinesis.Client = keys, &w.kinesis
		c.Destinations.Warehouses.Custom = map[string]zeroetl.Warehouse{"reports": connect}
		c.Destinations.Functions = trigger.Config{URLs: []string{"notify=http://127.0.0.1/"}, Transport: &w.down}
		c.IdentityStore = "production"
		if string(c.Node.ID) == w.renamed {
			c.Cluster = "staging"
		}
	}
	processtest.Run(t, processtest.Options{Regions: regions, Durable: true, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		w.Deployment, w.t = d, t
		test(t, w)
	})
}

func (w *world) must(_ any, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) refused(err error, want string) {
	w.t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		w.t.Fatalf("got %v, want %q", err, want)
	}
}

func (w *world) config(name string) node.Config {
	return node.Config{Dir: w.At(name).Dir(), Cluster: "staging", Keys: keys, MemoryBudget: 32 << 20, LogSegmentBytes: 1 << 20}
}

func (w *world) detach(name string, acceptMissing bool) (*Report, error) {
	return Run(w.t.Context(), Options{Node: w.config(name), AcceptMissing: acceptMissing, Confirm: func(*Report) error { return nil }})
}

func (w *world) startCopy(name string) {
	w.renamed = w.At(name).Name
	w.Start(name)
}

func (w *world) fill(name, table, prefix string) {
	w.t.Helper()
	var all []processtest.Item
	for i := range items {
		all = append(all, processtest.Item{"pk": processtest.S(fmt.Sprint(prefix, i))})
	}
	w.At(name).Put(table, all...)
}

func (w *world) holds(name, table string, want int) {
	w.t.Helper()
	if got := len(w.At(name).Scan(table)); got != want {
		w.t.Errorf("%s has %d items at %s, want %d", table, got, name, want)
	}
}

// becomesRegional checks that a table of the copy has kept its items and takes writes.
func (w *world) becomesRegional(name, table string, kept int) {
	w.t.Helper()
	w.Await(table+" to be regional", func() bool {
		t := w.At(name).Record(table)
		return t.Status == catalog.Active && t.Strong == nil && len(t.Global.Others(w.At(name).Region)) == 0
	})
	w.fill(name, table, "copy")
	w.holds(name, table, kept+items)
}

func TestGlobalAndStrongTables(t *testing.T) {
	inWorld(t, map[string]int{"eu": 1, "us": 1, "ap": 1}, func(t *testing.T, w *world) {
		eu, tables := w.At("eu"), []string{"Strong", "ReadOnly", "Draining", "Backfilling"}
		for _, table := range tables {
			if eu.CreateTable(table); table == "Strong" {
				eu.MakeStrong(table, "us", "ap")
			} else {
				eu.AddReplicas(table, "us")
			}
			w.fill("eu", table, "original")
		}
		time.Sleep(2 * time.Second)
		w.Stop("us") // it must not see the states below, or end them
		w.must(nil, eu.Node().Catalog().Update(t.Context(), func(txn *catalog.Txn) error {
			now := time.Now().UnixMilli()
			txn.PutLink(&catalog.Link{Region: "us", Addresses: []string{"us-1:1"}})
			txn.PutEvacuation(&catalog.Evacuation{ID: "1", Region: "eu"})
			table, _ := txn.Table("ReadOnly")
			table.Tags, table.Paused = map[string]string{catalog.WriteRegionsTag: "us"}, []string{"us"}
			txn.PutTable(table)
			table, _ = txn.Table("Draining")
			self := table.Global.Members["eu"]
			self.Drain = catalog.Drain{Request: table.Global.Next("eu", now), Started: true}
			table.Global.Members["eu"], table.Status = self, catalog.Updating
			txn.PutTable(table)
			table, _ = txn.Table("Backfilling")
			table.Global.Invite("eu", "us", now)
			table.Status, table.Partial = catalog.Creating, true
			txn.PutTable(table)
			return nil
		}))
		time.Sleep(3 * time.Second)
		original := eu.Node().Catalog().State().Region.ID
		w.Stop("eu")
		w.Start("us")

		_, err := w.detach("eu", false)
		w.refused(err, "Backfilling: the replica was still being backfilled")
		report, err := w.detach("eu", true)
		if w.must(nil, err); len(report.Missing) != 1 || len(report.Tables) != len(tables) {
			t.Errorf("report: %+v", report)
		}
		w.startCopy("eu")
		for _, table := range tables {
			w.becomesRegional("eu", table, items)
		}
		time.Sleep(10 * time.Second)
		for _, table := range tables {
			w.holds("us", table, items)
		}
		s := eu.Node().Catalog().State()
		if s.Region.ID == original || len(s.Region.Former)+len(s.Remotes)+len(eu.Replicator().Links())+len(s.Tables["ReadOnly"].Tags) > 0 {
			t.Errorf("the copy has region %+v, remotes %v and tags %v", s.Region, s.Remotes, s.Tables["ReadOnly"].Tags)
		}
		if known := w.At("us").Node().Catalog().State().Remotes["eu"].ID; known != original {
			t.Errorf("the copy has replaced the original: %s", known)
		}
	})
}

func TestOneNodeOfThree(t *testing.T) {
	inWorld(t, map[string]int{"eu": 3, "us": 1, "ap": 1}, func(t *testing.T, w *world) {
		w.At("eu").CreateTable("Orders")
		w.At("eu").CreateTable("Strong")
		w.At("eu").MakeStrong("Strong", "us", "ap")
		w.fill("eu", "Orders", "original")
		w.fill("eu", "Strong", "original")
		time.Sleep(time.Second)
		w.Stop("eu-3")
		// Which strong partitions a node holds varies. This one has none.
		w.must(nil, os.RemoveAll(filepath.Join(w.At("eu-3").Dir(), datadir.EmbeddedDir)))
		_, err := w.detach("eu-3", false)
		w.refused(err, "Strong: this disk has only 0 of its partitions")
		w.must(w.detach("eu-3", true))
		w.startCopy("eu-3")
		w.becomesRegional("eu-3", "Orders", items)
		w.becomesRegional("eu-3", "Strong", 0)
		time.Sleep(10 * time.Second) // a final refusal by the copy would stop the other nodes
		w.holds("eu-1", "Orders", items)
		w.holds("eu-2", "Strong", items)
		if copied := w.At("eu-3").Node(); len(copied.Catalog().State().Nodes) != 1 {
			t.Errorf("the copy has nodes %v", copied.Catalog().State().NodeIDs())
		} else if address, ok := copied.AddressOf("eu-1"); ok {
			t.Errorf("the copy knows the address %s", address)
		}
	})
}

func TestArchiveAndDestinations(t *testing.T) {
	inWorld(t, nil, func(t *testing.T, w *world) {
		eu, ctx, table := w.At("eu"), t.Context(), aws.String("Orders")
		eu.CreateTable(*table, func(in *dynamodb.CreateTableInput) {
			in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewImage}
		})
		described, err := eu.Client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: table})
		w.must(nil, err)
		w.must(eu.Backups().EnablePITR(ctx, *table, 1))
		w.must(eu.Backups().Create(ctx, *table, "complete"))
		w.must(eu.Triggers().Create(ctx, trigger.CreateRequest{
			EventSourceARN: *described.Table.LatestStreamArn, StartingPosition: trigger.Latest, Change: trigger.Change{Function: aws.String("notify")},
		}))
		w.must(eu.Client.EnableKinesisStreamingDestination(ctx, &dynamodb.EnableKinesisStreamingDestinationInput{
			TableName: table, StreamArn: aws.String(kinesistest.ARNPrefix + "orders"),
		}))
		w.must(eu.Node().UpdateTable(ctx, *table, func(t *catalog.Table) error {
			t.Kafka = []catalog.KafkaDestination{{Name: "events", Delivery: catalog.Delivery{ID: "1", Status: catalog.KinesisEnabling}}}
			return nil
		}))
		before, err := eu.Warehouses().Create(ctx, zeroetl.Request{Name: "sales", Table: *table, Warehouse: "reports"}, func(*catalog.Table) error { return nil })
		w.must(nil, err)
		time.Sleep(25 * time.Second)

		// Everything has unfinished work when the disk is copied.
		w.kinesis.SetFault(kinesistest.Hanging)
		w.Store.SetFault(func(_ context.Context, op objstore.Op, _ string) error {
			if op == objstore.OpPut {
				return errors.New("the store is down")
			}
			return nil
		})
		w.fill("eu", *table, "original")
		w.must(eu.Backups().Create(ctx, *table, "running"))
		w.must(eu.Client.ExportTableToPointInTime(ctx, &dynamodb.ExportTableToPointInTimeInput{TableArn: described.Table.TableArn, S3Bucket: aws.String("exports")}))
		original := eu.Backups().RegionDir().RegionID
		w.Stop("eu")
		w.kinesis.SetFault(kinesistest.Healthy)
		w.down.calls.Store(0)
		w.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
			if (op == objstore.OpPut || op == objstore.OpDelete) && (strings.Contains(key, original) || strings.HasPrefix(key, "exports/")) {
				t.Errorf("the copy changes the original's objects: %s %s", op, key)
			}
			return nil
		})

		report, err := w.detach("eu", false)
		if w.must(nil, err); len(report.Disabled) != 6 {
			t.Errorf("disabled: %q", report.Disabled)
		}
		w.startCopy("eu")
		w.becomesRegional("eu", *table, items)
		w.must(eu.Backups().EnablePITR(ctx, *table, 1))
		w.must(eu.Backups().Create(ctx, *table, "own"))
		time.Sleep(4 * time.Minute) // for cleanup
		if calls, records := w.down.calls.Load(), len(w.kinesis.Records("orders")); calls > 0 || records > 0 {
			t.Errorf("the copy made %d calls and sent %d records", calls, records)
		}
		if all := eu.Record(*table).Kafka; len(all) != 1 || all[0].Status != catalog.KinesisDisabled {
			t.Errorf("the copy's Kafka destinations: %+v", all)
		}
		if all, _, err := eu.Backups().List(ctx, archiver.Filter{Limit: 10}); err != nil || len(all) != 1 || all[0].Status != archiver.Available {
			t.Errorf("the copy's backups: %+v, %v", all, err)
		}
		if store := eu.Node().Catalog().State().IdentityStore; !store.Disabled || store.Name == "production" {
			t.Errorf("the copy has the identity store %+v", store)
		}
		if after, err := eu.Warehouses().Describe(ctx, "sales"); err != nil || after.State != zeroetl.Disabled || after.Target.Owner == before.Target.Owner {
			t.Errorf("the copy's integration: %+v, %v", after, err)
		}
	})
}

func TestAccountsStayApart(t *testing.T) {
	w, withAccounts := new(world), processtest.WithAccounts(t)
	configure := func(c *process.Config) {
		if withAccounts(c); string(c.Node.ID) == w.renamed {
			c.Cluster = "staging"
		}
		c.Node.Keys, c.MetricHistory = keys, true
	}
	processtest.Run(t, processtest.Options{Durable: true, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		w.Deployment, w.t = d, t
		eu := w.At("eu")
		operate := func(request, want string) {
			t.Helper()
			if status, text := eu.Operate(processtest.Operator, request); status != http.StatusOK || !strings.Contains(text, want) {
				t.Fatalf("%s: got %s, want %q", request, text, want)
			}
		}
		callers := []processtest.Caller{eu.CreateAccount("shop"), eu.CreateAccount("bank"), processtest.Operator}
		for _, c := range callers {
			eu.As(c).CreateTable("Orders")
			eu.As(c).Put("Orders", processtest.Item{"pk": processtest.S(c.Account)})
		}
		operate("POST /backup-plans/daily?account=all&interval-seconds=86400&retention-seconds=86400&recovery-days=1", "daily")
		operate("GET /usage", callers[0].Account)
		w.Stop("eu")
		w.must(w.detach("eu", false))
		w.startCopy("eu")

		operate("GET /backup-plans", "[]")
		operate("GET /usage", "[]") // no rows
		if status, text := eu.Call(callers[0], "ListTables", "{}"); status == http.StatusOK {
			t.Errorf("a member's key works before the stored users are enabled: %s", text)
		}
		operate("POST /iam/enable", "")
		operate("GET /accounts", callers[0].Account)
		for _, c := range callers {
			w.Await("the key", func() bool { status, _ := eu.Call(c, "ListTables", "{}"); return status == http.StatusOK })
			if _, text := eu.Call(c, "Scan", `{"TableName": "Orders"}`); !strings.Contains(text, c.Account) || !strings.Contains(text, `"Count":1,`) {
				t.Errorf("account %s has %s", c.Account, text)
			}
		}
	})
}

func TestMistakes(t *testing.T) {
	inWorld(t, nil, func(t *testing.T, w *world) {
		w.At("eu").CreateTable("Orders")
		w.fill("eu", "Orders", "original")
		_, err := w.detach("eu", false)
		w.refused(err, "in use")
		w.Stop("eu")
		o := Options{Node: w.config("eu"), Confirm: func(*Report) error { return errors.New("declined") }}
		o.Node.Keys = []seal.Key{{2}, keys[0]} // the original has only the second
		for name, want := range map[string]string{"": "declined", "roundtable": "name of the original", "a b": "letters"} {
			o.Node.Cluster = name
			_, err = Run(t.Context(), o)
			w.refused(err, want)
		}
		w.Start("eu")
		w.Stop("eu")

		for _, early := range []error{errors.New("interrupted"), nil} {
			w.refused(node.Detach(t.Context(), w.config("eu"), node.DetachSteps{
				Confirm: func(string, *recovery.Assessment) error { return nil },
				Check:   func(*recovery.Assessment) error { return early },
				Rewrite: func(context.Context, *node.Node) error { return errors.New("interrupted") },
			}), "interrupted")
			_, err = w.Open("eu")
			w.refused(err, "run roundtable detach again")
			_, err = node.Recover(t.Context(), w.config("eu"), nil)
			w.refused(err, "run roundtable detach again")
		}
		o.Node.Cluster = ""
		_, err = Run(t.Context(), o)
		w.refused(err, "declined; the directory is only partly detached")
		w.must(w.detach("eu", false))
		_, err = w.Open("eu")
		w.refused(err, "--cluster staging")
		_, err = w.detach("eu", false)
		w.refused(err, node.ErrDetached.Error())
		w.startCopy("eu")
		w.holds("eu", "Orders", items)
		w.Stop("eu")
		_, err = w.detach("eu", false)
		w.refused(err, "has been used since")
	})
}

func TestLinkedFilesAreRefused(t *testing.T) {
	for _, link := range []func(string, string) error{os.Symlink, os.Link} {
		dir, original := t.TempDir(), filepath.Join(t.TempDir(), "segment")
		err := errors.Join(os.WriteFile(original, nil, 0o600), os.Mkdir(filepath.Join(dir, "log"), 0o700), link(original, filepath.Join(dir, "log", "segment")))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Run(t.Context(), Options{Node: node.Config{Dir: dir}}); !strings.Contains(fmt.Sprint(err), "is a link") {
			t.Errorf("got %v", err)
		}
	}
}

func TestLinkedDirectoryIsRefused(t *testing.T) {
	link := filepath.Join(t.TempDir(), "copy")
	if err := os.Symlink(t.TempDir(), link); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{link, link + "/"} {
		if _, err := Run(t.Context(), Options{Node: node.Config{Dir: dir}}); !strings.Contains(fmt.Sprint(err), "is a link") {
			t.Errorf("%s: got %v", dir, err)
		}
	}
}

func TestConvertingTableIsReported(t *testing.T) {
	table := &catalog.Table{Strong: new(catalog.Strong)}
	table.Name = "Orders"
	partitions := []recovery.PartitionAssessment{{Items: 3}, {Missing: true}}
	var converting Report
	if converting.addTable(table, partitions); len(converting.Missing) != 1 || !slices.Equal(converting.Tables, []Table{{"Orders", "regional", 3}}) {
		t.Errorf("before the commit: %+v", converting)
	}
	committed := Report{Tables: []Table{{"Orders", "strong", 5}}}
	if committed.addTable(table, partitions); len(committed.Missing) != 0 || len(committed.Tables) != 1 {
		t.Errorf("after the commit: %+v", committed)
	}
}

func TestDiskThatLacksPartitions(t *testing.T) {
	inWorld(t, map[string]int{"eu": 4}, func(t *testing.T, w *world) {
		w.At("eu").CreateTable("Orders")
		w.fill("eu", "Orders", "original")
		time.Sleep(time.Second)
		s := w.At("eu").Node().Catalog().State()
		var name string
		for _, id := range s.Groups[cluster.CatalogGroup].Nodes() {
			if slices.ContainsFunc(s.Tables["Orders"].Partitions, func(p *catalog.Partition) bool { return !slices.Contains(p.Nodes(), id) }) {
				name = string(id)
			}
		}
		w.Stop(w.NodesOf("eu")...)
		for range 2 { // a refusal must not replace the partitions, which would hide the loss
			_, err := w.detach(name, false)
			w.refused(err, "of 2 partitions are not on this disk")
		}
		stored := node.Config{Dir: w.At(name).Dir()}
		if w.must(nil, stored.Identify()); stored.Cluster == "staging" {
			t.Error("a refused run has taken the directory out of its deployment")
		}
		report, err := w.detach(name, true)
		w.must(nil, err)
		w.startCopy(name)
		w.becomesRegional(name, "Orders", int(report.Tables[0].Items))
	})
}
