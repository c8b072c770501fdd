package engine

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestCloseSucceedsWithoutTheLockFile(t *testing.T) {
	opts := Options{Dir: t.TempDir(), Sync: skipSync}
	e, lock := open(t, opts), filepath.Join(opts.Dir, "LOCK")
	commit(t, e, "a", "1")
	must.Succeed(t, os.Remove(lock))
	must.Succeed(t, e.Close())
	if _, err := os.Stat(lock); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the lock file is left behind: %v", err)
	}
	if value, err := open(t, opts).Get([]byte("a")); err != nil || string(value) != "1" {
		t.Errorf("got %q, %v after reopening", value, err)
	}
}

func TestCloseReportsALockFileThatCannotBeRemoved(t *testing.T) {
	e := open(t, Options{Dir: t.TempDir(), Sync: skipSync})
	lock := filepath.Join(e.opts.Dir, "LOCK")
	must.Succeed(t, os.Remove(lock))
	must.Succeed(t, os.MkdirAll(filepath.Join(lock, "child"), 0o700))
	// Badger keeps only the text of an error.
	if err := e.Close(); err == nil || !strings.Contains(err.Error(), syscall.ENOTEMPTY.Error()) {
		t.Errorf("got %v, want the error of removing %s", err, lock)
	}
}
