package engine

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/sparse"
)

// crashWithFullMemtable writes nearly a memtable's worth, and returns a copy of the open store.
func crashWithFullMemtable(t *testing.T) (e *Engine, copied string) {
	e = open(t, Options{Dir: t.TempDir(), memtable: 4 << 20, largeDelta: math.MaxInt})
	for i := range 3500 {
		commit(t, e, fmt.Sprint("key", i), strings.Repeat("v", 1000))
	}
	must.Succeed(t, e.Checkpoint())
	if size := e.tree.MemtableBytes(); size < 2<<20 {
		t.Fatalf("the memtable has %d bytes", size)
	}
	copied = t.TempDir()
	must.Succeed(t, sparse.CopyDir(copied, e.opts.Dir))
	return e, copied
}

func TestRestartWithLessMemoryAfterCrash(t *testing.T) {
	e, dir := crashWithFullMemtable(t)
	if got, want := len(contents(t, open(t, Options{Dir: dir, memtable: 1 << 20}))), len(contents(t, e)); got != want {
		t.Errorf("got %d keys, want %d", got, want)
	}
}
