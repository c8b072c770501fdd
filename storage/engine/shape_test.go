package engine

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The levels follow the free space, and no change of their sizes brings an old version back.
func TestLevelsFollowTheFreeSpace(t *testing.T) {
	const baseLevel, keys = 128 << 10, 2500
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(1 << 40)
		e := openOn(t, d, Options{Dir: dir, largeDelta: 1, baseLevel: baseLevel, Sync: func(string) error { return nil }})
		defer mustClose(t, e)
		random, want := rand.New(rand.NewPCG(1, 2)), map[string]string{}
		write := func(checkpoints int) {
			for range checkpoints {
				var b Batch
				for range 100 {
					key := fmt.Sprintf("k%05d", random.IntN(keys))
					if random.IntN(10) == 0 {
						b.Delete([]byte(key))
						delete(want, key)
						continue
					}
					want[key] = fmt.Sprint(random.Uint64(), strings.Repeat("v", 1000))
					b.Put([]byte(key), []byte(want[key]))
				}
				if err := e.Commit(&b); err != nil {
					t.Fatal(err)
				}
				checkpoint(t, e)
				time.Sleep(2 * compactionPoll)
			}
		}
		write(40)
		for _, ample := range []bool{true, false, true} {
			d.free.Store(map[bool]uint64{true: 1 << 40, false: 2 << 30}[ample])
			write(10)
			s := e.shape()
			for _, l := range s.Levels {
				if l.IsBaseLevel && (l.TargetSize > baseLevel && s.Level0Limit == 32) != ample {
					t.Errorf("roomy %t: the shape is %+v", ample, s)
				}
			}
			if !maps.Equal(contents(t, e), want) {
				t.Fatalf("roomy %t: the contents are wrong", ample)
			}
		}
	})
}

func TestMergeOfLevel0KeepsTheShapeThatItsOutputWouldEnd(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(1 << 40)
		var e *Engine
		var watched atomic.Bool
		var during int
		e = openOn(t, d, Options{Dir: dir, largeDelta: 1, baseLevel: 128 << 10, Sync: func(string) error { return nil }, compacts: func() {
			if watched.Swap(false) {
				d.free.Store(2 << 30)
				e.fitShapeToDisk()
				during = e.shape().Level0Limit
			}
		}})
		defer mustClose(t, e)
		merge := func(keys int, watch bool) {
			for i := range keys {
				commit(t, e, fmt.Sprint("k", i), strings.Repeat("v", 1000))
			}
			checkpoint(t, e)
			synctest.Wait()
			watched.Store(watch)
			if err := e.tree.MergeLevel0(); err != nil {
				t.Fatal(err)
			}
		}
		merge(600, false)
		merge(10, true)
		time.Sleep(2 * compactionPoll)
		if after := e.shape().Level0Limit; during != 32 || after != 16 {
			t.Errorf("flushes wait at %d SSTables during the merge, and at %d after it", during, after)
		}
	})
}
