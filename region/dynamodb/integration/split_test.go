package integration

import (
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/split"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage/item"
)

// quick shortens the minute for which load must last.
var quick = split.Config{Interval: time.Second, Sustain: 2 * time.Second, MinWrites: 10}

func items(count, size int) (all []processtest.Item) {
	for i := range count {
		all = append(all, processtest.Item{"pk": processtest.S(fmt.Sprintf("%04d", i)), "v": processtest.S(strings.Repeat("x", size))})
	}
	return all
}

func expectReason(t *testing.T, table *catalog.Table, want catalog.SplitReason) {
	t.Helper()
	for _, p := range table.Retired {
		if p.Split.Reason != want {
			t.Errorf("%v was split by %s, want %s", p.Group, p.Split.Reason, want)
		}
	}
}

// spread reports whether each of six nodes has about a sixth of the peers and leaders of 16 partitions.
func spread(s regionstatus.Status) bool {
	peers, leaders := map[cluster.NodeID]int{}, map[cluster.NodeID]int{}
	for _, p := range s.Tables[0].Partitions {
		leaders[p.Leader]++
		for _, id := range p.Peers {
			peers[id]++
		}
	}
	return !slices.ContainsFunc(s.Nodes, func(n status.Node) bool {
		return peers[n.ID] < 7 || peers[n.ID] > 9 || leaders[n.ID] < 1 || leaders[n.ID] > 4
	})
}

func TestTableSplitsBySizeAndSpreadsOverNewNodes(t *testing.T) {
	configure := func(c *process.Config) { c.Node.AutoSplit.PartitionBytes = 9000 }
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 6}, Partitions: 1, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		n, added := d.At("eu"), []cluster.NodeID{"eu-4", "eu-5", "eu-6"}
		for _, id := range added {
			if err := n.Clusters().Decommission(t.Context(), id, catalog.Drained, false); err != nil {
				t.Fatal(err)
			}
		}
		n.CreateTable("orders")
		n.Put("orders", items(512, 193)...) // 16 times 6,400 bytes
		d.Await("16 partitions", func() bool { return len(n.Record("orders").Partitions) >= 16 })
		for _, id := range added {
			if err := n.Clusters().Recommission(t.Context(), id); err != nil {
				t.Fatal(err)
			}
		}
		start := time.Now()
		d.Await("peers and leaders to spread", func() bool { return spread(n.Status(t.Context())) })
		t.Log("spread after", time.Since(start))
		expectReason(t, n.Record("orders"), catalog.SplitSize)
		if partitions, stored := len(n.Record("orders").Partitions), len(d.At("eu-6").Scan("orders")); partitions != 16 || stored != 512 {
			t.Errorf("%d partitions with %d items, want 16 with 512", partitions, stored)
		}
	})
}

func TestLoadSplitsAPartitionOnceANodeIsFree(t *testing.T) {
	var free sync.Map
	configure := func(c *process.Config) {
		id := c.Node.ID
		c.Node.AutoSplit = quick
		c.Node.CPU = func() float64 {
			if _, ok := free.Load(id); ok {
				return 0.1
			}
			return 0.9
		}
	}
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 4}, Partitions: 1, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("orders")
		// Only keys in the lowest quarter of the range are written, so the key that halves the load is there.
		busy := slices.DeleteFunc(items(100, 1), func(it processtest.Item) bool { return encodedKey(t, n.Record("orders"), it)[0] >= 0x40 })
		write := func() bool {
			n.Put("orders", busy...)
			time.Sleep(200 * time.Millisecond)
			return len(n.Record("orders").Retired) > 0
		}
		for range 40 {
			if write() {
				t.Fatal("the partition split although no CPU is free")
			}
		}
		for _, name := range d.NodesOf("eu") {
			if _, holds := n.Record("orders").Partitions[0].PeerOn(cluster.NodeID(name)); !holds {
				free.Store(cluster.NodeID(name), true)
			}
		}
		for start := time.Now(); !write(); {
			if time.Since(start) > time.Minute {
				t.Fatal("the partition did not split")
			}
		}
		expectReason(t, n.Record("orders"), catalog.SplitLoad)
		if key := n.Record("orders").Retired[0].Split.Key; key[0] >= 0x40 {
			t.Errorf("split at %x, outside the busy keys", key)
		}
	})
}

// throttledWriter offers 1,500 write units a second to one item collection.
type throttledWriter struct {
	t *testing.T
	n *processtest.Node
}

// second writes for a second, and returns how many writes were throttled.
func (w throttledWriter) second(sortKey func() string) (throttled int) {
	value := processtest.S(strings.Repeat("x", 29<<10))
	for range 50 {
		it := processtest.Item{"pk": processtest.S("a"), "sk": processtest.S(sortKey()), "v": value}
		_, err := w.n.Client.PutItem(w.t.Context(), &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: it})
		switch {
		case err == nil:
		case strings.Contains(err.Error(), "ThrottlingException"):
			throttled++
		default:
			w.t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return throttled
}

func (w throttledWriter) until(what string, sortKey func() string, done func(throttled int) bool) {
	for range 60 {
		if done(w.second(sortKey)) {
			return
		}
	}
	w.t.Fatalf("timed out waiting for %s", what)
}

func TestThrottlingSplitsAPartitionAndIsolatesAHotKey(t *testing.T) {
	configure := func(c *process.Config) { c.Node.AutoSplit, c.Node.Throttling = quick, catalog.ThrottlingEnforce }
	processtest.Run(t, processtest.Options{Partitions: 1, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		n, random := d.At("eu"), rand.New(rand.NewPCG(1, 2))
		n.CreateTable("orders", func(in *dynamodb.CreateTableInput) {
			in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: aws.String("sk"), AttributeType: "S"})
			in.KeySchema = append(in.KeySchema, types.KeySchemaElement{AttributeName: aws.String("sk"), KeyType: "RANGE"})
		})
		w, anyKey := throttledWriter{t, n}, func() string { return fmt.Sprint(random.IntN(50)) }
		w.until("throttling", anyKey, func(throttled int) bool { return throttled > 0 })
		calm := 0
		w.until("the throttling to end", anyKey, func(throttled int) bool {
			if calm++; throttled > 0 {
				calm = 0
			}
			return calm == 4
		})
		expectReason(t, n.Record("orders"), catalog.SplitThrottling)

		hotKey := func() string { return "hot" }
		w.until("the hot key's isolation", hotKey, func(int) bool {
			hot := n.Status(t.Context()).HotKeys
			return len(hot) == 1 && hot[0].Isolated && hot[0].Table == "orders"
		})
		partitions := len(n.Record("orders").Partitions)
		for range 3 {
			if w.second(hotKey) == 0 {
				t.Error("the hot key is no longer limited")
			}
		}
		if got := len(n.Record("orders").Partitions); got != partitions {
			t.Errorf("the table went from %d to %d partitions after the isolation", partitions, got)
		}
		if metrics := scrape(t, d); !regexp.MustCompile(`(?m)^roundtable_partitions_hot_keys\S* 1$`).MatchString(metrics) {
			t.Error("the metrics do not count the hot key")
		}
	})
}

func encodedKey(t *testing.T, table *catalog.Table, it processtest.Item) []byte {
	key, err := table.PartitionPrefix(item.String(it["pk"].(*types.AttributeValueMemberS).Value))
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func scrape(t *testing.T, d *processtest.Deployment) string {
	resp, err := d.HTTP.Get(d.At("eu").OperationsURL + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestStrongTableSplitsBySize(t *testing.T) {
	configure := func(c *process.Config) {
		c.Node.AutoSplit = split.Config{PartitionBytes: 9000, Interval: time.Second}
	}
	o := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1, Configure: configure}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("orders")
		n.MakeStrong("orders", "us", "ap")
		n.Put("orders", items(64, 193)...)
		d.Await("the split", func() bool { return len(n.Stored("orders").Partitions) == 2 })
		expectReason(t, n.Stored("orders"), catalog.SplitSize)
		if stored := len(d.At("us").Scan("orders")); stored != 64 {
			t.Errorf("%d items, want 64", stored)
		}
	})
}
