package receiver

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var noon = time.UnixMilli(1_800_000_000_000)

func at(ms int64, region string) hlc.Version {
	return hlc.Version{Time: hlc.FromMillis(ms), Region: region}
}

// applier is a real state machine that commits at once, or fails.
type applier struct {
	machine *machine.Partition
	fail    bool
}

func (a *applier) ExecuteAll(_ context.Context, cmds []router.TableCommand) []router.Outcome {
	outcomes := make([]router.Outcome, len(cmds))
	for i, c := range cmds {
		if a.fail {
			outcomes[i].Err = storage.Errorf(storage.Unavailable, "no leader")
			continue
		}
		outcomes[i].Result, outcomes[i].Err = machinetest.Apply(a.machine, command.Batch{Time: 1}, c.Command)
	}
	return outcomes
}

func (a *applier) Stored(_ context.Context, _ *catalog.Table, key []byte, _ bool) (layout.Record, error) {
	if a.fail {
		return layout.Record{}, storage.Errorf(storage.Unavailable, "no leader")
	}
	return a.machine.Get(key)
}

// T is what a test and a property have in common.
type T interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
}

type fixture struct {
	applier  *applier
	table    *catalog.Table
	receiver *Receiver
}

func newFixture(t T, e *engine.Engine, group uint64) *fixture {
	t.Helper()
	m, err := machinetest.Create(e, layout.Meta{Group: group, Table: "t"}, "birch")
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{applier: &applier{machine: m}, table: &catalog.Table{
		Table: schema.Table{
			Name: "orders", ID: "t",
			Partition: schema.KeyAttribute{Name: "id", Kind: item.S},
			Sort:      &schema.KeyAttribute{Name: "line", Kind: item.N},
		},
		Status: catalog.Active,
		Global: &catalog.Global{ID: "g", Members: map[string]catalog.Member{
			"amber": {Version: at(1, "amber"), Present: true}, "birch": {Version: at(2, "amber"), Present: true},
		}},
	}}
	f.receiver = New(Options{
		Region: "birch",
		Table: func(id string) (*catalog.Table, bool) {
			return f.table, f.table != nil && id == f.table.Global.ID
		},
		Applier: f.applier,
		Now:     func() time.Time { return noon },
	})
	return f
}

func key(id int) item.Item {
	return item.NewItem(
		item.Attribute{Name: "id", Value: item.String(fmt.Sprint("k", id))},
		item.Attribute{Name: "line", Value: item.Num(item.NumberFromInt(int64(id)))},
	)
}

func shipment(states ...link.State) *link.Shipment {
	s := &link.Shipment{Table: "g", Source: 1, SourceJoined: at(1, "amber"), TargetJoined: at(2, "amber")}
	for _, st := range states {
		s.Add(st)
	}
	return s
}

func live(id int, v hlc.Version) link.State {
	return link.State{Version: v, Item: item.Encode(key(id).With("v", item.String(v.String())))}
}

func dead(id int, v hlc.Version) link.State {
	return link.State{Version: v, Tombstone: true, Item: item.Encode(key(id))}
}

func (f *fixture) receive(s *link.Shipment) link.Verdict {
	return f.receiver.Receive(context.Background(), "amber", s)
}

func (f *fixture) stored(t T, id int) layout.Record {
	t.Helper()
	encoded, err := f.table.EncodeKey(key(id))
	if err != nil {
		t.Fatal(err)
	}
	st, err := f.applier.machine.Get(encoded)
	if err != nil {
		t.Fatal(err)
	}
	return st
}

// TestAnyOrderGivesTheNewest delivers states in any order, any number of
// times, in shipments cut anywhere.
func TestAnyOrderGivesTheNewest(t *testing.T) {
	e := machinetest.Engine(t)
	group := uint64(1)
	rapid.Check(t, func(t *rapid.T) {
		group++
		f := newFixture(t, e, group)
		states := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) link.State {
			id := rapid.IntRange(0, 4).Draw(t, "key")
			v := at(rapid.Int64Range(1, 6).Draw(t, "ms"), rapid.SampledFrom([]string{"amber", "cedar"}).Draw(t, "origin"))
			// A version has one state, everywhere.
			if (v.Time.Millis()+int64(id))%3 == 0 {
				return dead(id, v)
			}
			return live(id, v)
		}), 1, 30).Draw(t, "states")
		newest := map[string]link.State{}
		for _, st := range states {
			k, err := f.table.Key(mustDecode(t, st.Item))
			if err != nil {
				t.Fatal(err)
			}
			id := string(item.Encode(k))
			if st.Version.Newer(newest[id].Version) {
				newest[id] = st
			}
		}
		delivered := rapid.Permutation(append(states, states...)).Draw(t, "order")
		total := 0
		for len(delivered) > 0 {
			n := rapid.IntRange(1, len(delivered)).Draw(t, "cut")
			v := f.receive(shipment(delivered[:n]...))
			if !v.Done || v.Accepted+v.Behind+v.Identical != n {
				t.Fatalf("%d states: %+v", n, v)
			}
			total += v.Accepted
			delivered = delivered[n:]
		}
		if total < len(newest) {
			t.Fatalf("%d states accepted for %d items", total, len(newest))
		}
		for id, want := range newest {
			encoded, err := f.table.EncodeKey(mustDecode(t, item.Encoded(id)))
			if err != nil {
				t.Fatal(err)
			}
			got, err := f.applier.machine.Get(encoded)
			if err != nil {
				t.Fatal(err)
			}
			if got.Version != want.Version || got.Tombstone != want.Tombstone || !want.Tombstone && string(got.Item) != string(want.Item) {
				t.Fatalf("item %q: %+v, want %+v", id, got, want)
			}
		}
	})
}

func mustDecode(t T, e item.Encoded) item.Item {
	it, err := e.Decode()
	if err != nil {
		t.Fatal(err)
	}
	return it
}

func TestCounters(t *testing.T) {
	f := newFixture(t, machinetest.Engine(t), 1)
	f.receive(shipment(live(1, at(10, "amber")), live(2, at(10, "amber"))))
	f.receive(shipment(live(1, at(10, "amber")), live(2, at(9, "cedar")), dead(3, at(1, "amber"))))
	got := f.receiver.Counters()[Source{Region: "amber", TableID: "g"}]
	if got.Accepted != 3 || got.Behind != 1 || got.Identical != 1 || got.Failed != 0 || got.Parked != 0 {
		t.Errorf("%+v", got)
	}
}

func TestRecall(t *testing.T) {
	ctx := context.Background()
	f := newFixture(t, machinetest.Engine(t), 1)
	f.receive(shipment(live(1, at(10, "amber")), live(2, at(12, "amber")), dead(3, at(10, "amber"))))
	asked := shipment(
		dead(1, at(10, "amber")), dead(2, at(11, "amber")), dead(3, at(10, "amber")), // held, or newer
		dead(1, at(11, "amber")), dead(4, at(1, "amber")), // older here, and never heard of
	)
	if missing, err := f.receiver.Recall(ctx, "amber", asked, 0); missing != 2 || err != nil {
		t.Errorf("%d are missing, %v", missing, err)
	}
	if f.stored(t, 1).Version != at(10, "amber") || f.stored(t, 4).Tombstone {
		t.Error("the question changed something")
	}
	f.applier.fail = true
	if _, err := f.receiver.Recall(ctx, "amber", asked, 0); err == nil {
		t.Error("states are missing because nobody leads")
	}
	f.applier.fail = false
	asked.TargetJoined = at(1, "birch")
	if _, err := f.receiver.Recall(ctx, "amber", asked, 0); err == nil {
		t.Error("what the member before this one held is missing")
	}
	f.table = nil
	if _, err := f.receiver.Recall(ctx, "amber", asked, 0); err == nil {
		t.Error("states are missing because there is no table")
	}
}

// TestLack: a region lacks what is newer than what it has, but no deletion of nothing.
func TestLack(t *testing.T) {
	f := newFixture(t, machinetest.Engine(t), 1)
	f.receive(shipment(live(1, at(10, "amber")), live(2, at(10, "amber")), dead(3, at(10, "amber"))))
	asked := shipment(
		live(1, at(10, "amber")), live(1, at(11, "amber")), dead(2, at(11, "amber")), dead(2, at(9, "amber")),
		live(3, at(9, "amber")), live(3, at(11, "amber")), dead(3, at(11, "amber")), live(4, at(1, "amber")), dead(4, at(1, "amber")),
	)
	lacking, err := f.receiver.Lack(t.Context(), "amber", asked)
	if want := []int{1, 2, 5, 7}; !slices.Equal(lacking, want) || err != nil {
		t.Errorf("%v are lacked, %v, want %v", lacking, err, want)
	}
}

// TestRepairsAreCounted only where they make a difference.
func TestRepairsAreCounted(t *testing.T) {
	f := newFixture(t, machinetest.Engine(t), 1)
	var events []cluster.Event
	f.receiver.options.Events = func(e cluster.Event) { events = append(events, e) }
	f.receive(shipment(live(1, at(10, "amber"))))
	again := shipment(live(1, at(10, "amber")), live(2, at(10, "amber")))
	again.Repair = true
	f.receive(again)
	if got := f.receiver.Counters()[Source{Region: "amber", TableID: "g"}]; got.Repaired != 1 || got.Accepted != 2 {
		t.Errorf("%+v", got)
	}
	f.receive(again) // changes nothing
	if len(events) != 1 || events[0].Kind != cluster.RepairEvent || events[0].Table != f.table.Name {
		t.Errorf("events: %+v, want one repair", events)
	}
}

// TestParksWhatIsAhead takes over the rest of the shipment all the same.
func TestParksWhatIsAhead(t *testing.T) {
	f := newFixture(t, machinetest.Engine(t), 1)
	ms := noon.UnixMilli()
	for _, tt := range []struct {
		ahead int64
		after time.Duration
	}{
		{501, minPark},
		{1500, time.Second},
		{3_600_000, maxPark},
	} {
		v := f.receive(shipment(live(1, at(ms+tt.ahead, "amber")), live(2, at(ms+500, "amber"))))
		if v.Done || v.RetryAfter != tt.after || v.Reason == "" {
			t.Errorf("%d ms ahead: %+v", tt.ahead, v)
		}
	}
	if got := f.receiver.Counters()[Source{Region: "amber", TableID: "g"}]; got.Waiting != 3 || got.Parked != 3 {
		t.Errorf("of three states that wait: %+v", got)
	}
	if f.stored(t, 1).Exists {
		t.Error("a state was taken over before its time")
	}
	if !f.stored(t, 2).Exists {
		t.Error("a state within the skew was held back")
	}
}

func TestUnknownTimeParksNothing(t *testing.T) {
	f := newFixture(t, machinetest.Engine(t), 1)
	f.receiver.options.Now = func() time.Time { return time.Unix(0, 0) }
	if v := f.receive(shipment(live(1, at(noon.UnixMilli(), "amber")))); v.Done || v.RetryAfter != retryMerge {
		t.Errorf("verdict: %+v", v)
	}
	if got := f.receiver.Counters()[Source{Region: "amber", TableID: "g"}]; got != (Counters{}) {
		t.Errorf("the sender's clock is blamed: %+v", got)
	}
}

func TestWhatCannotBeDoneComesAgain(t *testing.T) {
	one := func() *link.Shipment { return shipment(live(1, at(1, "amber"))) }
	for _, tt := range []struct {
		name string
		do   func(*fixture, *link.Shipment)
	}{
		{"no table", func(f *fixture, _ *link.Shipment) { f.table = nil }},
		{"another table", func(_ *fixture, s *link.Shipment) { s.Table = "other" }},
		{"a table that is being deleted", func(f *fixture, _ *link.Shipment) { f.table.Status = catalog.Deleting }},
		{"a source that is no member", func(f *fixture, _ *link.Shipment) { delete(f.table.Global.Members, "amber") }},
		{"a source that left", func(f *fixture, _ *link.Shipment) {
			f.table.Global.Members["amber"] = catalog.Member{Version: at(1, "amber")}
		}},
		{"a source that left and came back", func(f *fixture, _ *link.Shipment) {
			f.table.Global.Members["amber"] = catalog.Member{Version: at(9, "birch"), Present: true}
		}},
		{"a shipment to the member before this one", func(_ *fixture, s *link.Shipment) { s.TargetJoined = at(1, "birch") }},
		{"no leader", func(f *fixture, _ *link.Shipment) { f.applier.fail = true }},
		{"an item without its key", func(_ *fixture, s *link.Shipment) {
			s.Add(link.State{Version: at(1, "amber"), Item: item.Encode(item.NewItem())})
		}},
		{"a wrong count", func(_ *fixture, s *link.Shipment) { s.Count++ }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t, machinetest.Engine(t), 1)
			s := one()
			tt.do(f, s)
			v := f.receive(s)
			if v.Done || v.RetryAfter <= 0 || v.Reason == "" {
				t.Errorf("%+v", v)
			}
			if f.applier.machine.Meta().AppliedIndex > 0 && tt.name != "no leader" {
				t.Error("something was merged")
			}
		})
	}
	f := newFixture(t, machinetest.Engine(t), 1)
	if v := f.receive(one()); !v.Done {
		t.Errorf("what can be done: %+v", v)
	}
}
