package machine

import (
	"bytes"
	"math/rand/v2"
	"runtime/metrics"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// FuzzApply applies arbitrary logs. Apply must not fail or allocate without bound, the indexes
// must match the items, and a peer that groups the entries differently and restarts must agree.
func FuzzApply(f *testing.F) {
	for seed := range 48 {
		f.Add(fuzzSeed(seed), false)
	}
	for seed := range 16 {
		f.Add(fuzzSeed(seed), true)
		f.Add(fuzzSeed(seed)[1:], true)        // an odd length selects loads
		f.Add(fuzzSeed(seed)[2:], seed%4 == 0) // with a journal
	}
	f.Fuzz(func(t *testing.T, data []byte, imports bool) {
		run := runFuzzLog(t, data, command.NewestVersion, imports)
		run.verifyIndexes()
		run.verifyReplay()
	})
}

func fuzzSeed(n int) []byte {
	data := make([]byte, 300)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(data)
	return data
}

// fuzzRun is a partition with its log and the results so far.
type fuzzRun struct {
	*rig
	log     []Entry
	results [][]command.Result
}

func runFuzzLog(t *testing.T, data []byte, newest command.ClusterVersion, imports bool) *fuzzRun {
	r := &fuzzRun{rig: newRig(t)}
	in := &fuzzInput{rest: data[:min(len(data), 512)], millis: 1_800_000_000_000}
	// The length selects a journal, so that other inputs keep their meaning.
	var replica *journalReplica
	if len(data)%3 == 1 && newest >= command.VersionJournal {
		r.level = newest
		r.apply(new(follow("replica", false)).Append(nil))
		replica = new(journalReplica)
	}
	for len(in.rest) > 0 {
		if replica != nil {
			in.journal = r.p.Journal()
		}
		// A journal has a gap when the clock is set back.
		if step := choose[int64](in, 0, 1, 1, 1, 1, 1, 6000, 25*3600_000, -3600_000); step > 0 || replica == nil {
			in.millis += step
		}
		r.wall, r.now = in.millis, hlc.FromMillis(in.millis)
		r.level = choose(in, newest, newest, command.V6, command.ClusterVersion(1+in.below(int(newest))))
		r.priors = in.chance(2)
		if s := r.p.Meta().Settings; s != nil {
			in.indexes = s.Indexes
		}
		if in.loads = imports && len(data)%2 == 1; imports && !in.loads {
			in.target = new(r.p.Meta())
		}
		var cmds [][]byte
		operations := 0
		for range 1 + in.below(3) {
			c := in.command()
			cmds, operations = append(cmds, in.encode(&c, r.level)), operations+max(1, len(c.Ops))
			if c.Load != nil {
				operations += len(c.Load.Items)
			}
			if c.Import != nil {
				operations += len(c.Import.Items)
			}
		}
		r.applyBounded(cmds, operations)
		checkMeta(t, r.p)
		if replica != nil && r.p.Journal().Consumer("", "replica").Gap == command.GapClock {
			replica = nil // a request has moved the commit clock far ahead, and the next entry has set it back
		}
		if replica != nil {
			replica.verify(r.rig)
		}
		if in.chance(4) {
			r.backfill()
		}
	}
	return r
}

// allocated is how many bytes the process allocates while f runs.
func allocated(f func()) int {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	before := sample[0].Value.Uint64()
	f()
	metrics.Read(sample)
	return int(sample[0].Value.Uint64() - before)
}

func (r *fuzzRun) applyBounded(cmds [][]byte, operations int) {
	size := int(r.p.Meta().Bytes)
	for _, c := range cmds {
		size += len(c)
	}
	// A decoded item takes up to 200 times its size, and an operation decodes or copies it up
	// to four times. The constant is for the engine's flushes.
	limit := 192<<20 + operations*800*min(size, item.MaxSize)
	before, observed := r.p.Meta(), map[string]bool{}
	items := r.itemHashes()
	r.p.Observe(func(c Commit) {
		for key := range c.Keys {
			observed[key] = true
		}
	})
	if got := allocated(func() { r.apply(cmds...) }); got > limit {
		r.Fatalf("%d operations allocated %d MiB, over the limit of %d", operations, got>>20, limit>>20)
	}
	for key, sum := range r.itemHashes() {
		items[key] ^= sum
	}
	for key, difference := range items {
		if difference != 0 && before.HasVectors() && !observed[key] {
			r.Fatalf("the observer has missed a change of %.40q", key)
		}
	}
}

func (r *fuzzRun) itemHashes() map[string]uint64 {
	page, err := r.p.Scan(PageRequest{WithTombstones: true, MaxBytes: 1 << 30})
	if err != nil {
		r.Fatal(err)
	}
	sums := map[string]uint64{}
	for _, s := range page.Stored {
		if s.Exists {
			sums[string(s.Key)] = xxhash.Sum64(s.Item)
		}
	}
	return sums
}

func (r *fuzzRun) apply(cmds ...[]byte) {
	b := command.Batch{Level: r.level, Time: r.now, WallMillis: r.wall, Writer: r.index / 2, Commands: cmds}
	if r.priors {
		b.Priors = r.p.Priors(cmds, true)
	}
	r.index++
	e := Entry{Index: r.index, Term: 1, Data: b.Append(nil)}
	results, err := r.p.Apply([]Entry{e})
	if err != nil {
		r.Fatalf("entry %d of level %d: %v", r.index, r.level, err)
	}
	r.log, r.results = append(r.log, e), append(r.results, results...)
}

// backfill does what the leader does after a change of the settings.
func (r *fuzzRun) backfill() {
	if r.p.Meta().Settings == nil {
		return
	}
	r.level = max(r.level, command.V6)
	apply := func(c command.Command) { r.apply(c.Append(nil)) }
	page, err := r.p.Scan(PageRequest{WithTombstones: true, MaxBytes: 1 << 30})
	if err != nil {
		r.Fatal(err)
	}
	for _, s := range page.Stored {
		apply(command.Command{Kind: command.Tend, Key: s.Key})
	}
	strays, err := r.p.StaleIndexEntries(1 << 20)
	if err != nil {
		r.Fatal(err)
	}
	for _, key := range strays {
		apply(command.Command{Kind: command.Reindex, Key: key})
	}
	done := command.Command{Kind: command.Configure, Settings: *r.p.Meta().Settings}
	done.Settings.Backfilled = true
	for apply(done); r.p.meta.Load().Counting(); {
		apply(done)
	}
}

// verifyIndexes ends a backfill that is in progress, and compares the indexes with the items.
func (r *fuzzRun) verifyIndexes() {
	s := r.p.Meta().Settings
	if s == nil {
		return
	}
	// Below cluster version 7 a backfill skips an expired item that is locked.
	if !s.Backfilled || s.TTLAttribute != "" {
		r.level = command.NewestVersion
		r.backfill()
	}
	checkMeta(r, r.p)
	for from := []byte{}; from != nil; {
		c, err := r.p.Compare(from, 1000)
		if err != nil || len(c.Missing)+len(c.Stale) > 0 {
			r.Fatalf("%d missing and %d stale index entries, %v", len(c.Missing), len(c.Stale), err)
		}
		for _, entry := range c.LeftOver {
			if indexOfEntry(r.p.meta.Load(), entry) != nil {
				r.Fatalf("index entry %.40x has no item", entry)
			}
		}
		from = c.Next
	}
}

func (r *fuzzRun) verifyReplay() {
	peer := createRigAt(r, r.p.engine, 2, layout.Meta{Group: 7, Table: "t"})
	var results [][]command.Result
	for _, part := range [][]Entry{r.log[:len(r.log)/2], r.log[len(r.log)/2:]} {
		some, err := peer.p.Apply(part)
		if err != nil {
			r.Fatal(err)
		}
		results = append(results, some...)
		peer.reopen()
	}
	for i := range results {
		for j := range results[i] {
			if !bytes.Equal(results[i][j].Append(nil), r.results[i][j].Append(nil)) {
				r.Fatalf("the peers disagree on command %d of entry %d", j, i+1)
			}
		}
	}
	if hash(r, r.p) != hash(r, peer.p) {
		r.Fatal("the peers have different states")
	}
}
