package integration

import (
	"math"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// limiterFixture is one node's limiter and an enforced table with a global and a local index.
type limiterFixture struct {
	t       *testing.T
	limiter *throttle.Limiter
	buffer  throttle.Buffer
	table   *catalog.Table
	// last is the latest access that was not admitted.
	last throttle.Access
}

func runLimiter(t *testing.T, billing string, test func(*limiterFixture)) {
	synctest.Test(t, func(t *testing.T) {
		buckets := quota.New(quota.Options{})
		defer buckets.Close()
		key := func(name string) []schema.KeyAttribute { return []schema.KeyAttribute{{Name: name, Kind: item.S}} }
		table := &catalog.Table{Throttling: catalog.ThrottlingEnforce, Table: schema.Table{
			Name: "t", ID: "id", BillingMode: billing, CreatedMillis: time.Now().UnixMilli(), Partition: key("pk")[0],
		}}
		table.AddIndex(schema.Index{Name: "global", Partition: key("g")})
		table.AddIndex(schema.Index{Name: "local", Local: true, Partition: key("pk"), Sort: key("l")})
		test(&limiterFixture{t: t, limiter: throttle.New(buckets, time.Now), table: table})
	})
}

// put is the write of a small item. Its key in the global index is g.
func (f *limiterFixture) put(pk, g string) throttle.Access {
	it := item.NewItem(item.Attribute{Name: "pk", Value: item.String(pk)}, item.Attribute{Name: "g", Value: item.String(g)})
	key, err := f.table.EncodeKey(it)
	if err != nil {
		f.t.Fatal(err)
	}
	return throttle.Access{Table: f.table, Key: key, MinUnits: 1, Command: &command.Command{Kind: command.Put, Key: key, Item: item.Encode(it)}}
}

func (f *limiterFixture) spread(i int) throttle.Access {
	return f.put(strconv.Itoa(i), strconv.Itoa(i))
}

func (f *limiterFixture) get(pk string) throttle.Access {
	return throttle.Access{Table: f.table, Key: f.put(pk, pk).Key, MinUnits: 1}
}

// offer makes n accesses at one instant, and returns how many exceeded no limit.
func (f *limiterFixture) offer(n int, access func(i int) throttle.Access) (within int) {
	for i := range n {
		f.buffer.Reset()
		one := []throttle.Access{access(i)}
		admitted := f.limiter.Admit(&f.buffer, one)
		if admitted == one[0].Rejected {
			f.t.Fatalf("admitted is %v, and so is Rejected", admitted)
		}
		if admitted {
			f.limiter.Settle(&one[0], 1, []command.IndexWrite{{ID: 1, Units: 1}})
		}
		if len(one[0].Violations) == 0 {
			within++
		} else {
			f.last = one[0]
		}
	}
	return within
}

func (f *limiterFixture) expect(what string, got, want int) {
	f.t.Helper()
	if math.Abs(float64(got-want)) > 1 { // the last access may overdraw a bucket
		f.t.Errorf("%s: %d accesses were within the limits, want %d", what, got, want)
	}
}

func (f *limiterFixture) expectReason(want string) {
	f.t.Helper()
	if got := f.last.Exception("").Throttling; len(got) != 1 || got[0].Reason != want {
		f.t.Errorf("the reasons are %v, want %s", got, want)
	}
}

func TestBurstGrowsWithTheTableUpToFiveMinutes(t *testing.T) {
	runLimiter(t, schema.Provisioned, func(f *limiterFixture) {
		f.table.WriteUnits = 2
		f.expect("a new table", f.offer(100, f.spread), 2)
		time.Sleep(20 * time.Second)
		f.expect("after 20 s", f.offer(100, f.spread), 40)
		time.Sleep(time.Hour)
		f.expect("after an hour", f.offer(900, f.spread), 600)
		f.expectReason("TableWriteProvisionedThroughputExceeded")
		f.table.WriteUnits = 50
		f.offer(1, f.spread)
		time.Sleep(time.Second)
		f.expect("with more capacity", f.offer(100, f.spread), 50)
	})
}

func TestObserveLeavesNoDebt(t *testing.T) {
	runLimiter(t, schema.Provisioned, func(f *limiterFixture) {
		f.table.WriteUnits, f.table.Throttling = 10, catalog.ThrottlingObserve
		for range 3 {
			f.expect("a second", f.offer(100, f.spread), 10)
			time.Sleep(time.Second)
		}
		if v := f.last.Violations; f.last.Rejected || len(v) != 1 || v[0].Limit != usage.Provisioned {
			f.t.Errorf("the last access has %+v", f.last)
		}
	})
}

func TestPartitionLimits(t *testing.T) {
	runLimiter(t, schema.PayPerRequest, func(f *limiterFixture) {
		f.expect("writes of one key", f.offer(1500, func(i int) throttle.Access { return f.put("hot", strconv.Itoa(i)) }), 1000)
		f.expectReason("TableWriteKeyRangeThroughputExceeded")
		f.expect("reads of one key", f.offer(3500, func(int) throttle.Access { return f.get("hot") }), 3000)
		f.expectReason("TableReadKeyRangeThroughputExceeded")
		local := f.table.Index("local")
		definition := index.Of(local)
		query := throttle.Access{Table: f.table, Index: local, Query: true, MinUnits: 1, Key: definition.Prefix([]item.Value{item.String("hot")})}
		f.expect("queries of that key in a local index", f.offer(10, func(int) throttle.Access { return query }), 0)
		f.expectReason("TableReadKeyRangeThroughputExceeded")

		time.Sleep(time.Second)
		f.expect("writes of one index key", f.offer(1500, func(i int) throttle.Access { return f.put(strconv.Itoa(i), "hot") }), 1000)
		f.expectReason("IndexWriteKeyRangeThroughputExceeded")
		time.Sleep(time.Second)
		f.expect("even writes", f.offer(3500, f.spread), 3500)
		time.Sleep(time.Second)
		f.table.WarmWriteUnits = 12_000
		f.expect("even writes with warm throughput", f.offer(10_000, f.spread), 10_000)

		f.table.Throttling = catalog.ThrottlingObserve
		f.expect("observed writes of one key", f.offer(1500, func(int) throttle.Access { return f.put("hot", "hot") }), 1500)
	})
}

func TestWarmThroughputOfAnIndexAddsKeyRanges(t *testing.T) {
	runLimiter(t, schema.PayPerRequest, func(f *limiterFixture) {
		global := f.table.Index("global")
		definition := index.Of(global)
		query := func(i int) throttle.Access {
			return throttle.Access{Table: f.table, Index: global, Query: true, MinUnits: 1, Key: definition.Prefix([]item.Value{item.String(strconv.Itoa(i))})}
		}
		f.expect("even queries", f.offer(14_000, query), 12_000)
		time.Sleep(2 * time.Second)
		global.WarmReadUnits = 300_000
		f.expect("even queries with warm throughput", f.offer(14_000, query), 14_000)
	})
}

func TestEvenTrafficReachesTheProvisionedCapacity(t *testing.T) {
	runLimiter(t, schema.Provisioned, func(f *limiterFixture) {
		f.table.ReadUnits, f.table.WriteUnits = 1, 5000
		f.table.Indexes[0].ReadUnits, f.table.Indexes[0].WriteUnits = 1, 5000
		f.expect("even writes", f.offer(5500, f.spread), 5000)
	})
}

func TestAdmissionDoesNotAllocate(t *testing.T) {
	runLimiter(t, schema.Provisioned, func(f *limiterFixture) {
		f.table.ReadUnits = 1000
		get := f.get("a")
		for _, mode := range []catalog.ThrottlingMode{catalog.ThrottlingOff, catalog.ThrottlingObserve, catalog.ThrottlingEnforce} {
			f.table.Throttling = mode
			if allocs := testing.AllocsPerRun(100, func() { f.offer(1, func(int) throttle.Access { return get }) }); allocs > 0 {
				f.t.Errorf("%s: %v allocations", mode, allocs)
			}
		}
	})
}
