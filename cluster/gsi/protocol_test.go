package gsi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var (
	sourcePartition = &catalog.Partition{Group: 2}
	hiddenTable     = &catalog.Table{Partitions: []*catalog.Partition{{Group: 3, Hi: []byte{0x80}}, {Group: 4, Lo: []byte{0x80}}}}
	byGroup         = &index.Definition{Partition: []schema.KeyAttribute{{Name: "g", Kind: item.S}}, Projected: []string{"g", "v"}}
)

// world is one partition of a table and two of its index, without Raft. Its network loses
// commands and replies, and delivers commands again later.
type world struct {
	t          *testing.T
	random     *rand.Rand
	engine     *engine.Engine
	partitions map[cluster.GroupID]*machine.Partition
	sink       *sink
	millis     int64
	lossy      bool
	delayed    []func()
	// items is the model: the index key and the projected value of each item.
	items map[string][2]string
}

func newWorld(t *testing.T, e *engine.Engine, seed uint64) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), engine: e, partitions: map[cluster.GroupID]*machine.Partition{}, items: map[string][2]string{}}
	w.sink = &sink{Service: &Service{groups: w}, id: "x", definition: byGroup, source: sourcePartition}
	for _, p := range append(hiddenTable.Partitions, sourcePartition) {
		w.reset(p)
	}
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) reset(p *catalog.Partition) {
	created, err := machinetest.Create(w.engine, layout.Meta{Group: uint64(p.Group), Lo: p.Lo, Hi: p.Hi}, "eu")
	w.must(err)
	w.partitions[p.Group] = created
}

func (w *world) apply(id cluster.GroupID, c command.Command) command.Result {
	w.millis++
	res, err := machinetest.Apply(w.partitions[id], command.Batch{Level: command.NewestVersion, Time: hlc.FromMillis(w.millis), WallMillis: w.millis}, &c)
	w.must(err)
	return res
}

func (w *world) Region() string { return "eu" }

func (w *world) journal(_ context.Context, id cluster.GroupID) (*journal.State, error) {
	return w.partitions[id].Journal(), nil
}

var errLost = errors.New("lost")

func (w *world) update(_ context.Context, id cluster.GroupID, u *command.IndexUpdate) (command.Result, error) {
	c := command.Command{Kind: command.UpdateIndex, Index: u}
	w.delayed = append(w.delayed, func() { w.apply(id, c) })
	if w.lossy && w.random.IntN(6) == 0 {
		return command.Result{}, errLost
	}
	res := w.apply(id, c)
	switch {
	case res.Err != nil:
		return res, res.Err
	case w.lossy && w.random.IntN(6) == 0:
		return command.Result{}, errLost
	}
	return res, nil
}

func (w *world) write() {
	key := fmt.Sprint("key", w.random.IntN(12))
	c := command.Command{Kind: command.Delete, Key: []byte(key)}
	delete(w.items, key)
	if w.random.IntN(4) > 0 {
		g, v := fmt.Sprint(w.random.IntN(5)), fmt.Sprint(w.random.IntN(3))
		it := item.NewItem(item.Attribute{Name: "v", Value: item.String(v)}, item.Attribute{Name: "hidden", Value: item.String(fmt.Sprint(w.millis))})
		if g != "0" {
			it, w.items[key] = it.With("g", item.String(g)), [2]string{g, v}
		}
		c.Kind, c.Item = command.Put, item.Encode(it)
	}
	w.apply(sourcePartition.Group, c)
}

func (w *world) consume(req command.JournalRequest) {
	req.Region, req.Name = "eu", "index/x"
	w.apply(sourcePartition.Group, command.Command{Kind: command.Journal, Journal: &req})
}

func (w *world) register() {
	w.consume(command.JournalRequest{Op: command.JournalRegister, OldImages: true, MaxBacklog: math.MaxInt32})
}

// prepare reads a batch as a leader would. The result sends it and commits the cursor, at any later time.
func (w *world) prepare(maxBytes int64, scan bool) func() error {
	source := w.partitions[sourcePartition.Group]
	head := source.Journal()
	consumer := head.Consumer("eu", "index/x")
	page, err := source.ReadJournal(head, consumer.Cursor, maxBytes)
	w.must(err)
	advance := command.JournalRequest{Op: command.JournalAdvance, Revision: consumer.Revision, Cursor: page.End, Epoch: head.Position(page.End.Seq).Epoch}
	done, err := decodeProgress(consumer.State, sourcePartition.Group)
	w.must(err)
	changes, err := changesOf(byGroup, page.Records)
	w.must(err)
	if scan && !done.backfilled {
		entries, at, err := w.sink.scan(source, machine.PageRequest{Limit: updateChanges, MaxBytes: updateBytes}, &done)
		w.must(err)
		changes, head = append(changes, entries...), at
	}
	return func() error {
		for _, p := range hiddenTable.Partitions {
			var part []command.IndexChange
			for _, c := range changes {
				if p.Contains(c.Key) {
					part = append(part, c)
				}
			}
			if len(part) == 0 {
				continue
			}
			accepted, err := w.sink.sendTo(w.t.Context(), p, part, head, done.accepted(p))
			if err != nil {
				return err
			}
			done.add(receipt{p.Group, accepted})
		}
		advance.State = done.encode()
		w.consume(advance)
		return nil
	}
}

func (w *world) drain() error { return w.prepare(math.MaxInt32, true)() }

func (w *world) checkIndex() {
	w.t.Helper()
	found := map[string][2]string{}
	for _, p := range hiddenTable.Partitions {
		page, err := w.partitions[p.Group].Scan(machine.PageRequest{WithTombstones: true})
		w.must(err)
		for _, entry := range page.Stored {
			it, err := entry.Item.Decode()
			w.must(err)
			key := string(index.ItemKey(entry.Key))
			if _, twice := found[key]; twice || it.Len() != 2 {
				w.t.Fatalf("%s has two entries, or attributes that are not projected: %v", key, it)
			}
			found[key] = [2]string{it.Get("g").Str(), it.Get("v").Str()}
		}
	}
	if !maps.Equal(found, w.items) {
		w.t.Fatalf("the index has %v, want %v", found, w.items)
	}
}

// Leaders of any age send their batches and scans in any order, while clients write.
func TestDeliveryConvergesToTheModel(t *testing.T) {
	e := machinetest.Engine(t)
	for seed := range uint64(150) {
		w := newWorld(t, e, seed)
		for range 10 {
			w.write()
		}
		w.register()
		w.lossy = true
		var leaders []func() error
		for step := range uint64(60) {
			if step == seed%100 { // never, for some seeds
				w.consume(command.JournalRequest{Op: command.JournalSetAttributes, Attributes: byGroup.Attributes()})
			}
			switch n := w.random.IntN(10); {
			case n < 4:
				w.write()
			case n < 6 || len(leaders) == 0:
				leaders = append(leaders, w.prepare(w.random.Int64N(2000), w.random.IntN(3) == 0))
			case n < 9:
				if err := leaders[w.random.IntN(len(leaders))](); err != nil && err != errLost && err != errDeposed {
					t.Fatalf("seed %d: %v", seed, err)
				}
			case len(w.delayed) > 0:
				w.delayed[w.random.IntN(len(w.delayed))]()
			}
		}
		w.lossy = false
		w.must(w.drain())
		w.checkIndex()
		for _, late := range leaders {
			if err := late(); err != nil && err != errDeposed {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		w.checkIndex()
	}
}

func TestRollbackOfEitherSideIsDamage(t *testing.T) {
	for name, rollBack := range map[string]func(*world){
		"has lost changes": func(w *world) { w.reset(hiddenTable.Partitions[0]) },
		// The new history is as long as the old, so only its epoch differs.
		"has changes that": func(w *world) { w.reset(sourcePartition); w.register() },
	} {
		w := newWorld(t, machinetest.Engine(t), 1)
		w.register()
		for range 40 {
			w.write()
		}
		w.must(w.drain())
		rollBack(w)
		for range 60 {
			w.write()
		}
		if d, _ := errors.AsType[damage](w.drain()); !strings.Contains(string(d), name) {
			t.Errorf("the damage is %q, want %q", d, name)
		}
	}
}

func TestLargestProgressFitsTheCursor(t *testing.T) {
	const largestGroup = 1<<53 - 1
	p := progress{resume: make([]byte, command.MaxKeySize), source: largestGroup}
	for i := range 1000 {
		p.add(receipt{largestGroup - cluster.GroupID(i), 1 << 55})
	}
	state := p.encode()
	read, err := decodeProgress(state, p.source)
	if err != nil || len(state) > feed.MaxStateBytes || read.accepted(&catalog.Partition{Parent: largestGroup - 999}) != 1<<55 {
		t.Errorf("%d bytes, %d receipts, %v", len(state), len(read.receipts), err)
	}
	if child, _ := decodeProgress(state, 7); len(child.receipts) > 0 || len(child.resume) != maxResumeBytes {
		t.Errorf("a child inherits %d receipts and %d bytes of the key", len(child.receipts), len(child.resume))
	}
}

func TestDefaultNeedsAllNodesAndTheTagOverridesIt(t *testing.T) {
	for _, c := range []struct {
		nodes []cluster.NodeID
		tag   string
		want  mode
	}{
		{nil, "", off}, {[]cluster.NodeID{"removed"}, "", off}, {[]cluster.NodeID{"a", "removed"}, "", undecided},
		{[]cluster.NodeID{"a", "b"}, "", on}, {[]cluster.NodeID{"a", "b"}, "off", off}, {nil, "on", on},
	} {
		state := &catalog.State{Nodes: map[cluster.NodeID]*catalog.Node{"a": {}, "b": {}}, IndexNodes: c.nodes}
		table := &catalog.Table{Table: schema.Table{Tags: map[string]string{catalog.PartitionedIndexesTag: c.tag}}}
		if got := modeOf(state, table); got != c.want {
			t.Errorf("nodes %v and tag %q: mode %d, want %d", c.nodes, c.tag, got, c.want)
		}
	}
}

func TestEachLeaderContinuesTheBackfill(t *testing.T) {
	w := newWorld(t, machinetest.Engine(t), 1)
	for range 100 {
		w.write()
	}
	w.register()
	// Each leader reads one item, so the index is complete only if none reads an item again.
	for range w.partitions[sourcePartition.Group].Meta().Items {
		w.sink = &sink{Service: &Service{groups: w}, id: "x", definition: byGroup, source: sourcePartition}
		w.sink.opts.Tuning.ScanItems = 1
		w.must(w.drain())
	}
	w.checkIndex()
}
