package engine

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/e2e/sparse"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// onTheDisk reports whether a text can be read in any file of a directory.
func onTheDisk(t *testing.T, dir, text string) bool {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	for _, name := range names {
		if b, err := sparse.ReadFile(name); err != nil {
			t.Fatal(err)
		} else if bytes.Contains(b, []byte(text)) {
			return true
		}
	}
	return false
}

// TestSealedStore checks that an encrypted store has no plaintext keys or values, large or small, in memtable logs
// or SSTables. The store opens only with the encryption settings that wrote it.
func TestSealedStore(t *testing.T) {
	for name, sealer := range map[string]*seal.Sealer{"plain": nil, "sealed": newSealer(t)} {
		t.Run(name, func(t *testing.T) {
			opts := Options{Dir: t.TempDir(), Sealer: sealer, memtable: 1 << 20, large: 5000}
			e := open(t, opts)
			for i := range 500 {
				commit(t, e, fmt.Sprintf("the-key-%04d", i), strings.Repeat("the-value ", 490), fmt.Sprintf("the-large-key-%04d", i), strings.Repeat("the-large-value ", 400))
				if i%100 == 0 {
					checkpoint(t, e)
				}
			}
			if len(e.db.Tables()) == 0 {
				t.Fatal("there are no tables: the test proves less than it says")
			}
			want := contents(t, e)
			for _, closed := range []bool{false, true} {
				if closed {
					if err := e.Close(); err != nil {
						t.Fatal(err)
					}
				}
				for _, text := range []string{"the-key", "the-value", "the-large-key", "the-large-value"} {
					if got := onTheDisk(t, opts.Dir, text); got != (sealer == nil) {
						t.Errorf("closed: %t: %q is on the disk: %t", closed, text, got)
					}
				}
			}

			wrong := opts
			wrong.Fatal = func(err error) { t.Errorf("a wrong key is fatal: %v", err) }
			for _, wrong.Sealer = range []*seal.Sealer{nil, newSealer(t)} {
				if sealer == nil && wrong.Sealer == nil {
					continue
				}
				if _, err := Open(wrong); storage.KindOf(err) != storage.Validation || !strings.Contains(err.Error(), "key") {
					t.Errorf("opened in another way: %v", err)
				}
			}
			if diff := cmp.Diff(want, contents(t, open(t, opts))); diff != "" {
				t.Errorf("(-want +got):\n%.500s", diff)
			}
		})
	}
}
