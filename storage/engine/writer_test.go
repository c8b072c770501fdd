package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/seal"
)

// writeRandom commits n random puts and deletes, and applies them to a model.
func writeRandom(t *testing.T, e *Engine, model map[string]string, n int, random *rand.Rand) {
	t.Helper()
	var b Batch
	for range n {
		key := damageKey(random.IntN(randomKeys))
		if random.IntN(4) == 0 {
			b.Delete([]byte(key))
			delete(model, key)
			continue
		}
		model[key] = strings.Repeat(fmt.Sprintf("%016x", random.Uint64()), random.IntN(130))
		b.Put([]byte(key), []byte(model[key]))
	}
	if err := e.Commit(&b); err != nil {
		t.Fatal(err)
	}
}

const randomKeys = 4000

func checkLookups(t *testing.T, get func([]byte) ([]byte, error), model map[string]string) {
	t.Helper()
	for i := range randomKeys {
		want, exists := model[damageKey(i)]
		got, err := get([]byte(damageKey(i)))
		if string(got) != want || exists && (err != nil || got == nil) || !exists && !errors.Is(err, ErrNotFound) {
			t.Fatalf("Get(%s) = %.20q, %v; want %.20q, exists %v", damageKey(i), got, err, want, exists)
		}
	}
}

func TestLargeDeltaBypassesTheMemtable(t *testing.T) {
	e := open(t, Options{Dir: t.TempDir(), memtable: 1 << 20})
	model, random := map[string]string{}, rand.New(rand.NewPCG(1, 0))
	for i, step := range []struct{ writes, tables int }{
		{5, 0},
		{600, 2}, // the memtable goes first
		{600, 3}, // the checkpoint has left nothing in it
		{5, 4},   // the rest after a large delta
		{5, 4},
	} {
		writeRandom(t, e, model, step.writes, random)
		checkpoint(t, e)
		if got := len(e.db.Tables()); got != step.tables {
			t.Fatalf("step %d: %d SSTables, want %d", i, got, step.tables)
		}
	}
}

// Lookups, old views and crash recovery must agree with a model, wherever the versions of a key are.
func TestFlushesOfAllSizes(t *testing.T) {
	for name, sealer := range map[string]*seal.Sealer{"plain": nil, "encrypted": newSealer(t)} {
		t.Run(name, func(t *testing.T) {
			opts := Options{Dir: t.TempDir(), Sealer: sealer, memtable: 1 << 20, baseLevel: 2 << 20, large: 2000}
			e := open(t, opts)
			model, random := map[string]string{}, rand.New(rand.NewPCG(2, 0))
			for _, writes := range []int{5, 8000, 5, 5, 600, 600, 5, 50, 8000} {
				view, before := e.View(), maps.Clone(model)
				defer view.Close()
				writeRandom(t, e, model, writes, random)
				checkpoint(t, e)
				checkLookups(t, view.Get, before)
				view.Close()
				checkLookups(t, e.read, model)
			}
			if diff := cmp.Diff(model, contents(t, e)); diff != "" {
				t.Errorf("contents (-want +got):\n%.500s", diff)
			}
		})
	}
}

func TestCrashRollsBackNewTables(t *testing.T) {
	opts := Options{Dir: t.TempDir(), memtable: 1 << 20, large: 2000}
	e := open(t, opts)
	model, random := map[string]string{}, rand.New(rand.NewPCG(3, 0))
	writeRandom(t, e, model, 600, random)
	checkpoint(t, e)
	synced := logs(t, opts.Dir)
	writeRandom(t, e, map[string]string{}, 2000, random)
	if err := e.flushAll(); err != nil { // the flusher is idle
		t.Fatal(err)
	}
	if e.flusher.lastTable <= e.durable {
		t.Fatal("no SSTable was written after the checkpoint")
	}
	opts.Dir = powerCut(t, opts.Dir, synced, random)
	checkLookups(t, open(t, opts).Get, model)
}

func TestLevel0IsLargerOnLargeDisks(t *testing.T) {
	for total, want := range map[uint64]int{1 << 30: 8, 100 << 30: 16} {
		e := open(t, Options{Dir: t.TempDir(), FreeSpace: func(string) (Space, error) { return Space{Free: total, Total: total}, nil }})
		if got := e.db.Opts().NumLevelZeroTables; got != want {
			t.Errorf("a disk of %d GiB: level 0 is merged at %d SSTables, want %d", total>>30, got, want)
		}
	}
}

func TestFlushReplacesNoFile(t *testing.T) {
	e, fatal := failing(t, Options{Dir: t.TempDir(), largeDelta: 1})
	defer e.Close()
	if err := os.WriteFile(filepath.Join(e.opts.Dir, "000001.sst"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	commit(t, e, "key", "value")
	if err := e.Checkpoint(); !errors.Is(err, fs.ErrExist) {
		t.Fatalf("Checkpoint = %v, want fs.ErrExist", err)
	}
	if err := <-fatal; !errors.Is(err, fs.ErrExist) {
		t.Errorf("fatal error = %v, want fs.ErrExist", err)
	}
}

func TestDeletionsDoNotFloodLevel0(t *testing.T) {
	e := open(t, Options{Dir: t.TempDir(), memtable: 1 << 20})
	prefix := strings.Repeat("k", 500)
	var puts, deletes Batch
	for i := range 2000 {
		puts.Put([]byte(prefix + damageKey(i)))
		deletes.Delete([]byte(prefix + damageKey(i)))
	}
	for _, b := range []*Batch{&puts, &deletes} {
		if err := e.Commit(b); err != nil {
			t.Fatal(err)
		}
		checkpoint(t, e)
	}
	if e.flusher.lastTable != 2 {
		t.Errorf("two deltas became %d SSTables", e.flusher.lastTable)
	}
}

// While a merge into the base level is stuck, level 0 stops growing.
func TestLevel0IsBounded(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		resume, written := make(chan struct{}), make(chan struct{})
		e := openOn(t, newDisk(1<<40), Options{Dir: dir, largeDelta: 1, compacts: func() { <-resume }})
		go func() {
			defer close(written)
			for i := range 30 {
				if err := errors.Join(e.Commit(batchOf(damageKey(i), "value")), e.Checkpoint()); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second)
			}
		}()
		time.Sleep(time.Minute)
		if n := e.db.Levels()[0].NumTables; n != 16 {
			t.Errorf("level 0 has %d SSTables, want 16", n)
		}
		close(resume)
		<-written
		if n := len(contents(t, e)); n != 30 {
			t.Errorf("%d keys, want 30", n)
		}
		mustClose(t, e)
	})
}
