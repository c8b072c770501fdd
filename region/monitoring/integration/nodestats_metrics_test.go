package integration

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/monitoring/events"
	"github.com/roundtabledb/roundtable/region/monitoring/nodestats"
	"github.com/roundtabledb/roundtable/region/process"
)

var regionOfThree = map[string]int{"eu": 3}

func get(t *testing.T, d *processtest.Deployment, node, path string) []byte {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, d.At(node).OperationsURL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Host = "localhost" // a local caller is an operator
	response, err := d.HTTP.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: %s, %s, %v", path, response.Status, body, err)
	}
	return body
}

func getJSON[T any](t *testing.T, d *processtest.Deployment, node, path string) (v T) {
	t.Helper()
	if err := json.Unmarshal(get(t, d, node, path), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// sum adds up a series over nodes.
func sum(t *testing.T, d *processtest.Deployment, series string, nodes ...string) (total float64) {
	t.Helper()
	for _, node := range nodes {
		_, rest, _ := strings.Cut(string(get(t, d, node, "/metrics")), "\n"+series+" ")
		text, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.ParseFloat(text, 64)
		if err != nil {
			t.Fatalf("node %s has no series %s", node, series)
		}
		total += value
	}
	return total
}

func elections(cause string) string { return `roundtable_raft_elections_total{cause="` + cause + `"}` }

// samples returns those of all nodes.
func samples(t *testing.T, d *processtest.Deployment, node string) (all []nodestats.Sample) {
	t.Helper()
	for _, series := range getJSON[nodestats.Response](t, d, node, "/nodes/metrics").Nodes {
		all = append(all, series.Samples...)
	}
	return all
}

func itemWithValue(key int, value string) processtest.Item {
	return processtest.Item{"pk": processtest.S(strconv.Itoa(key)), "value": processtest.S(value)}
}

func leads(n *processtest.Node) (groups int) {
	for _, g := range n.Node().Host().Groups() {
		if g.IsLeader() {
			groups++
		}
	}
	return groups
}

func TestSlowDiskShowsInLatencies(t *testing.T) {
	var delay atomic.Int64
	o := processtest.Options{Configure: func(c *process.Config) {
		disk := memfs.New()
		disk.Intercept(func(op memfs.Op) error {
			if op.Kind == memfs.Sync {
				time.Sleep(time.Duration(delay.Load()))
			}
			return nil
		})
		c.Node.LogFS = disk
	}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu-1")
		if len(samples(t, d, n.Name)) == 0 {
			t.Error("there is no sample soon after the start")
		}
		n.CreateTable("orders")
		n.Put("orders", itemWithValue(0, "fast"))
		slowerThan32ms := func() (syncs, proposals float64) {
			const wal, raft = "roundtable_wal_fsync_duration_seconds", "roundtable_raft_proposal_duration_seconds"
			return sum(t, d, wal+"_count", n.Name) - sum(t, d, wal+`_bucket{le="0.032"}`, n.Name),
				sum(t, d, raft+`_count{scope="regional"}`, n.Name) - sum(t, d, raft+`_bucket{scope="regional",le="0.032"}`, n.Name)
		}
		if syncs, proposals := slowerThan32ms(); syncs != 0 || proposals != 0 {
			t.Errorf("a fast disk has %v slow fsyncs and %v slow proposals", syncs, proposals)
		}

		delay.Store(int64(50 * time.Millisecond))
		for i := range 10 {
			n.Put("orders", itemWithValue(i, "slow"))
		}
		if syncs, proposals := slowerThan32ms(); syncs < 10 || proposals < 10 {
			t.Errorf("10 writes to a slow disk made %v slow fsyncs and %v slow proposals", syncs, proposals)
		}
		time.Sleep(35 * time.Second)
		all := samples(t, d, n.Name)
		if !slices.ContainsFunc(all, func(s nodestats.Sample) bool {
			return s.FsyncP99Seconds > 0.032 && s.ProposalP99Seconds > 0.032 && s.RequestsPerSecond > 0
		}) {
			t.Errorf("no sample shows the slow writes: %+v", all)
		}
		if body := string(get(t, d, n.Name, "/nodes/metrics")); strings.Count(body, "proposalP99Seconds") >= len(all) {
			t.Errorf("intervals without writes have a proposal latency: %s", body)
		}
	})
}

func TestBlockedFlushShowsAsWriteStall(t *testing.T) {
	var blocked atomic.Bool
	o := processtest.Options{Configure: func(c *process.Config) {
		c.Node.MemoryBudget = 32 << 20
		c.Node.Background = func() func() {
			for blocked.Load() {
				time.Sleep(100 * time.Millisecond)
			}
			return func() {}
		}
	}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		const series = "roundtable_storage_write_stall_seconds_total"
		n := d.At("eu-1")
		n.CreateTable("orders")
		if got := sum(t, d, series, n.Name); got != 0 {
			t.Errorf("%v s of stalls before any write", got)
		}
		blocked.Store(true)
		defer blocked.Store(false)
		var writer sync.WaitGroup
		writer.Go(func() {
			for i := range 30 { // more than the engine's two deltas hold
				n.Put("orders", itemWithValue(i, strings.Repeat("x", 350<<10)))
			}
		})
		time.Sleep(2 * time.Second)
		d.Await("a stall in progress", func() bool { return sum(t, d, series, n.Name) >= 1 })
		blocked.Store(false)
		writer.Wait()
		stalled := sum(t, d, series, n.Name)
		time.Sleep(15 * time.Second)
		sampled := 0.0
		for _, s := range samples(t, d, n.Name) {
			sampled += s.WriteStallSeconds
		}
		if got := sum(t, d, series, n.Name); got != stalled || sampled < 1 {
			t.Errorf("stalls went from %v to %v s without writes, and the samples have %v s", stalled, got, sampled)
		}
	})
}

func TestElectionsAreCountedByCause(t *testing.T) {
	o := processtest.Options{Regions: regionOfThree, Partitions: 6, Configure: func(c *process.Config) { c.Node.Group.HibernateAfter = 10 * time.Second }}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		all := d.NodesOf("eu")
		d.At("eu-1").CreateTable("orders")
		d.At("eu-1").Split("orders")
		hibernation := func() (groups, wakeups int) { // cheaper to poll than /metrics
			for _, name := range all {
				h := d.At(name).Node().Host().Hibernation()
				groups, wakeups = groups+int(h.Groups), wakeups+int(h.Wakeups)
			}
			return groups, wakeups
		}
		time.Sleep(3 * time.Minute) // for the leader balancer, which wakes groups
		d.Await("hibernation", func() bool { groups, _ := hibernation(); return groups >= 7 })
		_, wakeups := hibernation()
		time.Sleep(15 * time.Second)
		samples(t, d, "eu-1")
		if _, got := hibernation(); got != wakeups {
			t.Errorf("sampling woke %v groups", got-wakeups)
		}
		for i := range 30 {
			d.At("eu-1").Put("orders", itemWithValue(i, "wake"))
		}
		// The catalog, six partitions and two children.
		if starts, failures := sum(t, d, elections("start"), all...), sum(t, d, elections("failure"), all...); starts < 9 || failures != 0 {
			t.Errorf("new and woken partitions had %v starts and %v failures", starts, failures)
		}

		transfers, led := sum(t, d, elections("transfer"), all...), leads(d.At("eu-1"))
		if err := d.At("eu-1").Node().Host().TransferAll(t.Context()); err != nil || led == 0 {
			t.Fatalf("transfer of %d leaderships: %v", led, err)
		}
		d.Await("the transfers", func() bool { return sum(t, d, elections("transfer"), all...) >= transfers+float64(led) })
		if got := sum(t, d, elections("failure"), all...); got != 0 {
			t.Errorf("transfers counted as %v failures", got)
		}

		victim := slices.MaxFunc(all, func(a, b string) int { return leads(d.At(a)) - leads(d.At(b)) })
		others := slices.DeleteFunc(all, func(name string) bool { return name == victim })
		led = leads(d.At(victim))
		before := leads(d.At(others[0])) + leads(d.At(others[1]))
		d.Stop(victim)
		d.Await("new leaders", func() bool { return leads(d.At(others[0]))+leads(d.At(others[1])) >= before+led })
		d.Await("the failovers", func() bool { return sum(t, d, elections("failure"), others...) >= float64(led) })
		awaitEvent(t, d, others[0], cluster.ElectionEvent, "orders", "after losing contact with "+victim)
		d.Await("a sample with an election", func() bool {
			return slices.ContainsFunc(samples(t, d, others[0]), func(s nodestats.Sample) bool { return s.Elections > 0 })
		})
	})
}

func TestStrongTablesAreMeasuredApart(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}, func(t *testing.T, d *processtest.Deployment) {
		const series = `roundtable_raft_proposal_duration_seconds_count{scope="multi_region"}`
		all := []string{"eu-1", "us-1", "ap-1"}
		d.At("eu-1").CreateTable("orders")
		d.At("eu-1").MakeStrong("orders", "us", "ap")
		before := sum(t, d, series, all...)
		d.At("eu-1").Put("orders", itemWithValue(0, "strong"))
		if after := sum(t, d, series, all...); after <= before {
			t.Errorf("a write took the count from %v to %v", before, after)
		}
		var seen []events.Event
		for _, name := range all {
			seen = append(seen, getJSON[events.Response](t, d, name, "/events").Events...)
		}
		if !slices.ContainsFunc(seen, func(e events.Event) bool {
			return e.Table == "orders" && strings.HasPrefix(e.Message, "Strong tables: ")
		}) {
			t.Errorf("no election names the strong table: %+v", seen)
		}
	})
}

func TestSilentAndFailingNodesAreListed(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: regionOfThree}, func(t *testing.T, d *processtest.Deployment) {
		if got := getJSON[nodestats.Response](t, d, "eu-1", "/nodes/metrics"); len(got.Nodes) != 3 || got.Unreachable == nil || len(got.Unreachable) > 0 {
			t.Errorf("a healthy region: %+v", got)
		}
		for _, m := range []transport.Method{transport.EventLog, transport.NodeSamples} {
			d.At("eu-2").Node().Transport().Handle(m, nil) // answers with an error
		}
		d.Net.Cut("eu-1", "eu-3")
		want, start := []cluster.NodeID{"eu-2", "eu-3"}, time.Now()
		if got := getJSON[nodestats.Response](t, d, "eu-1", "/nodes/metrics"); len(got.Nodes) != 1 || !slices.Equal(got.Unreachable, want) {
			t.Errorf("metrics: %+v", got)
		}
		if got := getJSON[events.Response](t, d, "eu-1", "/events"); !slices.Equal(got.Unreachable, want) {
			t.Errorf("events: %v are unreachable", got.Unreachable)
		}
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("two requests took %v", took)
		}
	})
}
