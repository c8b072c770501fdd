package archive

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// versioned counts listings, and the delete markers that they would pass in a versioned bucket.
type versioned struct {
	objstore.Store
	mu               sync.Mutex
	markers          []string
	listings, passed int
}

func (s *versioned) Delete(ctx context.Context, key string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markers = append(s.markers, key)
	return s.Store.Delete(ctx, key)
}

func (s *versioned) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listings++
	for _, key := range s.markers {
		if strings.HasPrefix(key, prefix) && key > after {
			s.passed++
		}
	}
	return s.Store.List(ctx, prefix, after, limit)
}

// openInBubble does not use sharedZstd, whose channels would belong to the first bubble that used it.
func openInBubble(store objstore.Store) *Archive {
	a := open(store)
	a.objects.zstd = newCompressor()
	return a
}

func emptyManifest(dir Dir, epoch uint64) *Manifest {
	return &Manifest{Dir: dir, Epoch: epoch, Schemas: []Schema{{Table: testTable}}}
}

func TestManifestsAreRarelyListedAndPassFewDeleteMarkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds, roundsPerListing = 600, int(listInterval / time.Minute)
		store, ctx := &versioned{Store: objstore.NewMemory()}, t.Context()
		m, w := emptyManifest(testDir, 1), openInBubble(store).NewManifestWriter()
		for range rounds {
			check(t, w.WriteManifest(ctx, m))
			time.Sleep(time.Minute)
		}
		if store.listings > 2*rounds/roundsPerListing || store.passed > 2*rounds {
			t.Errorf("%d rounds made %d listings, which passed %d delete markers", rounds, store.listings, store.passed)
		}
		store.passed = 0
		successor := openInBubble(store)
		read := must.Get(successor.ReadManifest(ctx, testDir))
		if read.Epoch++; read.Sequence != rounds {
			t.Errorf("read version %d of %d", read.Sequence, rounds)
		}
		if check(t, successor.WriteManifest(ctx, read)); store.passed > 4*roundsPerListing {
			t.Errorf("a takeover passed %d delete markers", store.passed)
		}
		if versions := must.Get(successor.versions(ctx, testDir)); len(versions) != keptManifests {
			t.Errorf("the store has versions %v", versions)
		}
	})
}

func TestWriterNoticesItsSuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		// hide undoes the successor's heartbeat.
		hide   func(*ManifestWriter, *Manifest, []byte) error
		rounds int
	}{
		"at once":                  {func(*ManifestWriter, *Manifest, []byte) error { return nil }, 1},
		"after its own heartbeat":  {func(w *ManifestWriter, m *Manifest, _ []byte) error { return w.WriteResolved(context.Background(), m) }, 1},
		"that writes no heartbeat": {rounds: int(listInterval / time.Minute), hide: putHeartbeat},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, ctx := openInBubble(objstore.NewMemory()), t.Context()
				m, w := emptyManifest(testDir, 1), a.NewManifestWriter()
				check(t, w.WriteManifest(ctx, m))
				before := must.Get(download(ctx, a.store, testDir.heartbeat()))
				check(t, a.WriteManifest(ctx, emptyManifest(testDir, 2)))
				check(t, c.hide(w, m, before))
				var err error
				for range c.rounds {
					time.Sleep(time.Minute)
					err = w.WriteManifest(ctx, m)
				}
				if read := must.Get(a.ReadManifest(ctx, testDir)); !errors.Is(err, ErrSuperseded) || read.Epoch != 2 {
					t.Errorf("the writer got %v, and readers see epoch %d", err, read.Epoch)
				}
			})
		})
	}
}

func putHeartbeat(w *ManifestWriter, m *Manifest, stored []byte) error {
	return objstore.PutBytes(context.Background(), w.archive.store, m.Dir.heartbeat(), stored)
}

func TestManifestBeforeTheHeartbeatsOldestIsFound(t *testing.T) {
	a, ctx := open(objstore.NewMemory()), t.Context()
	check(t, a.WriteManifest(ctx, emptyManifest(testDir, 1)))
	must.Get(a.objects.putJSON(ctx, testDir.Region, testDir.heartbeat(), ownHeartbeat{Oldest: strings.Repeat("ffffffffffffffff-", 2) + uniqueName()}))
	if m, err := a.ReadManifest(ctx, testDir); err != nil || m.Epoch != 1 {
		t.Errorf("got %+v, %v", m, err)
	}
}

func TestSharedHeartbeats(t *testing.T) {
	store, ctx := objstore.NewMemory(), t.Context()
	a := open(store, newKey)
	var all []*Manifest
	for _, name := range []string{"pitr-1", "pitr-2", "pitr-3"} {
		m := emptyManifest(Dir{testDir.Region, testDir.RegionID, name, name}, 1)
		m.IntervalMillis, m.Resolved = time.Minute.Milliseconds(), 10
		check(t, a.WriteManifest(ctx, m))
		m.Resolved, all = 20, append(all, m)
	}
	expect := func(when string, want ...Time) {
		t.Helper()
		for i, e := range must.Get(a.Inventory(ctx, Dir{})) {
			if read := must.Get(a.ReadManifest(ctx, e.Dir)); e.Manifest.Resolved != want[i] || read.Resolved != want[i] {
				t.Errorf("%s: %s ends at %d and %d, want %d", when, e.Dir.Name, e.Manifest.Resolved, read.Resolved, want[i])
			}
		}
	}
	polled := must.Get(a.ReadManifest(ctx, all[0].Dir))
	check(t, a.WriteSharedHeartbeats(ctx, testDir, all, nil))
	expect("at first", 20, 20, 20)
	if _, used := measure(t, store, func() { polled = must.Get(a.RefreshManifest(ctx, polled)) }); used.requests != 1 || polled.Resolved != 20 {
		t.Errorf("a poll took %d requests, and ends at %d", used.requests, polled.Resolved)
	}

	all[0].Resolved = 30
	check(t, a.WriteSharedHeartbeats(ctx, testDir, all[:1], func(name string) bool { return name == "pitr-2" }))
	expect("after an update", 30, 20, 10)

	all[0].Resolved = 25
	check(t, a.WriteManifest(ctx, all[0]))
	expect("after another manifest", 25, 20, 10)

	check(t, objstore.PutBytes(ctx, store, testDir.sharedHeartbeats(), []byte("damaged")))
	expect("after damage", 25, 10, 10)
	if report := must.Get(a.Verify(ctx, all[1])); len(report.Problems) != 1 {
		t.Errorf("verification found %v", report.Problems)
	}
}

func TestCollectionSkipsTheDeleteMarkersOfExpiredChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perDay = 8
		store, ctx := &versioned{Store: objstore.NewMemory()}, t.Context()
		a, m := openInBubble(store), emptyManifest(testDir, 1)
		m.Partitions = []Partition{{}}
		m.Snapshots = []Snapshot{must.Get(a.FinishSnapshot(ctx, testDir, Snapshot{ID: "s"}, []Part{{}}))}
		for day := range 30 {
			for i := range perDay {
				time.Sleep(24 * time.Hour / perDay)
				change := testItem(i, "value")
				change.Time = time.Now().UnixMilli()
				m.Partitions[0].Changes = must.Get(a.AppendChanges(ctx, testDir, m.Partitions[0].Changes, []Record{change}))
			}
			m.Snapshots[0].Start, store.passed = time.Now().Add(-24*time.Hour).UnixMilli(), 0
			must.Get(a.Collect(ctx, m, time.Hour))
			if left := len(objectNames(t, store.Store, dataArea)); store.passed > 3*perDay || left > 4*perDay {
				t.Fatalf("day %d: the collection passed %d delete markers, and left %d objects", day, store.passed, left)
			}
		}
	})
}
