package engine

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

// loadKeys is how many values of 1 kB are enough for ingestion.
const loadKeys = 1100

func loadValue(key string) string { return key + noise(int(y.Hash([]byte(key))), 1000) }

func loadBatch(prefix string) *Batch {
	b := new(Batch)
	for i := range loadKeys {
		key := fmt.Sprintf("%s%08d", prefix, i)
		b.Put([]byte(key), []byte(loadValue(key)))
	}
	return b
}

// load reports whether a batch was ingested.
func load(t *testing.T, e *Engine, b *Batch) bool {
	t.Helper()
	first := []byte(string(b.key(b.ops[0])))
	if err := e.Load(b); err != nil {
		t.Error(err)
	}
	txn := e.db.NewTransactionAt(1, false)
	defer txn.Discard()
	_, err := txn.Get(first)
	return err == nil
}

// checkLoaded checks the values of batches, and that the SSTables of each level are disjoint.
func checkLoaded(t *testing.T, e *Engine, prefixes ...string) {
	t.Helper()
	for _, prefix := range prefixes {
		for i := range loadKeys {
			key := fmt.Sprintf("%s%08d", prefix, i)
			if got, err := e.Get([]byte(key)); err != nil || string(got) != loadValue(key) {
				t.Fatalf("%s is %.20q: %v", key, got, err)
			}
		}
	}
	tables := e.db.Tables()
	for i, a := range tables {
		for _, b := range tables[:i] {
			if a.Level > 0 && a.Level == b.Level && y.CompareKeys(a.Left, b.Right) <= 0 && y.CompareKeys(b.Left, a.Right) <= 0 {
				t.Fatalf("SSTables %d and %d of level %d overlap", a.ID, b.ID, a.Level)
			}
		}
	}
}

func TestLoadIngestsIntoAGap(t *testing.T) {
	for name, opts := range map[string]Options{"plain": {}, "encrypted": {Sealer: newSealer(t)}} {
		t.Run(name, func(t *testing.T) {
			opts.Dir = t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				d := newDisk(1 << 40)
				e := openOn(t, d, opts)
				putRange(t, e, "a", 100)
				putRange(t, e, "z", 1500)
				synctest.Wait()
				if err := e.tree.MergeLevel0(); err != nil { // one SSTable spans the load
					t.Fatal(err)
				}
				_, _ = e.Get([]byte("m00000000")) // the cache remembers its absence
				if !load(t, e, loadBatch("m")) || !load(t, e, loadBatch("n")) {
					t.Error("a batch was not ingested")
				}
				checkLoaded(t, e, "m", "n")
				if visible := onTheDisk(t, opts.Dir, loadValue("m00000007")[20:900]); visible != (opts.Sealer == nil) {
					t.Errorf("plaintext on the disk: %v", visible)
				}
				deleteRange(t, e, "m", loadKeys)
				idle(t, e)
				mustClose(t, e)
				e = openOn(t, d, opts)
				checkLoaded(t, e, "n")
				checkKeys(t, e, 1600+loadKeys)
				mustClose(t, e)
			})
		})
	}
}

func TestLoadOfUnsuitableKeys(t *testing.T) {
	e := onDisk(t)
	putRange(t, e, "deleted", 1)
	deleteRange(t, e, "deleted", 1)
	checkpoint(t, e)
	load(t, e, loadBatch("deleted"))
	unordered := loadBatch("unordered")
	unordered.Put([]byte("a"))
	if load(t, e, unordered) {
		t.Error("keys out of order were ingested")
	}
	checkLoaded(t, e, "deleted", "unordered")
	checkKeys(t, e, 2*loadKeys+1)
}

// Ingested keys outlast a crash, while the others are rolled back.
func TestLoadIsRepeatedAfterAPowerCut(t *testing.T) {
	dir, large := t.TempDir(), strings.Repeat("L", 2*maxCached)
	batch := func() *Batch {
		b := loadBatch("m")
		b.Put([]byte("n"), []byte(large))
		return b
	}
	e := open(t, Options{Dir: dir})
	putRange(t, e, "a", 10)
	synced := logs(t, dir)
	if !load(t, e, batch()) {
		t.Error("the batch was not ingested")
	}
	e = open(t, Options{Dir: powerCut(t, dir, synced, rand.New(rand.NewPCG(1, 2)))})
	checkKeys(t, e, 10+loadKeys)
	load(t, e, batch())
	checkLoaded(t, e, "m")
	if got, err := e.Get([]byte("n")); err != nil || string(got) != large {
		t.Errorf("the large value has %d bytes: %v", len(got), err)
	}
}

// The compaction has no input in the last level near the load, but its output spans it.
func TestLoadDuringACompactionIntoTheLastLevel(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{})
		e := openOn(t, newDisk(1<<40), Options{Dir: dir, compacts: func() { <-proceed }})
		putRange(t, e, "a", 1)
		load(t, e, loadBatch("b"))
		putRange(t, e, "z", 1500)
		synctest.Wait()
		var compaction sync.WaitGroup
		compaction.Go(func() {
			if err := e.tree.MergeLevel0(); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		if load(t, e, loadBatch("m")) {
			t.Error("the batch was ingested")
		}
		close(proceed)
		compaction.Wait()
		checkLoaded(t, e, "b", "m")
		checkKeys(t, e, 1501+2*loadKeys)
		mustClose(t, e)
	})
}

func TestLoadsBesideWritesAndCompactions(t *testing.T) {
	d, opts := newDisk(1<<40), Options{Dir: t.TempDir(), baseLevel: 2 << 20}
	e := openOn(t, d, opts)
	var prefixes []string
	for round := range 4 {
		var loads sync.WaitGroup
		for _, keyspace := range []string{"m", "n"} {
			prefix := fmt.Sprint(keyspace, round)
			prefixes = append(prefixes, prefix)
			loads.Go(func() { load(t, e, loadBatch(prefix)) })
		}
		putRange(t, e, "a", 1000)
		putRange(t, e, "z", 1000)
		loads.Wait()
	}
	mustClose(t, e)
	e = openOn(t, d, opts)
	checkLoaded(t, e, prefixes...)
	checkKeys(t, e, 2000+len(prefixes)*loadKeys)
	mustClose(t, e)
}

func TestFullDiskDuringIngestionIsNotFatal(t *testing.T) {
	var freed atomic.Bool
	defer freed.Store(true)
	e := open(t, Options{Dir: t.TempDir(), Sync: func(path string) error {
		if strings.HasSuffix(path, ".sst") && !freed.Load() {
			return syscall.ENOSPC
		}
		return nil
	}})
	putRange(t, e, "a", 1)
	load(t, e, loadBatch("m"))
	checkLoaded(t, e, "m")
}

func TestWritesOnBothSidesDoNotRewriteALoad(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := openOn(t, newDisk(1<<40), Options{Dir: dir, baseLevel: 1 << 20})
		putRange(t, e, "a", 1)
		const batches, rounds = 6, 4
		for i := range batches {
			load(t, e, loadBatch(fmt.Sprint("m", i)))
		}
		middle := table.NewFilename(e.db.Tables()[batches/2].ID, dir)
		for round := range rounds {
			putRange(t, e, fmt.Sprint("z", round), 1400)
			time.Sleep(5 * time.Second)
		}
		if _, err := os.Stat(middle); err != nil {
			t.Errorf("a compaction has spanned the load: %v", err)
		}
		checkLoaded(t, e, "m3")
		checkKeys(t, e, 1+batches*loadKeys+rounds*1400)
		mustClose(t, e)
	})
}

func TestSplitOfWideTablesKeepsDeletionsAndEncryption(t *testing.T) {
	opts := Options{Dir: t.TempDir(), baseLevel: 1 << 20, Sealer: newSealer(t)}
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(1 << 40)
		e := openOn(t, d, opts)
		putRange(t, e, "a", 1)
		const batches, rounds, deleted = 6, 4, 10
		for i := range batches {
			load(t, e, loadBatch(fmt.Sprint("m", i)))
		}
		deleteRange(t, e, "m2", deleted) // too few for the reclaimer
		for round := range rounds {
			putRange(t, e, fmt.Sprint("z", round), 1400)
			time.Sleep(5 * time.Second)
		}
		for _, upper := range e.db.Tables() {
			var tables, bytes int64
			for _, lower := range e.db.Tables() {
				if lower.Level == upper.Level+1 && y.CompareKeys(upper.Left, lower.Right) <= 0 && y.CompareKeys(lower.Left, upper.Right) <= 0 {
					tables, bytes = tables+1, bytes+int64(lower.OnDiskSize)
				}
			}
			if tables > 1 && bytes > lsm.MaxOverlap*e.db.Levels()[upper.Level+1].TargetFileSize {
				t.Errorf("SSTable %d overlaps %d bytes of the next level", upper.ID, bytes)
			}
		}
		mustClose(t, e)
		if onTheDisk(t, opts.Dir, "m200000000") {
			t.Error("a key is on the disk in plaintext")
		}
		e = openOn(t, d, opts)
		checkLoaded(t, e, "m3")
		checkKeys(t, e, 1+batches*loadKeys+rounds*1400-deleted)
		mustClose(t, e)
	})
}

func TestIngestionIntoManyTablesMergesThem(t *testing.T) {
	const batches = 34
	for many, want := range map[int]int{2: 3, batches: batches} {
		e := open(t, Options{Dir: t.TempDir(), Sync: skipSync, manyTables: many})
		putRange(t, e, "a", 1)
		for i := range batches {
			if !load(t, e, loadBatch(fmt.Sprintf("m%02d", i))) {
				t.Fatalf("batch %d was not ingested", i)
			}
		}
		if got := len(e.db.Tables()); got != want {
			t.Errorf("merging from %d SSTables leaves %d, want %d", many, got, want)
		}
		checkLoaded(t, e, "m00", "m31", "m33")
		checkKeys(t, e, 1+batches*loadKeys)
	}
}

func TestLoadsSlowDownWithDebt(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := openOn(t, newDisk(1<<40), Options{Dir: dir, Sync: skipSync})
		defer mustClose(t, e)
		putRange(t, e, "a", 1)
		for name, write := range map[string]func(*Batch) error{"Load": e.Load, "CommitBulk": e.CommitBulk} {
			var took [3]time.Duration
			for i := range took {
				synctest.Wait() // a compactor that the last write has woken would recompute the debt
				e.debt.level0.set(int64(i), 0, 3)
				began := time.Now()
				if err := write(loadBatch(fmt.Sprint(name, i))); err != nil {
					t.Fatal(err)
				}
				took[i] = time.Since(began)
			}
			if took[0] != 0 || took[1] == 0 || took[2] < 3*took[1] {
				t.Errorf("%s took %v", name, took)
			}
		}
	})
}
