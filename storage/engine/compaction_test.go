package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A queue, such as a stream, appends at one end and deletes at the other. Its store is never idle,
// so only the ordinary compactions can free the space.
func TestBusyQueueDoesNotGrow(t *testing.T) {
	const valueBytes, live, perRound, rounds = 1000, 12_000, 1000, 40
	key := func(i int) []byte { return fmt.Appendf(nil, "%012d", i) }
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := openOn(t, newDisk(1<<40), Options{Dir: dir, memtable: 1 << 20, baseLevel: 1 << 20, Sync: func(string) error { return nil }})
		defer mustClose(t, e)
		for round := range rounds {
			var b Batch
			for i := round * perRound; i < (round+1)*perRound; i++ {
				b.Put(key(i), make([]byte, valueBytes))
				if i >= live {
					b.Delete(key(i - live))
				}
			}
			if err := e.Commit(&b); err != nil {
				t.Fatal(err)
			}
			checkpoint(t, e)
			time.Sleep(compactionPoll)
		}
		var size int64
		for _, l := range e.db.Levels() {
			size += l.Size
		}
		if size > 2*live*valueBytes {
			t.Errorf("%d MB of live data take %d MB", live*valueBytes/1_000_000, size/1_000_000)
		}
	})
}

// The memtable of the previous run can complete level 0, whose merge then precedes the first checkpoint.
func TestCompactionAfterOpenDropsOldVersions(t *testing.T) {
	const keys, valueBytes = 100, 1000
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		opts := Options{Dir: dir, baseLevel: 1 << 20, Sync: skipSync}
		e := openOn(t, newDisk(1<<40), opts)
		for range 5 {
			putEvery(t, e, keys, 1, valueBytes)
			if e.shape().Levels[0].NumTables < e.shape().Level0Due-1 {
				if err := e.onFlusher(e.checkpointToTable); err != nil {
					t.Fatal(err)
				}
			}
		}
		mustClose(t, e)

		e = openOn(t, newDisk(1<<40), opts)
		defer mustClose(t, e)
		time.Sleep(time.Minute)
		if levels := e.db.Levels(); levels[0].NumTables > 0 || sizeOfLevels(levels) > keys*valueBytes*3/2 {
			t.Errorf("%d bytes of live values take %d, with %d SSTables in level 0", keys*valueBytes, sizeOfLevels(levels), levels[0].NumTables)
		}
		checkKeys(t, e, keys)
	})
}

func TestFailedCompactionIsRetried(t *testing.T) {
	for name, c := range map[string]struct {
		cause    error
		failures int32
		fatal    bool
	}{
		"one error":        {syscall.EIO, 1, false},
		"persistent error": {syscall.EIO, 50, true},
		"full disk":        {syscall.ENOSPC, 50, false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				var failures atomic.Int32
				begin := make(chan struct{})
				e := openOn(t, newDisk(1<<40), Options{
					Dir: dir, largeDelta: 1, baseLevel: 1 << 20, compacts: func() { <-begin }, Fatal: func(error) {},
					Sync: func(path string) error {
						if strings.HasSuffix(path, ".sst") && failures.Add(-1) >= 0 {
							time.Sleep(2500 * time.Millisecond) // so that the workers take turns
							return c.cause
						}
						return nil
					},
				})
				putRange(t, e, "a", 100)
				putRange(t, e, "b", 100)
				failures.Store(c.failures)
				close(begin)
				time.Sleep(time.Hour)
				if err := e.Checkpoint(); c.fatal != errors.Is(err, c.cause) || c.fatal != (e.db.Levels()[0].NumTables > 0) {
					t.Errorf("Checkpoint = %v, with the levels %+v", err, e.db.Levels())
				}
				mustClose(t, e)
				checkKeys(t, open(t, Options{Dir: dir}), 200)
			})
		})
	}
}

// A log outlives its flush if its removal fails, or is not durable.
func TestFlushedMemtableLogIsNotReplayed(t *testing.T) {
	dir := t.TempDir()
	e := open(t, Options{Dir: dir})
	putRange(t, e, "k", 10)
	stale := logs(t, dir)["00001.mem"]
	deleteRange(t, e, "k", 9)
	if err := errors.Join(e.onFlusher(e.checkpointToTable), e.tree.MergeLevel0(), e.Close()); err != nil || len(stale) == 0 {
		t.Fatalf("%v, with a log of %d bytes", err, len(stale))
	}
	if err := os.WriteFile(filepath.Join(dir, "00001.mem"), stale, 0o600); err != nil {
		t.Fatal(err)
	}
	checkKeys(t, open(t, Options{Dir: dir}), 1)
}

func TestCloseAbandonsAHungCompaction(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		e := openOn(t, newDisk(1<<40), Options{Dir: dir, largeDelta: 1, baseLevel: 1 << 20, compacts: func() { <-resume }, Fatal: func(error) {}})
		putRange(t, e, "a", 1)
		putRange(t, e, "b", 1)
		synctest.Wait()
		if err := e.Close(); err == nil || !strings.Contains(err.Error(), "stalled") {
			t.Errorf("Close = %v", err)
		}
		close(resume)
		synctest.Wait()
	})
}

func TestFullLevel0WaitsWhileCompactionsProgress(t *testing.T) {
	for name, c := range map[string]struct {
		slice time.Duration
		fatal bool
	}{"slow": {100 * time.Second, false}, "hung": {150 * time.Second, true}} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				e := openOn(t, newDisk(1<<40), Options{
					Dir: dir, largeDelta: 1, Sync: skipSync, Fatal: func(error) {},
					Throttle: func() func(float64) { return func(float64) { time.Sleep(c.slice) } },
				})
				var err error
				for i := 0; i <= e.shape().Level0Limit && err == nil; i++ {
					for k := range 10 {
						commit(t, e, fmt.Sprint(k), strings.Repeat("v", 10_000))
					}
					err = e.Checkpoint()
				}
				if waited := time.Since(began); (err != nil) != c.fatal || !c.fatal && waited < 10*time.Minute {
					t.Errorf("after %v: %v", waited, err)
				}
				time.Sleep(2 * time.Hour)
				mustClose(t, e)
			})
		})
	}
}
