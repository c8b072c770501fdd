package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// lab is where goals are measured.
type lab struct {
	settings settings
	progress *progress
	rows     []judge.Row
	// self is this program, binary the one that is measured. dir is for this run
	// alone and goes at its end.
	self, binary, dir string
	// goal is the one that is being measured; opened is what it has started.
	goal      int
	benchmark string // the name of that goal
	opened    []io.Closer
	folder    int

	rounds           int
	warmUp, duration time.Duration
	keys             int

	dynaliteProgram string
	noDynalite      error
}

func newLab(s settings) (*lab, error) {
	l := &lab{
		settings: s, progress: newProgress(os.Stderr),
		rounds: 5, warmUp: time.Second, duration: 3 * time.Second, keys: 10_000,
	}
	if s.quick {
		l.rounds, l.warmUp, l.duration, l.keys = 3, 200*time.Millisecond, 800*time.Millisecond, 2_000
	}
	if s.rounds > 0 {
		l.rounds = s.rounds
	}
	if s.duration > 0 {
		l.duration = s.duration
	}
	var err error
	if l.self, err = os.Executable(); err != nil {
		return nil, err
	}
	if l.binary, err = filepath.Abs(s.binary); err != nil {
		return nil, err
	}
	if _, err := os.Stat(l.binary); err != nil {
		return nil, fmt.Errorf("make build-optimized first: %w", err)
	}
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(s.dir, "run-")
	if err != nil {
		return nil, err
	}
	l.dir, err = filepath.Abs(dir)
	return l, err
}

// newDir makes a folder for a server.
func (l *lab) newDir(name string) (string, error) {
	l.folder++
	dir := filepath.Join(l.dir, fmt.Sprintf("%d-%s", l.folder, name))
	return dir, os.MkdirAll(dir, 0o755)
}

// keep remembers what must be closed when the goal is done.
func (l *lab) keep(c io.Closer) { l.opened = append(l.opened, c) }

// cleanUp ends what a goal has started and removes what that has stored.
func (l *lab) cleanUp() error {
	var errs []error
	for _, c := range slices.Backward(l.opened) {
		errs = append(errs, c.Close())
	}
	l.opened = nil
	entries, err := os.ReadDir(l.dir)
	errs = append(errs, err)
	for _, e := range entries {
		errs = append(errs, os.RemoveAll(filepath.Join(l.dir, e.Name())))
	}
	return errors.Join(errs...)
}

func (l *lab) close() error { return errors.Join(os.RemoveAll(l.dir), os.RemoveAll(l.sharedDir())) }

// sharedDir is for data that several goals of a run use.
func (l *lab) sharedDir() string { return l.dir + "-shared" }

// closer makes a function what lab.keep takes.
type closer func() error

// Close calls c.
func (c closer) Close() error { return c() }
