package vector

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var definition = index.Vector{ID: 1, Name: "near", Attribute: "v", Dimensions: 2, Distance: schema.Euclidean}

// rig is a service with partitions that the test applies entries to, on virtual time.
type rig struct {
	*testing.T
	*Service
	engine   *engine.Engine
	registry *machine.Registry
	peers    map[uint64]*machine.Partition
	stop     context.CancelFunc
	free     atomic.Uint64
	log      bytes.Buffer
}

func withRig(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, peers: map[uint64]*machine.Partition{}}
		r.free.Store(1 << 40)
		var err error
		r.engine, err = engine.Open(engine.Options{Dir: t.TempDir(), MemoryBudget: 32 << 20, FreeSpace: func(string) (engine.Space, error) {
			return engine.Space{Free: r.free.Load(), Total: 1 << 40}, nil
		}})
		clustertest.Must(t, err)
		defer func() { clustertest.Must(t, r.engine.Close()) }()
		r.registry, err = machine.OpenRegistry(r.engine, "eu")
		clustertest.Must(t, err)
		r.open()
		defer r.close()
		test(r)
	})
}

// open makes a service that has not started, as a node does before it serves.
func (r *rig) open() {
	var stopping context.Context
	stopping, r.stop = context.WithCancel(context.Background())
	var err error
	r.Service, err = Open(Options{
		Region: "eu", Engine: r.engine, MemoryBytes: 1 << 20, Resized: func() {}, Stopping: stopping,
		Logger: slog.New(slog.NewTextHandler(&r.log, nil)),
	})
	clustertest.Must(r, err)
	for _, p := range r.peers {
		r.PeerStarted(p)
	}
}

func (r *rig) close() {
	r.stop()
	r.Close()
}

func (r *rig) reopen() {
	r.close()
	r.open()
}

// create adds a peer, with the index if indexed is set.
func (r *rig) create(group uint64, lo, hi string, indexed bool) {
	_, err := r.registry.Create(1, layout.Meta{Group: group, Table: "t", Lo: []byte(lo), Hi: []byte(hi)})
	clustertest.Must(r, err)
	r.peers[group], err = r.registry.Open(group)
	clustertest.Must(r, err)
	r.PeerStarted(r.peers[group])
	if indexed {
		r.configure(group, 1, definition)
	}
}

func (r *rig) destroy(group uint64) {
	r.peers[group].Close()
	delete(r.peers, group)
	r.PeerDestroyed(cluster.GroupID(group))
}

func (r *rig) configure(group, epoch uint64, defs ...index.Vector) {
	r.apply(group, command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: epoch, Vectors: defs}})
}

func (r *rig) apply(group uint64, cmds ...command.Command) {
	r.Helper()
	b := command.Batch{Level: command.NewestVersion, WallMillis: time.Now().UnixMilli()}
	for _, c := range cmds {
		b.Commands = append(b.Commands, c.Append(nil))
	}
	p := r.peers[group]
	results, err := p.Apply([]machine.Entry{{Index: p.Meta().AppliedIndex + 1, Term: 1, Data: b.Append(nil)}})
	clustertest.Must(r, err)
	for _, res := range results[0] {
		if res.Err != nil {
			r.Fatal(res.Err)
		}
	}
}

// write puts the items prefix+from until prefix+to in one entry, or deletes them if y is negative.
func (r *rig) write(group uint64, prefix string, from, to, y int) {
	r.Helper()
	var cmds []command.Command
	for i := from; i < to; i++ {
		c := command.Command{Kind: command.Delete, Key: fmt.Appendf(nil, "%s%04d", prefix, i)}
		if y >= 0 {
			vector := item.List([]item.Value{item.Num(item.NumberFromInt(int64(i))), item.Num(item.NumberFromInt(int64(y)))})
			c.Kind, c.Item = command.Put, item.Encode(item.Item{}.With("v", vector))
		}
		cmds = append(cmds, c)
	}
	r.apply(group, cmds...)
}

func (r *rig) settle() {
	time.Sleep(time.Minute)
	synctest.Wait()
}

func (r *rig) index() *derived {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.indexes[idOf("t", &definition)]
}

// matchesItems waits for the index, and compares its entries with the items.
func (r *rig) matchesItems(count int) {
	r.Helper()
	r.settle()
	want, got := map[string]uint64{}, map[string]uint64{}
	for _, p := range r.peers {
		clustertest.Must(r, r.scanItems(p.Keyspace(), keyRange{}, func(key []byte, it item.Encoded) (bool, error) {
			e, err := entryOf(&definition, key, it)
			if e.Vector != nil {
				want[string(key)] = e.Stamp
			}
			return true, err
		}))
	}
	keys, stamps, _, err := r.index().open.index.Stamps(nil, nil, 1<<20)
	clustertest.Must(r, err)
	for i, key := range keys {
		got[string(key)] = stamps[i]
	}
	if !maps.Equal(got, want) || len(want) != count {
		r.Errorf("%d entries differ from %d items, of which there should be %d", len(got), len(want), count)
	}
	if stats := r.Stats(); len(stats) != 1 || stats[0].Entries != int64(count) || stats[0].Rebuilding+stats[0].Queued > 0 || stats[0].Lag > 0 {
		r.Errorf("the settled index reports %+v", stats)
	}
}

func (r *rig) wantRebuilding(want int) {
	r.Helper()
	if stats := r.Stats(); len(stats) != 1 || stats[0].Rebuilding != want {
		r.Errorf("got %+v, want %d partitions to be rebuilt", stats, want)
	}
}

func (r *rig) storedKeys() (count int) {
	view := r.engine.View()
	defer view.Close()
	it := view.Iterate(layout.KeyspacePrefix(layout.VectorKeyspace), nil, false)
	defer it.Close()
	for it.Next() {
		count++
	}
	return count
}

func TestOverflowIsReconciled(t *testing.T) {
	withRig(t, func(r *rig) {
		r.create(2, "", "", true)
		r.Start()
		r.write(2, "a", 0, 700, 0)
		r.matchesItems(700)
		r.reopen()
		// The queue holds fewer than 1,000 keys, and nothing takes them yet.
		r.write(2, "b", 0, 1000, 0)
		r.write(2, "a", 0, 600, -1)
		r.write(2, "a", 650, 700, 1)
		time.Sleep(time.Second)
		r.wantRebuilding(1)
		if used, limit := r.CacheBytes(); used > limit/queueShare || r.Stats()[0].Lag != time.Second {
			r.Errorf("the queue takes %d bytes, and reports %+v", used, r.Stats())
		}
		r.create(3, "", "", false)
		other := definition
		other.ID, other.Name = 2, "other"
		r.configure(3, 1, other)
		r.write(3, "a", 0, 10, 0)
		if !slices.ContainsFunc(r.Stats(), func(s IndexStats) bool { return s.Index == "other" && s.Queued == 10 }) {
			r.Errorf("a full queue leaves no room for another: %+v", r.Stats())
		}
		r.destroy(3)
		r.Start()
		r.matchesItems(1100)
	})
}

func TestRestartRebuildsOnlyAfterLostChanges(t *testing.T) {
	withRig(t, func(r *rig) {
		r.create(2, "", "b", true)
		r.create(3, "b", "", true)
		r.Start()
		r.matchesItems(0)
		r.write(2, "a", 0, 300, 0)
		r.write(3, "b", 0, 300, 0)
		r.reopen()
		r.wantRebuilding(0)
		// A service that never starts loses its queue, as in a crash.
		r.write(3, "b", 0, 100, -1)
		r.write(3, "b", 250, 350, 1)
		r.reopen()
		r.wantRebuilding(1)
		if !r.index().parts[3].built {
			r.Error("the crash has made the partition unsearchable")
		}
		r.Start()
		r.matchesItems(550)
	})
}

func TestBackfillWaitsForDiskSpace(t *testing.T) {
	withRig(t, func(r *rig) {
		r.Start()
		r.create(2, "", "", false)
		r.write(2, "a", 0, 600, 0)
		r.free.Store(400 << 20)
		r.configure(2, 1, definition)
		r.settle()
		r.wantRebuilding(1)
		if !strings.Contains(r.log.String(), "disk is nearly full") {
			r.Errorf("the log says %q", r.log.String())
		}
		r.free.Store(1 << 40)
		r.matchesItems(600)
	})
}

func TestUnneededEntriesAreDeleted(t *testing.T) {
	withRig(t, func(r *rig) {
		for i, lo := range []string{"a", "b", "c"} {
			r.create(uint64(2+i), lo, lo+"z", true)
			r.write(uint64(2+i), lo, 0, 300, 0)
		}
		r.Start()
		r.matchesItems(900)
		r.destroy(3)
		r.matchesItems(600)
		r.close()
		delete(r.peers, 4)
		r.open()
		r.Start()
		r.matchesItems(300)
		if r.Reserved() == 0 {
			r.Error("the index has no memory")
		}
		r.configure(2, 2)
		r.settle()
		if keys := r.storedKeys(); keys > 0 || r.Reserved() > 0 || r.index() != nil {
			r.Errorf("the deleted index keeps %d keys and %d bytes of memory", keys, r.Reserved())
		}

		r.configure(2, 3, definition)
		r.matchesItems(300)
		r.close()
		clear(r.peers)
		r.open()
		r.Start()
		if r.settle(); r.storedKeys() > 0 {
			r.Error("an index without peers has survived a start")
		}
	})
}

func TestOverlappingPeersAreLeftOut(t *testing.T) {
	withRig(t, func(r *rig) {
		r.Start()
		r.create(2, "", "", true)
		r.write(2, "a", 0, 50, 0)
		r.write(2, "b", 0, 50, 0)
		r.matchesItems(100)
		r.create(3, "b", "", true)
		r.write(3, "b", 0, 20, 1)
		r.settle()
		r.wantRebuilding(2)
		r.destroy(2)
		r.matchesItems(20)
	})
}

func TestDamagedIndexIsRebuilt(t *testing.T) {
	withRig(t, func(r *rig) {
		r.Start()
		r.create(2, "", "", true)
		r.write(2, "a", 0, 200, 0)
		r.matchesItems(200)
		x := r.index()
		var b engine.Batch
		view := r.engine.View()
		it := view.Iterate(x.id.key(dataSection), x.id.key(dataSection+1), false)
		for it.Next() {
			b.Put(it.Key(), []byte{0xff})
		}
		it.Close()
		view.Close()
		clustertest.Must(r, r.engine.Commit(&b))
		search := func() (*collector, error) {
			c := newCollector(r.Service, &Query{Index: definition, Vector: []float32{7, 0}, TopK: 1})
			x.open.RLock()
			defer x.open.RUnlock()
			return c, c.searchIndex(r.Context(), x, []source{{group: 2, partition: r.peers[2]}})
		}
		if _, err := search(); storage.KindOf(err) != storage.Unavailable {
			r.Errorf("a search of the damaged index: %v", err)
		}
		r.matchesItems(200)
		if c, err := search(); err != nil || string(c.best[0].Key) != "a0007" || !strings.Contains(r.log.String(), "rebuilding it") {
			r.Errorf("got %v, %v, and the log says %q", c.best, err, r.log.String())
		}
	})
}

func TestEntriesAreNoReplicatedState(t *testing.T) {
	withRig(t, func(r *rig) {
		r.create(2, "", "", true)
		r.write(2, "a", 0, 100, 0)
		hashes := func() [2]uint64 {
			_, state, err := r.peers[2].Hash()
			clustertest.Must(r, err)
			snapshot, err := r.peers[2].Snapshot()
			clustertest.Must(r, err)
			defer snapshot.Close()
			sent, err := snapshot.Hash(func(key, value []byte, add func(key, value []byte)) { add(key, value) }, func() error { return nil })
			clustertest.Must(r, err)
			return [2]uint64{state, sent}
		}
		before := hashes()
		r.Start()
		r.matchesItems(100)
		if after := hashes(); after != before {
			r.Errorf("building the index has changed the hashes from %x to %x", before, after)
		}
	})
}

func TestSavedPassResumes(t *testing.T) {
	p := &peer{group: 2, keyspace: 5, applied: 9}
	x := &derived{parts: map[uint64]*part{2: {peer: p, progress: progress{followed: 9, pass: &pass{cursor: []byte("m"), began: time.Now()}}}}}
	if got := restore(decodeProgress(x.encodeProgressLocked()), p, 0); got.built || string(got.pass.cursor) != "m" {
		t.Errorf("restored %+v", got)
	}
	x.parts[2].miss()
	if got := restore(decodeProgress(x.encodeProgressLocked()), p, 0); got.pass.cursor != nil {
		t.Errorf("a pass that has missed changes resumes at %q", got.pass.cursor)
	}
}

func TestRequestsAreValidated(t *testing.T) {
	want := request{groups: []cluster.GroupID{2, 300}, lenient: true, Query: &Query{
		Table: "t", Index: definition, Vector: []float32{1, -0.5}, TopK: 3, Attributes: []string{"a"}, Omit: "v",
		Equal: item.Encode(item.Item{}.With("a", item.String("b"))),
	}}
	body := want.encode(time.Second)
	got, timeout, err := decodeRequest(body)
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(request{})); err != nil || diff != "" || timeout != time.Second {
		t.Errorf("%v, %v\n%s", timeout, err, diff)
	}
	for i := range body {
		if _, _, err := decodeRequest(body[:i]); err == nil {
			t.Errorf("the first %d bytes passed for a request", i)
		}
	}
	want.Vector = slices.Repeat(want.Vector, 2)
	if _, _, err := decodeRequest(want.encode(time.Second)); storage.KindOf(err) != storage.Validation {
		t.Errorf("a vector of other dimensions: %v", err)
	}
}
