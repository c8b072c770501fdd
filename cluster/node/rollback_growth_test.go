package node_test

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
)

func TestDiskFromBeforeTheRegionGrewIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		fenced := func(err error) bool { return err != nil && strings.Contains(err.Error(), "the only voter") }
		fatal := make(chan error, 10)
		r.fatal = func(id cluster.NodeID, err error) {
			if id != "a" || !fenced(err) {
				t.Errorf("node %s: fatal: %v", id, err)
			}
			fatal <- err
		}
		r.start(1, "a")
		r.table("a", "orders")
		r.put("a", "orders", "0", "old")
		r.stop("a")
		old := t.TempDir()
		if err := os.CopyFS(old, os.DirFS(r.dirs["a"])); err != nil {
			t.Fatal(err)
		}
		r.start(1, "a")
		r.start(3, "b", "c")
		time.Sleep(30 * time.Second)
		r.put("a", "orders", "0", "new")
		for _, id := range abc {
			r.stop(id)
		}

		// c cannot lead without b, so it campaigns only after a would have cleared its suspicion.
		r.dirs["a"] = old
		r.start(1, "a")
		r.launch("c")
		select {
		case <-fatal:
		case <-time.After(time.Minute):
			t.Fatal("the restored node keeps serving")
		}
		r.launch("b")
		time.Sleep(5 * time.Second)
		r.stop("a")
		r.holds("c", "new", 0, 1)
		if _, err := r.open("a", 1); !fenced(err) {
			t.Fatalf("opening the restored disk again: %v", err)
		}

		r.stop("b")
		r.stop("c")
		if _, err := node.Recover(t.Context(), node.Config{Dir: old, Dial: r.net.Dialer("a"), LogSegmentBytes: logSegmentBytes}, func(*recovery.Assessment) error { return nil }); err != nil {
			t.Fatal(err)
		}
		r.start(1, "a")
		r.holds("a", "old", 0, 1)
	})
}
