package sparse

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestCopyHasTheSameContent(t *testing.T) {
	for name, c := range map[string]struct {
		size   int64
		writes []int64
	}{
		"empty":       {},
		"only a hole": {size: 1 << 20},
		"no hole":     {size: 4, writes: []int64{0}},
		"three holes": {size: 1 << 20, writes: []int64{100 << 10, 500 << 10}},
	} {
		t.Run(name, func(t *testing.T) {
			from, to := t.TempDir(), filepath.Join(t.TempDir(), "copy")
			must.Succeed(t, os.Mkdir(filepath.Join(from, "state"), 0o700))
			f := must.Get(os.Create(filepath.Join(from, "state", "log")))
			defer f.Close()
			must.Succeed(t, f.Truncate(c.size))
			for _, offset := range c.writes {
				must.Get(f.WriteAt([]byte("data"), offset))
			}
			must.Succeed(t, CopyDir(to, from))
			want, got := must.Get(os.ReadFile(f.Name())), must.Get(os.ReadFile(filepath.Join(to, "state", "log")))
			if !bytes.Equal(got, want) {
				t.Errorf("the copy of %d bytes differs, and has %d", len(want), len(got))
			}
		})
	}
}
