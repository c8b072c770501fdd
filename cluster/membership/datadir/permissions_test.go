package datadir

import (
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"testing"
)

// After a start, the world-readable files in a data directory are accessible only to their owner, even in a
// subdirectory that links to another disk.
func TestMakePrivate(t *testing.T) {
	for name, c := range map[string]struct {
		foreign string
		dir     os.FileMode
	}{
		"a directory of the node's own": {"", 0o700},
		"one that it shares":            {"lost+found", 0o755},
	} {
		t.Run(name, func(t *testing.T) {
			dir, disk := filepath.Join(t.TempDir(), "data"), t.TempDir()
			chmod(t, disk, 0o755)
			file := func(name string, mode os.FileMode) {
				if err := os.WriteFile(name, nil, 0o600); err != nil {
					t.Fatal(err)
				}
				chmod(t, name, mode)
			}
			if err := os.MkdirAll(filepath.Join(dir, StateDir), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink(disk, filepath.Join(dir, LogDir)); err != nil {
				t.Fatal(err)
			}
			chmod(t, dir, 0o755)
			chmod(t, filepath.Join(dir, StateDir), 0o775)
			file(filepath.Join(dir, identityFile), 0o644)
			file(filepath.Join(dir, "audit.json"), 0o644)
			file(filepath.Join(dir, StateDir, "000001.sst"), 0o664)
			file(filepath.Join(dir, StateDir, "CHECKPOINT"), 0o400)
			file(filepath.Join(disk, "0000000001.log"), 0o644)
			if c.foreign != "" {
				file(filepath.Join(dir, c.foreign), 0o644)
			}
			if err := MakePrivate(dir, slog.New(slog.DiscardHandler)); err != nil {
				t.Fatal(err)
			}
			want := map[string]os.FileMode{
				dir: c.dir, disk: 0o700, filepath.Join(dir, StateDir): 0o700,
				filepath.Join(dir, identityFile):           0o600,
				filepath.Join(dir, "audit.json"):           0o600,
				filepath.Join(dir, StateDir, "000001.sst"): 0o600,
				filepath.Join(dir, StateDir, "CHECKPOINT"): 0o400,
				filepath.Join(disk, "0000000001.log"):      0o600,
			}
			if c.foreign != "" {
				want[filepath.Join(dir, c.foreign)] = 0o644
			}
			got := map[string]os.FileMode{}
			for name := range want {
				info, err := os.Stat(name)
				if err != nil {
					t.Fatal(err)
				}
				got[name] = info.Mode().Perm()
			}
			if !maps.Equal(got, want) {
				t.Errorf("modes\n%v, want\n%v", got, want)
			}
		})
	}
}

func chmod(t *testing.T, name string, mode os.FileMode) {
	t.Helper()
	if err := os.Chmod(name, mode); err != nil {
		t.Fatal(err)
	}
}
