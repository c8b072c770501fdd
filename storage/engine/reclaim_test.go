package engine

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func deleteRange(t *testing.T, e *Engine, prefix string, n int) {
	t.Helper()
	var b Batch
	for i := range n {
		b.Delete(fmt.Appendf(nil, "%s%08d", prefix, i))
	}
	if err := e.Commit(&b); err != nil {
		t.Fatal(err)
	}
}

// idle lets a store run with nothing but its periodic checkpoints.
func idle(t *testing.T, e *Engine) {
	t.Helper()
	for range 10 {
		checkpoint(t, e)
		time.Sleep(10 * time.Second)
	}
}

// checkKeys verifies the files, and that the store has exactly n keys.
func checkKeys(t *testing.T, e *Engine, n int) {
	t.Helper()
	if err := e.Verify(context.Background(), func(int64) {}); err != nil {
		t.Error(err)
	}
	view := e.View()
	defer view.Close()
	it := view.Iterate([]byte{0}, nil, false)
	defer it.Close()
	found := 0
	for it.Next() {
		found++
	}
	if found != n || it.Err() != nil {
		t.Errorf("%d keys, want %d: %v", found, n, it.Err())
	}
}

func TestIdleStoreReclaimsSpace(t *testing.T) {
	for name, c := range map[string]struct {
		kept, deleted int
		restart, view bool
		opts          Options
	}{
		"only level 0":     {kept: 1000, deleted: 3000},
		"after a restart":  {kept: 1000, deleted: 3000, restart: true},
		"with a view open": {kept: 1000, deleted: 3000, view: true},
		"value log":        {kept: 4000, deleted: 3000, opts: Options{large: 500, valueFile: 256 << 10, sweep: 1 << 30}},
		// The deletions overlap more of the last level than one compaction may take.
		"several levels": {kept: 1000, deleted: 4000, opts: Options{baseLevel: 512 << 10}},
	} {
		t.Run(name, func(t *testing.T) {
			c.opts.Dir = t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				d := newDisk(1 << 40)
				e := openOn(t, d, c.opts)
				putRange(t, e, "a", c.kept/2)
				putRange(t, e, "b", c.deleted)
				putRange(t, e, "c", c.kept/2)
				idle(t, e)
				view := e.View()
				deleteRange(t, e, "b", c.deleted)
				if c.view {
					idle(t, e)
					if _, err := view.Get([]byte("b00000000")); err != nil {
						t.Errorf("the view has lost a key: %v", err)
					}
				}
				view.Close()
				if c.restart {
					mustClose(t, e)
					e = openOn(t, d, c.opts)
				}
				idle(t, e)
				if size, want := e.Size(), int64(c.kept)*1_050+600_000; size > want {
					t.Errorf("%d bytes are left, want at most %d: %+v", size, want, e.db.Levels())
				}
				last := e.durable
				if idle(t, e); e.durable != last {
					t.Error("the store still writes")
				}
				mustClose(t, e)
				e = openOn(t, d, c.opts)
				checkKeys(t, e, c.kept)
				if _, err := e.Get([]byte("b00000000")); !errors.Is(err, ErrNotFound) {
					t.Errorf("a deleted key is back: %v", err)
				}
				mustClose(t, e)
			})
		})
	}
}
