package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// scrub makes a pass in the smallest steps, each with a new Scrubber.
func (w *world) scrub(between func()) (found Damage) {
	var c Cursor
	for done := false; !done; between() {
		s := w.archive.NewScrubber()
		check(w.t, s.Open(w.t.Context(), w.Dir))
		done = must.Get(s.Step(w.t.Context(), &c, 0))
		check(w.t, s.Skipped)
		found = found.With(s.Manifest, s.Found...)
	}
	return found
}

// readable reports whether any snapshot yields the state at a time.
func (w *world) readable(at Time) bool {
	return slices.ContainsFunc(w.Snapshots, func(s Snapshot) bool {
		m := *w.Manifest
		m.Snapshots = []Snapshot{s}
		src, err := m.At(at)
		if err == nil {
			_, err = readAll(w.t, w.archive.StateAt(src, Range{}))
		}
		return err == nil
	})
}

func TestDamageHidesExactlyTheUnreadableTimes(t *testing.T) {
	hidden := 0
	for seed := range uint64(16) {
		w, ctx := newWorld(t, seed), t.Context()
		w.run(100)
		w.snapshot()
		w.run(20)
		w.collect()
		names := objectNames(t, w.store, dataArea)
		for range 1 + seed%3 {
			check(t, w.store.Delete(ctx, names[w.rand.IntN(len(names))]))
		}
		check(t, w.archive.WriteDamage(ctx, w.Dir, w.scrub(func() {})))
		m := must.Get(w.archive.Inventory(ctx, Dir{}))[0].Manifest
		lost := m.Lost()
		var newest Time
		for at := range w.now + 1 {
			if !w.restorable(at, at) {
				continue
			}
			src, err := m.At(at)
			if listed := slices.ContainsFunc(lost, func(g Gap) bool { return g.From < at && (g.To == 0 || at < g.To) }); listed != (err != nil) {
				t.Fatalf("seed %d: At(%d) = %v, but the lost periods are %v", seed, at, err, lost)
			}
			if err != nil {
				if hidden++; w.readable(at) {
					t.Fatalf("seed %d: %d is readable: %v", seed, at, err)
				}
			} else if newest = at; !sameRecords(must.Get(readAll(t, w.archive.StateAt(src, Range{}))), w.history.state(at, Range{})) {
				t.Fatalf("seed %d: wrong state at %d", seed, at)
			}
			if got, _ := m.LatestUntil(at); got != newest {
				t.Fatalf("seed %d: LatestUntil(%d) = %d, want %d", seed, at, got, newest)
			}
		}
	}
	if hidden == 0 {
		t.Error("no time was lost")
	}
}

func TestScrubFindsEveryObject(t *testing.T) {
	w, ctx := smallWorld(t, oldKey), t.Context()
	w.collect()
	for _, name := range objectNames(t, w.store, dataArea) {
		data := must.Get(download(ctx, w.store, name))
		check(t, objstore.PutBytes(ctx, w.store, name, data[1:]))
		found := w.scrub(func() {})
		if len(found) != 1 || w.Dir.in(dataArea)+found[0].Object != name {
			t.Fatalf("%s: found %+v", name, found)
		}
		s := w.archive.NewScrubber()
		check(t, s.Open(ctx, w.Dir))
		if check(t, s.Confirm(ctx, found[0].Object)); !slices.Equal(s.Found, found) {
			t.Errorf("%s: confirmed %+v", name, s.Found)
		}
		check(t, objstore.PutBytes(ctx, w.store, name, data))
	}
}

func TestScrubDoesNotMistakeGarbageForDamage(t *testing.T) {
	for seed := range uint64(8) {
		w, steps := newWorld(t, seed), 0
		w.run(200)
		found := w.scrub(func() {
			if steps++; steps < 25 {
				w.run(8)
				w.Expire(w.Earliest + 25)
				w.publish()
				w.collect()
			}
		})
		if len(found) > 0 {
			t.Errorf("seed %d: found %+v", seed, found)
		}
	}
}

func TestLostArchiveKeyIsDamageEvenIfItIsCached(t *testing.T) {
	for _, missing := range []bool{true, false} {
		w, ctx := smallWorld(t, oldKey), t.Context()
		key := objectNames(t, w.store, keyArea)[0]
		w.archive = open(w.store, newKey, oldKey)
		w.publish()
		w.expectLatest(w.archive)
		if check(t, objstore.PutBytes(ctx, w.store, key, nil)); missing {
			check(t, w.store.Delete(ctx, key))
		}
		w.Damage = w.scrub(func() {})
		if _, ok := w.Latest(); ok || w.Damage[0].Key == "" || w.Damage[0].Missing != missing {
			t.Fatalf("found %+v", w.Damage)
		}
		s := w.archive.NewScrubber()
		if check(t, s.Open(ctx, w.Dir)); must.Get(s.Intact(ctx, w.Damage[0].Object)) {
			t.Error("an object is intact without its key")
		}
	}
}

func TestMissingOperatorKeyAndFailingStoreAreNotDamage(t *testing.T) {
	w, ctx := smallWorld(t, oldKey), t.Context()
	check(t, open(w.store, newKey).WriteManifest(ctx, w.Manifest))
	cached := open(w.store, newKey, oldKey)
	w.expectLatest(cached)
	expect := func(what string, a *Archive, harm func()) {
		s := a.NewScrubber()
		check(t, s.Open(ctx, w.Dir))
		harm()
		if _, err := s.Step(ctx, new(Cursor), 1<<40); len(s.Found) > 0 || err == nil && s.Skipped == nil {
			t.Errorf("%s: found %+v, error %v, skipped %v", what, s.Found, err, s.Skipped)
		}
	}
	expect("operator key", open(w.store, newKey), func() {})
	expect("store", cached, func() {
		w.store.SetFault(func(context.Context, objstore.Op, string) error { return errors.New("down") })
	})
}

func TestExpiryKeepsTheSnapshotThatReplacesADamagedOne(t *testing.T) {
	w := smallWorld(t)
	w.snapshot()
	w.Damage = Damage{{Snapshot: w.Snapshots[1].ID}}
	w.Expire(w.Resolved)
	must.Get(w.At(w.Resolved))
}

func TestDamageIsBounded(t *testing.T) {
	m := new(Manifest)
	for i := range Time(3 * maxLosses) {
		m.Snapshots = append(m.Snapshots, Snapshot{ID: fmt.Sprint(i), Start: i, End: i + 1})
		m.Damage = m.Damage.With(m, Loss{Snapshot: fmt.Sprint(i), To: i + 1})
	}
	if len(m.Damage) > maxLosses || slices.ContainsFunc(m.Snapshots, func(s Snapshot) bool { return m.Damage.Breaks(s, s.End) == nil }) {
		t.Errorf("got %+v", m.Damage)
	}
}
