package machine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// TestGoldenKeyspace compares every byte of a small partition and of a registry
// with what is in testdata: it is on disks already.
func TestGoldenKeyspace(t *testing.T) {
	goldenKeyspace(t, "keyspace", command.V1)
	goldenKeyspace(t, "keyspace-second", command.V2)
	goldenKeyspace(t, "keyspace-sixth", command.V6)
}

func goldenKeyspace(t *testing.T, name string, level command.ClusterVersion) {
	t.Helper()
	e := memory(t)
	reg := openRegistry(t, e)
	_, err := reg.Create(4, layout.Meta{Group: 7, Table: "table-id", Lo: []byte("a"), Hi: []byte("z"),
		AppliedIndex: 10, AppliedTerm: 1, ConfigIndex: 10, Config: []byte("config")})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := reg.Create(1, layout.Meta{Group: 8}); err != nil {
		t.Fatal(err)
	}
	if err := reg.Destroy(8, 1); err != nil {
		t.Fatal(err)
	}
	p, err := reg.Open(7)
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{tester: t, p: p, index: 10, now: hlc.FromMillis(1_700_000_000_000), level: level}
	if level > command.V1 {
		r.wall = 1_700_000_000_000
	}
	r.do(consumer(command.Register, "region:us", 0, "state"),
		request(put("b", "v", "1"), 5, 9, 8), put("c"), del("c"), request(when(del("b"), "v = :a"), 5, 10, 9), put("b", "v", "1"),
		merge("d", at(1_700_000_000_001, "us"), "n", 3))
	if level >= command.V6 {
		r.do(beginning(300))
	}
	goldenStore(t, name, e)
}

// goldenStore compares the registry of a store, and the first keyspace, with what is in testdata.
func goldenStore(t *testing.T, name string, e *engine.Engine) {
	t.Helper()
	got := "keyspace 0\n" + strings.Join(dump(t, e, 0), "\n") + "\nkeyspace 1\n" + strings.Join(dump(t, e, 1), "\n") + "\n"
	path := filepath.Join("testdata", name+".golden")
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestLongestKeys: the key of an index and that of its table fit into one key, which
// fits into the engine, whatever their bytes are.
func TestLongestKeys(t *testing.T) {
	zeros := item.Binary(make([]byte, 2048))
	short := item.Binary(make([]byte, 1024))
	key := make([]byte, 8) // the hash
	for _, v := range []item.Value{zeros, short, zeros, short} {
		key = item.AppendKey(key, v)
	}
	if len(key) <= 12<<10 || len(key) > command.MaxKeySize || command.MaxKeySize+layout.PrefixSize > engine.MaxKeySize {
		t.Errorf("an index key has %d bytes of %d, the engine takes %d", len(key), command.MaxKeySize, engine.MaxKeySize)
	}
}
