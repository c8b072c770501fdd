package archive

import (
	"encoding/json"
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/seal"
)

var addGolden = flag.String("add-golden", "", "write a new golden archive of this name; existing ones are never rewritten")

// golden is a stored archive, with what it must yield.
type golden struct {
	Keys    []seal.Key
	Objects map[string][]byte
	History history
	// Times are all restorable times.
	Times []Time
}

func writeGolden(t *testing.T, name string, keys ...seal.Key) {
	w := newWorld(t, 1, keys...)
	w.scan.Undo = true
	w.finishSnapshot()
	w.write(25)
	w.split()
	w.write(5)
	w.gap()
	w.finishSnapshot()
	w.publish()
	w.collect()
	w.idle()
	g := golden{Keys: keys, Objects: map[string][]byte{}, History: w.history}
	for _, name := range objectNames(t, w.store, "") {
		g.Objects[name] = must.Get(download(t.Context(), w.store, name))
	}
	for at := range w.now + 1 {
		if w.restorable(at, at) {
			g.Times = append(g.Times, at)
		}
	}
	path := filepath.Join("testdata", name+".json")
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("%s exists", path)
	}
	check(t, os.WriteFile(path, must.Get(json.Marshal(g)), 0o644))
}

// Backups outlive releases: every archive in testdata must open for ever.
func TestGoldenArchives(t *testing.T) {
	if *addGolden != "" {
		writeGolden(t, *addGolden+"-plain")
		writeGolden(t, *addGolden+"-encrypted", oldKey)
	}
	files := must.Get(filepath.Glob("testdata/*.json"))
	if len(files) < 2*formatVersion {
		t.Fatalf("found only %v: add the current version with -add-golden", files)
	}
	for _, file := range files {
		var g golden
		check(t, json.Unmarshal(must.Get(os.ReadFile(file)), &g))
		store := objstore.NewMemory()
		for name, data := range g.Objects {
			check(t, objstore.PutBytes(t.Context(), store, name, data))
		}
		a := New(Config{Store: store, Keys: g.Keys})
		check(t, problems(t, a))
		m := must.Get(a.ReadManifest(t.Context(), testDir))
		if def := m.SchemaAt(m.Resolved); def.Table.Name != testTable.Name || def.Table.HashSeed != testTable.HashSeed || def.Policy == "" {
			t.Errorf("%s: the schema is %+v", file, def)
		}
		var times []Time
		for at := range m.Resolved + 2 {
			src, err := m.At(at)
			if err != nil {
				continue
			}
			times = append(times, at)
			if !sameRecords(must.Get(readAll(t, a.StateAt(src, Range{}))), g.History.state(at, Range{})) {
				t.Errorf("%s: wrong state at %d", file, at)
			}
		}
		if len(times) == 0 || !slices.Equal(times, g.Times) {
			t.Errorf("%s: restores %v, want %v", file, times, g.Times)
		}
	}
}
