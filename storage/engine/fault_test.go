package engine

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
)

// failing opens an engine whose Fatal sends to the channel returned.
func failing(t *testing.T, opts Options) (*Engine, chan error) {
	t.Helper()
	fatal := make(chan error, 1)
	opts.Fatal = func(err error) { fatal <- err }
	if opts.StuckAfter == 0 {
		opts.StuckAfter = 50 * time.Millisecond
	}
	e, err := Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	return e, fatal
}

// fill commits until the engine refuses, and returns why.
func fill(e *Engine) error {
	value := make([]byte, 10_000)
	for i := 0; ; i++ {
		var b Batch
		b.Put(fmt.Appendf(nil, "k%08d", i), value)
		if err := e.Commit(&b); err != nil {
			return err
		}
	}
}

// Badger tries for ever to write a table that it cannot write. The engine says so
// and stops, and Close comes to an end.
func TestTablesCannotBeWritten(t *testing.T) {
	taken := func(dir string, do func(name string) error) error {
		var errs []error
		for i := range 500 {
			errs = append(errs, do(filepath.Join(dir, fmt.Sprintf("%06d.sst", i+1))))
		}
		return errors.Join(errs...)
	}
	for name, disk := range map[string]struct{ damage, mend func(dir string) error }{
		"the names of tables are taken": {
			func(dir string) error {
				return taken(dir, func(name string) error { return os.WriteFile(name, nil, 0o600) })
			},
			func(dir string) error { return taken(dir, os.Remove) },
		},
		"the directory is gone": {os.RemoveAll, func(dir string) error { return os.Mkdir(dir, 0o700) }},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "state")
			e, fatal := failing(t, Options{Dir: dir, MemoryBudget: minBudget, largeDelta: math.MaxInt, abandonAfter: 50 * time.Millisecond})
			if err := disk.damage(dir); err != nil {
				t.Fatal(err)
			}
			refused := fill(e)
			if err := <-fatal; !errors.Is(refused, err) {
				t.Errorf("Fatal was told %v, Commit %v", err, refused)
			}
			if err := e.Close(); err == nil {
				t.Error("Close hides that the state was not closed")
			}
			if err := disk.mend(dir); err != nil {
				t.Fatal(err)
			}
			_ = e.db.Close() // waits for what Close has left behind
		})
	}
}

// A disk that no longer answers stops the engine, wherever it is waited for.
func TestDiskHangs(t *testing.T) {
	var hangs atomic.Bool
	back := make(chan struct{})
	e, fatal := failing(t, Options{Dir: t.TempDir(), Sync: func(path string) error {
		if hangs.Load() {
			<-back
		}
		return syncPath(path)
	}})
	commit(t, e, "a", "1")
	hangs.Store(true)
	done := make(chan error)
	go func() { done <- e.Checkpoint() }()
	if err := <-fatal; !strings.Contains(err.Error(), "the data disk is stalled") {
		t.Errorf("Fatal was told %v", err)
	}
	close(back)
	<-done
	_ = e.Close() // in time, since the disk is back
}

// A disk that works, but slowly, is waited for.
func TestDiskIsSlow(t *testing.T) {
	var looks atomic.Int32
	looked := make(chan struct{})
	e, fatal := failing(t, Options{Dir: t.TempDir(), Sync: func(path string) error {
		switch {
		case strings.HasSuffix(path, ".mem"):
			<-looked
		case strings.Contains(path, "trial") && looks.Add(1) == 2:
			close(looked)
		}
		return syncPath(path)
	}, StuckAfter: time.Second})
	commit(t, e, "a", "1")
	checkpoint(t, e)
	if err := e.Close(); err != nil {
		t.Error(err)
	}
	select {
	case err := <-fatal:
		t.Error(err)
	default:
	}
}

// compacting is a Badger with a log of ours that compacts within milliseconds.
func compacting(t *testing.T, dir string, log badgerLog) (db *badger.DB, compact func()) {
	t.Helper()
	opts := badger.DefaultOptions(dir).WithMemTableSize(1 << 20).WithNumLevelZeroTables(2).WithNumLevelZeroTablesStall(50).
		WithValueThreshold(1 << 10).WithLogger(log)
	db, err := badger.OpenManaged(opts)
	if err != nil {
		t.Fatal(err)
	}
	ts := uint64(0)
	return db, func() {
		for range 4_000 {
			ts++
			txn := db.NewTransactionAt(ts, true)
			if err := txn.Set(fmt.Appendf(nil, "k%08d", ts), make([]byte, 1000)); err != nil {
				t.Fatal(err)
			}
			if err := txn.CommitAt(ts, nil); err != nil {
				return
			}
		}
	}
}

// What the engine reads out of Badger's log is still in there, and a compaction waits
// for what the engine does before a table.
func TestBadgerSaysWhatItCompacts(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	writes, failed := make(chan struct{}), make(chan error, 1)
	var gone sync.Once
	db, write := compacting(t, dir, badgerLog{
		to: discardLogger,
		failed: func(err error) {
			select {
			case failed <- err:
			default:
			}
		},
		writes: func(int) {
			gone.Do(func() {
				if err := os.Rename(dir, dir+" is gone"); err != nil {
					t.Error(err)
				}
				close(writes)
			})
		},
	})
	write()
	<-writes
	if err := <-failed; !strings.Contains(err.Error(), "compact") && !strings.Contains(err.Error(), "failed") {
		t.Error(err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	_ = db.Close()
}

func TestBadgerLog(t *testing.T) {
	var out bytes.Buffer
	var failures []string
	l := badgerLog{
		to:     slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelInfo})),
		failed: func(err error) { failures = append(failures, err.Error()) },
	}
	l.Debugf("a %d\n", 1)
	l.Infof("b %d\n", 2)
	l.Warningf("c %d\n", 3)
	l.Errorf("d %d\n", 4)
	l.Warningf(compactionFailed+" with error: %v", 5, 6)
	got := out.String()
	if strings.Contains(got, "a 1") || strings.Contains(got, "b 2") {
		t.Errorf("chatter came through: %s", got)
	}
	if !strings.Contains(got, "level=WARN msg=\"badger: c 3\"") || !strings.Contains(got, "level=ERROR msg=\"badger: d 4\"") {
		t.Errorf("got %s", got)
	}
	if len(failures) != 2 || !strings.HasSuffix(failures[0], "d 4") || !strings.HasSuffix(failures[1], "FAILED with error: 6") {
		t.Errorf("failures: %q", failures)
	}
}
