package wal_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
)

// Raft panics if these calls fail, which would end the process before Fatal has begun its repair.
func TestRaftSeesNoFailureBeforeFatalReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := memfs.New()
		o := options(t, fs)
		var calls sync.WaitGroup
		failed := make(chan struct{})
		o.Fatal = func(error) {
			close(failed)
			time.Sleep(time.Second)
		}
		l := open(t, o)
		g := group(t, l, 1)
		for name, call := range map[string]func() error{
			"GetLog":    func() error { return g.GetLog(1, new(raft.Log)) },
			"SetUint64": func() error { return g.SetUint64([]byte(keyTerm), 2) },
		} {
			calls.Go(func() {
				<-failed
				if start := time.Now(); call() == nil || time.Since(start) != time.Second {
					t.Errorf("%s succeeded, or did not wait for Fatal", name)
				}
			})
		}
		if err := fs.Remove(dir + "/identity"); err != nil {
			t.Fatal(err)
		}
		if err := l.Verify(t.Context(), func(int64) {}); err == nil {
			t.Fatal("the missing file was not found")
		}
		calls.Wait()
		_ = l.Close()
	})
}
