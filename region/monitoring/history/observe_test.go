package history

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var (
	tableA, tableB = &catalog.Table{Table: schema.Table{Name: "a"}}, &catalog.Table{Table: schema.Table{Name: "b"}}
	gsi, lsi       = &schema.Index{Name: "gsi"}, &schema.Index{Name: "lsi", Local: true}
)

// wantRows closes the minute. Each line is a metric, its dimensions' values, and count, sum, min and max.
func wantRows(t *testing.T, c *Collector, want string) {
	t.Helper()
	var got []string
	rows := c.closeMinute()
	for _, table := range slices.Sorted(maps.Keys(rows)) {
		err := rows[table].each(table, func(k seriesKey, s *summary) {
			if parsed, ok := keyOf(k.series()); !ok || parsed != k {
				t.Errorf("%v is not among the declared series", k.series())
			}
			name := strings.Fields(fmt.Sprintln(metrics[k.metric].Name, k.table, k.values[0], k.values[1]))
			got = append(got, fmt.Sprint(strings.Join(name, "/"), " ", s.count, s.sum, s.min, s.max))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	var lines []string
	for line := range strings.Lines(strings.TrimSpace(want)) {
		lines = append(lines, strings.TrimSpace(line))
	}
	slices.Sort(got)
	if slices.Sort(lines); !slices.Equal(got, lines) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(lines, "\n"))
	}
}

func TestSamplesOfRequests(t *testing.T) {
	for name, c := range map[string]struct {
		request usage.Request
		want    string
	}{
		"a batch has one sample per table and index, and is not throttled as a whole": {
			usage.Request{Operation: "BatchWriteItem", Latency: 1500 * time.Microsecond, Accesses: []usage.Access{
				{Table: tableA, Write: true, Units: 1, ItemBytes: 10},
				{Table: tableA, Index: gsi, Write: true, Units: 2},
				{Table: tableB, Write: true, Exceeded: usage.KeyRange, Rejected: true},
				{Table: tableA, Write: true, Units: 300, ItemBytes: LargeItemBytes},
			}}, `
			ConsumedWriteCapacityUnits/a 1 301 301 301
			ConsumedWriteCapacityUnits/a/Customer 1 301 301 301
			ConsumedWriteCapacityUnits/a/gsi 1 2 2 2
			ItemSize/a 2 307210 10 307200
			LargeItemCount/a 1 1 1 1
			SuccessfulRequestLatency/a/BatchWriteItem 1 1.5 1.5 1.5
			SuccessfulRequestLatency/b/BatchWriteItem 1 1.5 1.5 1.5
			WriteThrottleEvents/b 1 1 1 1
			WriteKeyRangeThroughputThrottleEvents/b 1 1 1 1`},
		"throttled by an index": {
			usage.Request{Operation: "Query", Outcome: usage.Throttled, Accesses: []usage.Access{
				{Table: tableA, Index: gsi, Exceeded: usage.Provisioned, Rejected: true, Page: usage.Page{Query: true}},
			}}, `
			ThrottledRequests/a/Query 1 1 1 1
			ReadThrottleEvents/a/gsi 1 1 1 1
			ReadProvisionedThroughputThrottleEvents/a/gsi 1 1 1 1`},
		"a statement over its limit in observe mode": {
			usage.Request{Operation: "ExecuteStatement", Verb: "PartiQLSelect", Accesses: []usage.Access{
				{Table: tableA, Units: .5, Exceeded: usage.MaxOnDemand, Page: usage.Page{Query: true, LocalIndex: lsi, Scanned: 9, Returned: 2}},
			}}, `
			ConsumedReadCapacityUnits/a 1 0.5 0.5 0.5
			ObservedReadThrottleEvents/a 1 1 1 1
			ObservedReadThrottleEvents/a/MaxOnDemand 1 1 1 1
			ScannedItemCount/a/lsi/Query 1 9 9 9
			MatchedItemCount/a/lsi/Query 1 2 2 2
			ReturnedItemCount/a/ExecuteStatement 1 2 2 2
			ReturnedItemCount/a/ExecuteStatement/PartiQLSelect 1 2 2 2
			SuccessfulRequestLatency/a/ExecuteStatement 1 0 0 0
			SuccessfulRequestLatency/a/ExecuteStatement/PartiQLSelect 1 0 0 0`},
		"a cancelled transaction": {
			usage.Request{Operation: "TransactWriteItems", Outcome: usage.UserError, Accesses: []usage.Access{
				{Table: tableA, TransactionConflict: true}, {Table: tableA, TransactionConflict: true}, {Table: tableA, ConditionFailed: true},
			}}, `
			UserErrors 1 1 1 1
			TransactionConflict/a 1 2 2 2
			ConditionalCheckFailedRequests/a 1 1 1 1`},
		"an invalid request counts once in the region, and once in each of its tables": {
			usage.Request{Operation: "BatchGetItem", Outcome: usage.UserError, InvalidFor: []*catalog.Table{tableA, tableB}}, `
			UserErrors 1 1 1 1
			InvalidRequests/a 1 1 1 1
			InvalidRequests/b 1 1 1 1`},
		"a system error": {
			usage.Request{Operation: "GetItem", Outcome: usage.SystemError, Accesses: []usage.Access{{Table: tableA}}},
			"SystemErrors/a/GetItem 1 1 1 1"},
	} {
		t.Run(name, func(t *testing.T) {
			collector := NewCollector()
			for range 2 { // nothing carries over into the next minute
				collector.Observe(&c.request)
				wantRows(t, collector, c.want)
			}
		})
	}
}

func TestReplicationCountersBecomeSamples(t *testing.T) {
	c, sampler := NewCollector(), new(replicationSampler)
	now := replication.Metrics{
		Outgoing: []replication.Outgoing{{Table: "a", GlobalID: "id", Region: "us"}},
		Incoming: []replication.Incoming{{Table: "a", GlobalID: "id", Region: "us"}},
	}
	in, latency := &now.Incoming[0], &now.Outgoing[0].Latency
	for _, times := range []uint64{1, 2, 1} { // the last is a replica that was added again
		in.Accepted, in.WriteUnits, in.Conflicts = 2*times, 6*times, times
		latency.Count, latency.Sum, latency.Max = 2*times, time.Duration(times)*50*time.Millisecond, 40*time.Millisecond
		latency.Buckets[4], latency.Buckets[6] = times, times
		sampler.sample(c, now)
		sampler.sample(c, now)
		wantRows(t, c, `
			ConsumedWriteCapacityUnits/a 2 6 3 3
			ConsumedWriteCapacityUnits/a/GlobalTable 2 6 3 3
			ReplicationConflicts/a 1 1 1 1
			ReplicationLatency/a/us 2 50 8 40`)
	}
}

func TestRowFormatIsStable(t *testing.T) {
	c := NewCollector()
	for _, latency := range []time.Duration{time.Millisecond, 1300 * time.Microsecond} {
		c.Observe(&usage.Request{Operation: "Scan", Latency: latency, Accesses: []usage.Access{{Table: tableA, Units: .5}}})
	}
	const want = "\x01" + "\x00\x00\x02\x02\x01\x01\x00" + "\x0f\x03\x04Scan\x00\x02\xfc\x11\xe8\x07\x94\x0a\x03\x38\x01\x00\x01"
	got := c.peek("a")
	if string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
	ignore := func(seriesKey, *summary) {}
	if got[:len(got)-1].each("a", ignore) == nil || row("\x02").each("a", ignore) == nil {
		t.Error("a truncated row or an unknown version was accepted")
	}
}

// The manual quotes this size.
func TestSizeOfABusySeries(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var latency, units block
	for m := range latency {
		for range 6000 {
			v := 3 * math.Exp(random.NormFloat64()/2)
			latency[m].add(v)
			*latency[m].bucket(bucketOf(v))++
			units[m].add(1)
		}
	}
	if l, u := len(latency.encode(requestLatency)), len(units.encode(reads.consumed)); l > 4800 || u > 600 {
		t.Errorf("an hour of latency takes %d bytes, and one of units %d", l, u)
	}
}

var getItem = usage.Request{Operation: "GetItem", Latency: time.Millisecond, Accesses: []usage.Access{{Table: tableA, Units: .5, ItemBytes: 100}}}

func TestObserveDoesNotAllocate(t *testing.T) {
	c := NewCollector()
	put := usage.Request{Operation: "PutItem", Accesses: []usage.Access{
		{Table: tableA, Write: true, Units: 1}, {Table: tableA, Index: gsi, Write: true, Units: 1, Exceeded: usage.Provisioned},
	}}
	allocations := testing.AllocsPerRun(100, func() {
		c.Observe(&getItem)
		c.Observe(&put)
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func BenchmarkObserve(b *testing.B) {
	c := NewCollector()
	for b.Loop() {
		c.Observe(&getItem)
	}
}
