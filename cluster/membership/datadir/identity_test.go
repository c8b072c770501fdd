package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestIdentityFileKeepsItsFields(t *testing.T) {
	const stored = `{"node":"a","region":"eu","store":"s","boot":2,"level":12,"founders":["a"],"starts":[{"boot":2,"process":3,"position":4}],"doubt":true}`
	o := &Options{ID: "a", Region: "eu", Dir: t.TempDir()}
	path := filepath.Join(o.Dir, "node.json")
	if err := os.WriteFile(path, []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	id, err := LoadIdentity(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := id.Update(func(*Record) {}); err != nil {
		t.Fatal(err)
	}
	want := strings.TrimSuffix(stored, "}") + `,"checksum":"`
	if text, err := os.ReadFile(path); !strings.HasPrefix(strings.Join(strings.Fields(string(text)), ""), want) {
		t.Errorf("rewritten as %s, %v", text, err)
	}
	o.ID = "b"
	if _, err := LoadIdentity(o); err == nil {
		t.Error("another node opened the directory")
	}
}
