package diskread

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestReadsAreSlowWhileOverlapPays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Monitor
		for i, step := range []struct {
			reads       int
			waits, idle time.Duration
			slow        bool
		}{
			{1000, overhead, 0, false},
			{2, time.Second, 0, false}, // preempted
			{1, time.Millisecond, 0, true},
			{1000, time.Millisecond, 0, true},
			{50, 0, 0, true},
			{20, 0, 0, false},
			{30, 2 * overhead, expiry - 1, true},
			{0, 0, 1, false},
			{1, time.Millisecond, 0, true},
		} {
			for range step.reads {
				m.Record(step.waits)
			}
			if time.Sleep(step.idle); m.Slow() != step.slow {
				t.Errorf("step %d: Slow = %v", i, !step.slow)
			}
		}
	})
}

func TestCachedReadCountsAsNoWait(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := []byte{1}
	if _, err := f.Write(b); err != nil {
		t.Fatal(err)
	}
	if hit, _ := readCached(f, b, 0); !hit {
		t.Skip("the file system cannot tell what is cached")
	}
	var m Monitor
	for range 3 {
		m.Record(maxSample)
	}
	before := m.balance.Load()
	if err := m.ReadAt(f, b, 0); err != nil {
		t.Fatal(err)
	}
	if waited := time.Duration(m.balance.Load()-before) + overhead; waited != 0 {
		t.Errorf("recorded a wait of %v", waited)
	}
}

func TestSlowReadsReturnTheSame(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789"), 100)
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	read := func(size int, offset int64) ([]byte, error) {
		var m Monitor
		for range 3 {
			m.Record(maxSample)
		}
		b := make([]byte, size)
		if _, ok := readBlocking(f, b, offset); ok && !bytes.Equal(b, content[offset:][:size]) { // ReadAt finds all cached
			t.Errorf("a blocking read at %d returned %q", offset, b)
		}
		clear(b)
		return b, m.Load(f, offset, b)
	}
	var readers sync.WaitGroup
	for i := range 32 {
		readers.Go(func() {
			for range 20 {
				if b, err := read(100, int64(i)); err != nil || !bytes.Equal(b, content[i:i+100]) {
					t.Errorf("at %d: %q, %v", i, b, err)
				}
			}
		})
	}
	runtime.GC() // scans the stacks of readers that have no processor
	readers.Wait()
	if _, err := read(100, 950); !errors.Is(err, io.EOF) {
		t.Errorf("past the end: %v", err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := read(100, 0); !errors.Is(err, os.ErrClosed) {
		t.Errorf("closed file: %v", err)
	}
}
