package chaos

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
)

func TestFailedRunKeepsFilesButNoMounts(t *testing.T) {
	s := &Started{Dir: t.TempDir()}
	err := s.mount()
	if errors.Is(err, fault.ErrNotPermitted) {
		t.Skip(err)
	}
	defer func() {
		for _, d := range s.Mounted {
			if d.Close() == nil {
				t.Errorf("%s was still mounted", d.Dir)
			}
		}
	}()
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(s.Mounted[0].Dir, "state", "data")
	want := make([]byte, 300_000)
	copy(want[100_000:], "between holes")
	if err := errors.Join(os.Mkdir(filepath.Dir(name), 0o700), os.WriteFile(name, want, 0o600), s.Close(true)); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the kept file differs: %d bytes, %v", len(got), err)
	}
}
