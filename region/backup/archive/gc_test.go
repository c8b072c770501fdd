package archive

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func (w *world) collect() (deleted int) {
	var running []string
	if w.scan != nil {
		running = append(running, w.scan.ID)
	}
	for range 2 {
		deleted += must.Get(w.archive.Collect(w.t.Context(), w.Manifest, 0, running...))
	}
	return deleted
}

// expireAll keeps only the latest state.
func (w *world) expireAll() {
	w.snapshot()
	w.Expire(w.Resolved)
	w.publish()
}

// onVirtualTime gives the test a compressor of its own, whose channels belong to the bubble.
func onVirtualTime(t *testing.T, test func(*testing.T)) {
	defer func(shared compressor) { sharedZstd = shared }(sharedZstd)
	sharedZstd = newCompressor()
	synctest.Test(t, test)
}

func TestExpiryKeepsEveryRetainedTime(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w, deleted := newWorld(t, seed), 0
			for range 6 {
				w.run(60)
				w.Expire(w.Resolved - w.rand.Int64N(80))
				w.publish()
				deleted += w.collect()
				w.compare(w.archive, 7)
			}
			if deleted == 0 {
				t.Error("nothing was deleted")
			}
		})
	}
}

func TestArchiveDoesNotGrowWithoutBound(t *testing.T) {
	w := newWorld(t, 1)
	for range 8 {
		w.run(100)
		w.expireAll()
		w.collect()
		if n := len(objectNames(t, w.store, "")); n > 80 || len(w.Snapshots) > 1 || len(w.Gaps) > 0 {
			t.Fatalf("%d objects, %d snapshots and %d gaps remain", n, len(w.Snapshots), len(w.Gaps))
		}
	}
	w.expectLatest(w.archive)
}

func TestCollectWaitsForTheGracePeriod(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		w := smallWorld(t)
		w.collect()
		collect := func(after time.Duration) int {
			time.Sleep(after)
			return must.Get(w.archive.Collect(t.Context(), w.Manifest, time.Hour))
		}
		r := testItem(1, "orphan")
		r.Time = w.now + 1
		must.Get(w.archive.AppendChanges(t.Context(), testDir, Chain{}, []Record{r}))
		got := []int{collect(24 * time.Hour), collect(59 * time.Minute), collect(time.Minute)}
		if !slices.Equal(got, []int{0, 0, 1}) {
			t.Errorf("the passes deleted %v objects", got)
		}
	})
}

func TestPinsProtectUntilTheyExpire(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		w, ctx := smallWorld(t, oldKey), t.Context()
		at, reader := w.Resolved, open(w.store, oldKey)
		check(t, reader.Pin(ctx, "job/1", must.Get(w.At(at)), time.Now().Add(time.Hour)))
		w.write(100)
		w.expireAll()
		w.collect()
		if err := w.archive.Delete(ctx, testDir); !errors.Is(err, ErrPinned) {
			t.Fatalf("Delete = %v", err)
		}
		src := must.Get(reader.Pinned(ctx, testDir, "job/1"))
		if !sameRecords(must.Get(readAll(t, reader.StateAt(src, Range{}))), w.history.state(at, Range{})) {
			t.Error("the pinned state has changed")
		}
		time.Sleep(time.Hour)
		if w.collect() == 0 || len(must.Get(reader.Pins(ctx, testDir))) > 0 {
			t.Error("an expired pin still protects its objects")
		}
		w.expectLatest(reader)
	})
}

func TestUnreadablePinBlocksDeletionForALimitedTime(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		w := smallWorld(t)
		check(t, open(w.store, otherKey).Pin(t.Context(), "job", must.Get(w.At(w.Resolved)), time.Now().Add(time.Hour)))
		if err := w.archive.Delete(t.Context(), testDir); !errors.As(err, new(*KeyError)) {
			t.Fatalf("Delete = %v", err)
		}
		w.expectLatest(w.archive)
		time.Sleep(unreadablePinLifetime + time.Second)
		check(t, w.archive.Delete(t.Context(), testDir))
	})
}

func TestCollectDeletesNothingIfARootIsDamaged(t *testing.T) {
	w := smallWorld(t)
	must.Get(w.archive.Collect(t.Context(), w.Manifest, 0))
	check(t, w.store.Delete(t.Context(), testDir.in(dataArea)+w.Snapshots[0].Parts.ID))
	before := objectNames(t, w.store, "")
	if _, err := w.archive.Collect(t.Context(), w.Manifest, 0); !errors.Is(err, ErrMissing) || !slices.Equal(before, objectNames(t, w.store, "")) {
		t.Errorf("got %v, or objects were deleted", err)
	}
}

func TestCollectKeepsWhatALostIndexMayList(t *testing.T) {
	for seed := range uint64(3) {
		w, ctx := newWorld(t, seed), t.Context()
		w.run(100)
		w.expireAll()
		w.run(100)
		w.snapshot()
		w.publish()
		// This orphan is newer than every index page.
		orphan := testItem(1, "orphan")
		orphan.Time = w.now + 1
		garbage := []string{must.Get(w.archive.AppendChanges(ctx, testDir, Chain{}, []Record{orphan})).last().ID}
		orphan.Time = 1
		garbage = append(garbage, must.Get(w.archive.AppendChanges(ctx, testDir, Chain{}, []Record{orphan})).last().ID,
			must.Get(w.archive.AppendItems(ctx, testDir, "abandoned", Chain{}, []Record{orphan})).last().ID)
		all := map[string][]byte{}
		for _, name := range objectNames(t, w.store, dataArea) {
			all[name] = must.Get(download(ctx, w.store, name))
		}
		w.collect()
		needed := objectNames(t, w.store, dataArea)
		for _, lost := range needed {
			if path.Ext(lost) == "" {
				continue
			}
			for name, data := range all {
				check(t, objstore.PutBytes(ctx, w.store, name, data))
			}
			check(t, w.store.Delete(ctx, lost))
			w.Damage = w.scrub(func() {})
			w.collect()
			left := append(objectNames(t, w.store, dataArea), lost)
			for _, name := range needed {
				if !slices.Contains(left, name) {
					t.Fatalf("seed %d: without %s, %s was deleted", seed, lost, name)
				}
			}
			for _, id := range garbage {
				if slices.Contains(left, testDir.in(dataArea)+id) {
					t.Fatalf("seed %d: without %s, %s was kept", seed, lost, id)
				}
			}
		}
	}
}

func TestDeposedWriterChangesNothing(t *testing.T) {
	w := smallWorld(t)
	deposed := *w.Manifest
	deposed.Partitions = slices.Clone(deposed.Partitions)
	w.Epoch++
	w.write(20)
	w.publish()
	for range keptManifests + 1 {
		if err := w.archive.WriteManifest(t.Context(), &deposed); !errors.Is(err, ErrSuperseded) {
			t.Fatalf("WriteManifest = %v", err)
		}
		if _, err := w.archive.Collect(t.Context(), &deposed, 0); !errors.Is(err, ErrSuperseded) {
			t.Fatalf("Collect = %v", err)
		}
	}
	w.expectLatest(w.archive)
}

func TestInterruptedDeleteExposesNoOtherState(t *testing.T) {
	for allowed, done := 0, false; !done; allowed++ {
		w, ctx := smallWorld(t), t.Context()
		w.write(10)
		w.publish()
		check(t, w.archive.MarkDeleted(ctx, testDir))
		budget := make(chan struct{}, allowed*allowed)
		w.store.SetFault(func(_ context.Context, op objstore.Op, _ string) error {
			if op != objstore.OpDelete {
				return nil
			}
			select {
			case budget <- struct{}{}:
				return nil
			default:
				return errors.New("down")
			}
		})
		done = w.archive.Delete(ctx, testDir) == nil
		w.store.SetFault(nil)
		if _, err := latest(t, w.archive); !errors.Is(err, ErrNotFound) {
			w.expectLatest(w.archive)
		}
		check(t, w.archive.Delete(ctx, testDir))
		if names := objectNames(t, w.store, ""); len(names) > 0 {
			t.Fatalf("%v remain", names)
		}
	}
}

// A new region may have a lost one's name, and a global table keeps its ID.
func TestDirectoriesAreIsolated(t *testing.T) {
	w, ctx := smallWorld(t, oldKey), t.Context()
	before := objectNames(t, w.store, "")
	for _, dir := range []Dir{{"eu-west-1", "r", "t1", "pitr-1"}, {"eu-west-1", "r1", "t1", "pitr-"}, {"eu-west-1", "r1", "t1", "pitr-1/changes"}} {
		m := &Manifest{Dir: dir, Schemas: w.Schemas}
		check(t, w.archive.WriteManifest(ctx, m))
		if got := must.Get(w.archive.List(ctx, dir)); !slices.Equal(got, []Dir{dir}) {
			t.Errorf("List(%v) = %v", dir, got)
		}
		must.Get(w.archive.Collect(ctx, m, 0))
		must.Get(w.archive.Collect(ctx, m, 0))
		check(t, w.archive.Delete(ctx, dir))
	}
	if after := objectNames(t, w.store, ""); !slices.Equal(before, after) {
		t.Errorf("had %d objects, and now %d", len(before), len(after))
	}
}

func TestDeletionMarkerCountsUnlessTheTableLivedOn(t *testing.T) {
	w := smallWorld(t)
	deleted := func() bool { return must.Get(w.archive.Inventory(t.Context(), Dir{}))[0].Deleted }
	before := deleted()
	check(t, w.archive.MarkDeleted(t.Context(), testDir))
	marked := deleted()
	w.now = time.Now().Add(time.Hour).UnixMilli()
	if w.publish(); before || !marked || deleted() {
		t.Errorf("deleted: %v at first, %v with the marker, %v an hour later", before, marked, deleted())
	}
}
