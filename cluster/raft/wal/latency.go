package wal

import (
	"errors"
	"io/fs"
	"sync"
	"time"
)

// A disk is slow once its syncs have taken slowSync or more for slowFor, with no pause longer than
// slowGap between them. It stays slow until that has not been so for slowHold.
const (
	slowSync = 500 * time.Millisecond
	slowFor  = 8 * time.Second
	slowGap  = 2 * time.Second
	slowHold = time.Minute
	// minSlowSyncs keeps a single stall, which a commit and a probe may both see, from counting.
	minSlowSyncs = 3
	// idleProbe is below slowFor, so that idle nodes whose disks slow down together all know it
	// before the first one acts.
	idleProbe = 4 * time.Second
)

// Latency describes the recent syncs of the log's disk.
type Latency struct {
	// Last is how long the latest sync took.
	Last time.Duration
	// Suspect is set for a moment after any slow sync.
	Suspect bool
	// Slow is set if syncs have been slow for several seconds within the last minute.
	Slow bool
}

type latencyMeter struct {
	onSync func(time.Duration) // may be nil

	mu       sync.Mutex
	last     time.Duration
	lastEnd  time.Time
	slowSeen time.Time
	// The latest run of slow syncs.
	runStart, runEnd time.Time
	runSyncs         int
}

// sync makes a file durable and records how long that took.
func (m *latencyMeter) sync(f File) error {
	start := time.Now()
	err := f.Sync()
	end := time.Now()
	if m.onSync != nil {
		m.onSync(end.Sub(start))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last, m.lastEnd = end.Sub(start), end
	if m.last < slowSync {
		return err
	}
	if start.Sub(m.runEnd) > slowGap {
		m.runStart, m.runSyncs = start, 0
	}
	m.runEnd = end
	if m.runSyncs++; m.runSyncs >= minSlowSyncs && end.Sub(m.runStart) >= slowFor {
		m.slowSeen = end
	}
	return err
}

// Latency returns the current assessment of the log's disk.
func (l *Log) Latency() Latency {
	m := &l.committer.latency
	m.mu.Lock()
	defer m.mu.Unlock()
	return Latency{
		Last:    m.last,
		Suspect: m.last >= slowSync || time.Since(m.runEnd) <= slowGap,
		Slow:    time.Since(m.slowSeen) < slowHold,
	}
}

// Probe measures a sync if commits are too rare to judge the disk by. Call it once a second, and
// not after Close. It writes to the lock file, whose content has no meaning, so that no commit
// queues behind it.
func (l *Log) Probe() error {
	m := &l.committer.latency
	m.mu.Lock()
	idle := time.Since(m.lastEnd) >= idleProbe
	m.mu.Unlock()
	if !idle && !l.Latency().Suspect || !l.options.Sync {
		return nil
	}
	f, err := l.fs.Open(l.path(lockName))
	if errors.Is(err, fs.ErrNotExist) {
		f, err = l.fs.Create(l.path(lockName))
	}
	if err != nil {
		return err
	}
	if _, err = f.WriteAt([]byte{0}, 0); err == nil {
		err = m.sync(f)
	}
	return errors.Join(err, f.Close())
}
