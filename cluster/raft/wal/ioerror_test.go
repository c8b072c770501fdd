package wal_test

import (
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
	"github.com/roundtabledb/roundtable/storage"
)

// TestEachOperationFails fails every file operation of a log's first two runs, once and from then on.
func TestEachOperationFails(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.ENOSPC, syscall.EMFILE} {
		for _, persistent := range []bool{false, true} {
			for n, hit := int64(1), true; hit && !t.Failed(); n++ {
				synctest.Test(t, func(t *testing.T) { hit = failOperation(t, n, cause, persistent) })
			}
		}
	}
}

func failOperation(t *testing.T, n int64, cause error, persistent bool) (hit bool) {
	fs := memfs.NewDisk()
	var count atomic.Int64
	fs.Intercept(func(memfs.Op) error {
		if i := count.Add(1); i == n || i > n && persistent {
			return cause
		}
		return nil
	})
	o := options(t, fs)
	o.SegmentBytes, o.CacheBytes = 1<<10, 1
	o.Fatal = func(err error) {
		if storage.AsDamage(err) != nil && (cause != syscall.EIO || !persistent) {
			t.Errorf("operation %d is taken for damage: %v", n, err)
		}
	}
	var acked uint64
	for range 2 {
		l, err := wal.Open(o)
		if o.Fatal(err); err != nil {
			continue
		}
		g, err := l.Group(1, peer(1))
		for i := 0; i < 8 && err == nil; i++ {
			last, _ := g.LastIndex()
			if err = g.StoreLogs(entries(last+1, 1, 2, 100)); err == nil {
				acked, err = last+2, g.DeleteRange(1, last)
			}
			synctest.Wait()
		}
		o.Fatal(l.Verify(t.Context(), func(int64) {}))
		o.Fatal(l.Close())
		o.AtLeast = l.Bounds()
	}
	fs.Intercept(nil)
	for range 2 { // a restart, and a power loss after it
		l := open(t, o)
		last := dump(t, l)[1].Last
		if last < acked {
			t.Errorf("after %v in operation %d, the log ends at %d instead of %d", cause, n, last, acked)
		}
		acked, o.FS = last, fs.Lose(rand.New(rand.NewPCG(uint64(n), 0)))
		closeLog(t, l)
	}
	return count.Load() >= n
}
