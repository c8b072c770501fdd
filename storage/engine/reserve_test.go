package engine

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// openOn opens a store with small memtables on a disk whose free space the test sets.
func openOn(t *testing.T, d *disk, opts Options) *Engine {
	t.Helper()
	opts.FreeSpace, opts.memtable = d.space, 1<<20
	if opts.Fatal == nil {
		opts.Fatal = func(err error) { t.Errorf("fatal: %v", err) }
	}
	e, err := Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func mustClose(t *testing.T, e *Engine) {
	t.Helper()
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
}

// putRange writes values of 1 kB, and makes a checkpoint.
func putRange(t *testing.T, e *Engine, prefix string, n int) {
	t.Helper()
	for i := range n {
		commit(t, e, fmt.Sprintf("%s%08d", prefix, i), string(make([]byte, 1_000)))
	}
	checkpoint(t, e)
}

func countTables(dir string) int {
	tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	return len(tables)
}

// After a crash, Open asks for the space of the memtables and of the rollback before it writes either.
func TestOpenStatesTheSpaceThatItNeeds(t *testing.T) {
	dir, crashed := t.TempDir(), t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(1 << 40)
		e := openOn(t, d, Options{Dir: dir, largeDelta: math.MaxInt})
		putRange(t, e, "k", 500)
		commit(t, e, "k00000000", "after the checkpoint")
		for i := range 100 { // fills the memtable, so that the rollback has an SSTable to undo
			commit(t, e, fmt.Sprint("later", i), string(make([]byte, 10_000)))
		}
		e.mu.Lock()
		e.freezeFullLocked()
		e.mu.Unlock()
		synctest.Wait()
		if err := os.CopyFS(crashed, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		mustClose(t, e)

		d.free.Store(0)
		before := listing(t, crashed)
		for refusals := 0; ; refusals++ {
			e, err := Open(Options{Dir: crashed, FreeSpace: d.space, memtable: 8 << 20})
			if full, ok := errors.AsType[*DiskFullError](err); ok && refusals < 2 {
				if refusals == 0 && listing(t, crashed) != before {
					t.Error("Open wrote to a full disk")
				}
				d.free.Store(full.Need)
				continue
			}
			if err != nil || refusals != 2 {
				t.Fatalf("after %d refusals: %v", refusals, err)
			}
			if value, err := e.Get([]byte("k00000000")); len(value) != 1_000 {
				t.Errorf("got %.30q, %v", value, err)
			}
			mustClose(t, e)
			return
		}
	})
}

// A compaction writes nothing to a full disk. It delays neither reads nor Close, and ends when there is space.
func TestCompactionWaitsForSpace(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		d, fill := newDisk(1<<40), make(chan struct{})
		e := openOn(t, d, Options{Dir: dir, compacts: func() { <-fill }})
		putRange(t, e, "k", 20_000)
		time.Sleep(time.Minute)
		before := countTables(dir)
		d.free.Store(uint64(e.margin()))
		close(fill)
		time.Sleep(time.Hour)
		if n := countTables(dir); n != before || e.db.Levels()[0].NumTables != before {
			t.Errorf("%d SSTables have become %d", before, n)
		}
		if err := e.Checkpoint(); !errors.Is(err, ErrDiskFull) {
			t.Errorf("Checkpoint: %v", err)
		}
		if _, err := e.Get([]byte("k00000999")); err != nil {
			t.Error(err)
		}
		mustClose(t, e) // cancels the compaction
		d.free.Store(1 << 40)
		e = openOn(t, d, Options{Dir: dir})
		time.Sleep(time.Minute)
		if _, err := e.Get([]byte("k00000999")); err != nil || e.db.Levels()[0].NumTables >= before {
			t.Errorf("%v, with levels %+v", err, e.db.Levels())
		}
		mustClose(t, e)
	})
}

func TestShutdownReleasesCommitsOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		d, stopping := newDisk(1<<40), make(chan struct{})
		e := openOn(t, d, Options{Dir: dir, Stopping: stopping, Fatal: func(error) {}})
		d.free.Store(leastFree)
		e.plan.delta = 1 << 10
		time.AfterFunc(time.Hour, func() { close(stopping) })
		began := time.Now()
		var b Batch
		b.Put([]byte("k"), make([]byte, 2<<10))
		var err error
		for err == nil {
			err = e.Commit(&b)
		}
		if !errors.Is(err, ErrDiskFull) || time.Since(began) < time.Hour {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		mustClose(t, e)
	})
}
