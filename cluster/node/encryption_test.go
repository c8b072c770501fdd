package node_test

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// files is what a data directory has, by name.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(name)
		all[name] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// readable reports whether a text is anywhere on a disk.
func readable(t *testing.T, dir, text string) bool {
	t.Helper()
	for _, content := range files(t, dir) {
		if strings.Contains(content, text) {
			return true
		}
	}
	return false
}

// cannotOpen tries to open a node whose configuration does not match its disk. The disk must stay unchanged.
func (r *region) cannotOpen(id cluster.NodeID, says string) {
	r.t.Helper()
	before := files(r.t, r.dirs[id])
	if _, err := r.open(id, 3); err == nil || !strings.Contains(err.Error(), says) {
		r.t.Errorf("node %s: %v, want an error that says %q", id, err, says)
	}
	after := files(r.t, r.dirs[id])
	for name, content := range after {
		if before[name] != content {
			r.t.Errorf("%s was changed", name)
		}
	}
	if len(after) != len(before) {
		r.t.Errorf("there are %d files, and were %d", len(after), len(before))
	}
}

// awaitLogs waits until a node has stored every entry of a table that another node has.
func (r *region) awaitLogs(id cluster.NodeID, name string) {
	r.t.Helper()
	table, _ := r.nodes[id].Router().Table(name)
	deadline := time.Now().Add(time.Minute)
	for _, p := range table.Partitions {
		own, _ := r.nodes[id].Host().Group(p.Group)
		for _, n := range r.nodes {
			other, _ := n.Host().Group(p.Group)
			for own.LastIndex() < other.LastIndex() {
				if time.Now().After(deadline) {
					r.t.Fatalf("node %s does not catch up in group %s", id, p.Group)
				}
				time.Sleep(time.Millisecond)
			}
		}
	}
}

// TestEncryptARegion encrypts a region node by node and rotates its key. No plaintext may remain on its disks.
func TestEncryptARegion(t *testing.T) {
	const marker = "a text that nobody else may read"
	first, second := seal.Key{1}, seal.Key{2}
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		r.put("a", "orders", "k", marker)
		time.Sleep(time.Minute)
		for _, id := range abc {
			r.stop(id)
			if !readable(t, r.dirs[id], marker) {
				t.Errorf("the disk of node %s is not encrypted, and does not have what it should", id)
			}
			r.keys[id] = []seal.Key{first}
			r.cannotOpen(id, "has data that is not encrypted")
			r.dirs[id] = ""
			r.start(3, id)
			time.Sleep(2 * time.Minute)
			r.isReady(abc...)
			if got := r.nodes[id].StatusCollector.Local().Disk.Key; got != first.ID() {
				t.Errorf("the status of node %s says that it is encrypted with %q", id, got)
			}
		}
		r.put("b", "orders", "new", marker)
		r.awaitLogs("c", "orders") // the quorum may have been a and b, and only c is recovered below
		r.stopAll()
		for _, id := range abc {
			if readable(t, r.dirs[id], marker) {
				t.Errorf("the disk of node %s can be read", id)
			}
		}

		r.keys["a"] = nil
		r.cannotOpen("a", "is encrypted: start the node with its key")
		r.keys["a"] = []seal.Key{second}
		r.cannotOpen("a", "it needs the key "+first.ID())
		for _, id := range abc {
			r.keys[id] = []seal.Key{second, first}
		}
		r.start(3, abc...)
		r.stopAll()
		for _, id := range abc {
			r.keys[id] = []seal.Key{second}
		}
		r.recover("c")
		r.start(3, "c")
		for _, id := range []string{"k", "new"} {
			if got := r.get("c", "orders", id); got != marker {
				t.Errorf("%s is %q", id, got)
			}
		}
	})
}

// TestFoldersOnOtherDisks checks that directories may exist before the first start with a key, but must hold no
// data.
func TestFoldersOnOtherDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.keys["a"], r.dirs["a"] = []seal.Key{{1}}, t.TempDir()
		state, log := t.TempDir(), t.TempDir()
		for name, to := range map[string]string{"state": state, "log": log} {
			if err := os.Symlink(to, filepath.Join(r.dirs["a"], name)); err != nil {
				t.Fatal(err)
			}
		}
		left := filepath.Join(log, "0000000001.log")
		if err := os.WriteFile(left, bytes.Repeat([]byte("x"), 100), 0o600); err != nil {
			t.Fatal(err)
		}
		r.cannotOpen("a", "has data that is not encrypted")
		if err := os.Remove(left); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(filepath.Join(log, "lost+found"), 0o700); err != nil {
			t.Fatal(err)
		}
		r.start(1, "a")
	})
}
