package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// CacheLimit caps the page cache that a process fills from now on, until it is closed.
type CacheLimit struct {
	dir string
	// These name the cgroup's files, and a line of its statistics.
	limit, usage, cache string
	lift                func() error
}

// LimitPageCache needs the right to create a memory cgroup. That limits all memory, so its limit follows the rest.
func (p *Process) LimitPageCache(bytes int64) (*CacheLimit, error) {
	dir, unified, leave, err := enterCgroup("memory", p.ID())
	if err != nil {
		return nil, err
	}
	l := &CacheLimit{dir: dir, limit: "memory.limit_in_bytes", usage: "memory.usage_in_bytes", cache: "cache"}
	if unified {
		l.limit, l.usage, l.cache = "memory.max", "memory.current", "file"
	}
	if err := l.adjust(bytes); err != nil {
		return nil, errors.Join(err, leave())
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		var err error
		for err == nil && loop.Sleep(ctx, 50*time.Millisecond) {
			err = l.adjust(bytes)
		}
		ended <- err
	}()
	l.lift = func() error {
		cancel()
		return errors.Join(<-ended, leave())
	}
	return l, nil
}

func (l *CacheLimit) adjust(bytes int64) error {
	usage, usageErr := l.read(l.usage, "")
	cached, err := l.Cached()
	if err := errors.Join(usageErr, err); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(l.dir, l.limit), fmt.Append(nil, max(0, usage-cached)+bytes), 0o644)
}

// Cached is the present size of that page cache.
func (l *CacheLimit) Cached() (int64, error) { return l.read("memory.stat", l.cache+" ") }

// read returns the number in the first line of a file that has a prefix.
func (l *CacheLimit) read(file, prefix string) (n int64, err error) {
	text, err := os.ReadFile(filepath.Join(l.dir, file))
	if err == nil {
		_, rest, _ := strings.Cut("\n"+string(text), "\n"+prefix)
		_, err = fmt.Sscan(rest, &n)
	}
	return n, err
}

// Close lifts the limit.
func (l *CacheLimit) Close() error { return l.lift() }
