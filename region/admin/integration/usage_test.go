package integration

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin/usagereport"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/engine"
)

func recordingUsage(t *testing.T) func(*process.Config) {
	accounts := processtest.WithAccounts(t)
	return func(c *process.Config) { accounts(c); c.MetricHistory = true }
}

func usageBy(t *testing.T, n *processtest.Node, by string) (r usagereport.Report) {
	t.Helper()
	status, text := n.Operate(processtest.Operator, "GET /usage?by="+by)
	if status != http.StatusOK {
		t.Fatal(text)
	}
	must.Succeed(t, json.Unmarshal([]byte(text), &r))
	return r
}

// consume writes and reads an item in several ways, and adds the capacity that the client saw.
func consume(t *testing.T, n *processtest.Node, table string, seen *usagereport.Usage) {
	t.Helper()
	const total = types.ReturnConsumedCapacityTotal
	key := processtest.Item{"pk": processtest.S(n.Name)}
	item := processtest.Item{"pk": key["pk"], "owner": processtest.S(time.Now().String()), "text": processtest.S(strings.Repeat("x", 5000))}
	c, ctx := n.Client, t.Context()
	seen.WriteUnits += *must.Get(c.PutItem(ctx, &dynamodb.PutItemInput{TableName: &table, Item: item, ReturnConsumedCapacity: total})).ConsumedCapacity.CapacityUnits
	seen.WriteUnits += *must.Get(c.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{
		RequestItems: map[string][]types.WriteRequest{table: {{PutRequest: &types.PutRequest{Item: item}}}}, ReturnConsumedCapacity: total,
	})).ConsumedCapacity[0].CapacityUnits
	seen.ReadUnits += *must.Get(c.GetItem(ctx, &dynamodb.GetItemInput{TableName: &table, Key: key, ReturnConsumedCapacity: total})).ConsumedCapacity.CapacityUnits
	seen.ReadUnits += *must.Get(c.Scan(ctx, &dynamodb.ScanInput{TableName: &table, ReturnConsumedCapacity: total})).ConsumedCapacity.CapacityUnits
}

func ofTeam(team string) func(*dynamodb.CreateTableInput) {
	return func(in *dynamodb.CreateTableInput) {
		in.Tags = []types.Tag{{Key: new("team"), Value: &team}}
		in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: new("owner"), AttributeType: types.ScalarAttributeTypeS})
		in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
			IndexName: new("byOwner"), Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
			KeySchema: []types.KeySchemaElement{{AttributeName: new("owner"), KeyType: types.KeyTypeHash}},
		}}
	}
}

func expectUnits(t *testing.T, what string, got, want usagereport.Usage) {
	t.Helper()
	if got.ReadUnits != want.ReadUnits || got.WriteUnits != want.WriteUnits || want.WriteUnits == 0 {
		t.Errorf("%s: reported %+v, but clients saw %+v", what, got, want)
	}
}

func TestUsageIsWhatClientsSawThroughRestarts(t *testing.T) {
	t.Parallel()
	o := processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true, Partitions: 1, Configure: recordingUsage(t)}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		shop := d.At("eu").CreateAccount("shop")
		var own, deleted, again usagereport.Usage
		d.At("eu").CreateTable("orders")
		d.At("eu").As(shop).CreateTable("orders", ofTeam("old"))
		consume(t, d.At("eu-2").As(shop), "orders", &deleted)
		must.Get(d.At("eu").As(shop).Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: new("orders")}))
		d.Await("the deletion", func() bool { return d.At("eu").As(shop).Record("orders") == nil })
		d.At("eu").As(shop).CreateTable("orders", ofTeam("new"))
		for _, name := range d.NodesOf("eu") {
			for _, at := range d.NodesOf("eu") {
				consume(t, d.At(at), "orders", &own)
				consume(t, d.At(at).As(shop), "orders", &again)
			}
			must.Succeed(t, d.At(name).Drain(t.Context()))
			d.Stop(name)
			d.Start(name)
			time.Sleep(5 * time.Second)
		}
		time.Sleep(time.Minute)

		tags, accounts := usageBy(t, d.At("eu"), "tag:team"), usageBy(t, d.At("eu-2"), "account")
		if len(tags.Rows) != 3 || *tags.Rows[0].TagValue != "new" || tags.Rows[0].Account != shop.Account || tags.Rows[2].TagValue != nil || len(accounts.Rows) != 2 || accounts.Rows[1].AccountName != "shop" {
			t.Fatalf("%+v\n%+v", tags, accounts)
		}
		for i, want := range []usagereport.Usage{again, deleted, own} {
			expectUnits(t, fmt.Sprint("tag ", i), tags.Rows[i].Usage, want)
		}
		expectUnits(t, "the management account", accounts.Rows[0].Usage, own)
		tables := usageBy(t, d.At("eu-3"), "table").Rows
		if len(tables) != 3 || tables[1].Deleted == tables[2].Deleted {
			t.Fatalf("%+v", tables)
		}
		for _, row := range tables[1:] {
			expectUnits(t, row.Account+" "+row.Table, row.Usage, map[bool]usagereport.Usage{true: deleted, false: again}[row.Deleted])
		}
		if len(tags.Gaps) != 1 || !strings.Contains(tags.Gaps[0].Reason, "recording began") {
			t.Errorf("after clean restarts: %v", tags.Gaps)
		}
		if status, text := d.At("eu").Operate(shop, "GET /usage"); status == http.StatusOK && strings.Contains(text, processtest.Operator.Account) {
			t.Errorf("a member sees another account: %s", text)
		}
		read := func() string {
			consume(t, d.At("eu").As(shop), "orders", &again)
			_, text := d.At("eu").Operate(shop, "GET /usage")
			return text
		}
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(70 * time.Second))) // between two rounds
		first, second := read(), read()
		if time.Sleep(5 * time.Second); first != second || read() == first {
			t.Errorf("a member's report must store the totals once in five seconds:\n%s\n%s", first, second)
		}

		consume(t, d.At("eu-3"), "orders", new(usagereport.Usage))
		d.Stop("eu-3")
		d.Start("eu-3")
		time.Sleep(time.Minute)
		crashed := usageBy(t, d.At("eu"), "account")
		expectUnits(t, "what was stored before the crash", crashed.Rows[0].Usage, own)
		if len(crashed.Gaps) != 1 || !strings.Contains(crashed.Gaps[0].Reason, "did not store") {
			t.Errorf("after a crash: %v", crashed.Gaps)
		}
	})
}

func TestUsageOfStorageBackupsAndReplication(t *testing.T) {
	t.Parallel()
	recording, accounts := true, processtest.WithAccounts(t)
	configure := func(c *process.Config) { accounts(c); c.MetricHistory = recording }
	o := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Durable: true, Partitions: 1, Configure: configure}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		began, eu := time.Now(), d.At("eu")
		eu.CreateTable("orders")
		eu.AddReplicas("orders", "us")
		var seen usagereport.Usage
		consume(t, eu, "orders", &seen)
		time.Sleep(time.Minute)
		size := *must.Get(eu.Client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: new("orders")})).Table.TableSizeBytes
		backup := must.Get(eu.Client.CreateBackup(t.Context(), &dynamodb.CreateBackupInput{TableName: new("orders"), BackupName: new("first")})).BackupDetails
		consume(t, eu, "orders", &seen)
		replicated := seen.WriteUnits
		seen.WriteUnits += *must.Get(eu.Client.TransactWriteItems(t.Context(), &dynamodb.TransactWriteItemsInput{
			ReturnConsumedCapacity: types.ReturnConsumedCapacityTotal,
			TransactItems: []types.TransactWriteItem{{ConditionCheck: &types.ConditionCheck{ // it replicates nothing
				TableName: new("orders"), Key: processtest.Item{"pk": processtest.S(eu.Name)}, ConditionExpression: new("attribute_exists(pk)"),
			}}},
		})).ConsumedCapacity[0].CapacityUnits
		restart := func(record bool) {
			must.Succeed(t, d.At("eu").Drain(t.Context())) // a region's only node
			d.Stop("eu-1")
			recording = record
			d.Start("eu-1")
		}
		restart(true)
		sampled := began.Add(15 * time.Minute)
		time.Sleep(time.Until(sampled) + time.Second)

		near := func(what string, got int64, want float64) {
			if want < 1000 || math.Abs(float64(got)-want) > want/100 {
				t.Errorf("%s: got %d, want %.0f", what, got, want)
			}
		}
		here, there := usageBy(t, d.At("eu"), "table"), usageBy(t, d.At("us"), "table").Total
		expectUnits(t, "eu", here.Total, seen)
		near("stored bytes", here.Total.StoredBytes, float64(size))
		near("backup bytes", here.Total.BackupBytes, float64(size)*sampled.Sub(*backup.BackupCreationDateTime).Minutes()/15)
		near("replicated bytes", here.Total.ReplicatedBytes, 4*float64(size))
		// Replication may skip a version that was replaced at once.
		if units := there.ReplicatedWriteUnits; units < replicated/2 || units > replicated || there.WriteUnits != 0 || there.ReplicatedBytes != 0 {
			t.Errorf("us: %+v, after %+v in eu", there, seen)
		}
		if len(here.Gaps) != 1 || !strings.Contains(here.Gaps[0].Reason, "recording began") {
			t.Errorf("after a clean restart: %v", here.Gaps)
		}
		restart(false)
		restart(true)
		if gaps := usageBy(t, d.At("eu"), "table").Gaps; len(gaps) != 1 || !strings.Contains(gaps[0].Reason, "did not store") {
			t.Errorf("after a process that did not record: %v", gaps)
		}
	})
}

func TestUsageWithAFullDiskAndAWrongClock(t *testing.T) {
	t.Parallel()
	var free, ahead atomic.Int64
	free.Store(50 << 30)
	recording := recordingUsage(t)
	o := processtest.Options{Durable: true, Partitions: 1, Configure: func(c *process.Config) {
		recording(c)
		c.Node.FreeSpace = func(string) (engine.Space, error) {
			return engine.Space{Free: uint64(free.Load()), Total: 100 << 30}, nil
		}
		c.Node.Faults.TrustClock, c.Node.Now = true, func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		tight := func() bool { return eu.Node().Host().TightNode("eu-1") }
		eu.CreateTable("orders")
		var seen usagereport.Usage
		consume(t, eu, "orders", &seen)
		expectUnits(t, "with free space", usageBy(t, eu, "table").Total, seen)
		free.Store(8 << 20)
		d.Await("a full disk", tight)
		eu.Scan("orders")
		expectUnits(t, "with a full disk", usageBy(t, eu, "table").Total, seen)
		free.Store(50 << 30)
		d.Await("free space", func() bool { return !tight() })
		if r := usageBy(t, eu, "table"); r.Total.ReadUnits <= seen.ReadUnits || !strings.Contains(r.Gaps[0].Reason, "recording began") {
			t.Errorf("the scan was not kept: %+v", r)
		}

		ahead.Store(int64(time.Hour))
		time.Sleep(time.Minute)
		ahead.Store(0)
		if gaps := usageBy(t, eu, "table").Gaps; !strings.Contains(gaps[0].Reason, "clock jumped") {
			t.Errorf("after a jump of the clock: %v", gaps)
		}
	})
}

func TestUsageOfAStrongTable(t *testing.T) {
	t.Parallel()
	o := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1, Configure: recordingUsage(t)}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable("orders")
		d.At("eu").MakeStrong("orders", "us", "ap")
		var seen usagereport.Usage
		consume(t, d.At("us"), "orders", &seen)
		rows := usageBy(t, d.At("us"), "table").Rows
		if len(rows) != 1 || rows[0].Table != "orders" || rows[0].Deleted || rows[0].ReplicatedBytes/5000 != 4 {
			t.Fatalf("two items of 5 KB went to two regions: %+v", rows)
		}
		expectUnits(t, "us", rows[0].Usage, seen)
	})
}
