package group

import (
	"errors"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// guardedLog is the log as raft sees it. It keeps every entry that the state
// on disk might still need, whatever raft asks to delete: raft knows what it
// has handed to the state machine, but only a checkpoint knows what is durable.
//
// It hides the optional interfaces of the log beneath on purpose:
// raft.MonotonicLogStore and raft.CommitTrackingLogStore must stay unused.
type guardedLog struct {
	Log
	// runsAhead says whether entries may become durable after they are stored.
	runsAhead func(entries []*raft.Log) bool
	// committed is up to where entries are known to be committed: none of them may go.
	committed func() uint64
	// contradicted is told when a leader wants to replace one of them.
	contradicted func(index uint64)
	oldestOpen   func() (index uint64, ok bool)
	// keep, if set, reports whether no prefix may be deleted now.
	keep    func() bool
	durable atomic.Uint64
	// mayTruncate, if set, is Group.mayTruncate.
	mayTruncate func(before uint64) bool
	// record, if set, is Group.RecordTerms.
	record func(upTo uint64) (TermHistory, error)

	// away is VoterSpace.LocalFull, and refuses says whether that counts now. replaced is set
	// between the deletion of a suffix and what another leader has in its place: raft
	// has a wrong idea of its last entry if that is not taken.
	away     atomic.Bool
	refuses  func() bool
	replaced bool

	// unload, if set, is Options.Unload, and applied the index of the state.
	unload  func(*raft.Log)
	applied func() uint64
	// unloadQueued, if set, is Group.unloadQueued.
	unloadQueued func(*raft.Log)
	// prefetch, if set, is Group.prefetch.
	prefetch func([]*raft.Log)
	// timings, if set, measures the entries that are stored while leads is true.
	timings *timings
	leads   func() bool
}

func newGuardedLog(log Log, runsAhead func([]*raft.Log) bool, oldestOpen func() (uint64, bool), committed func() uint64) *guardedLog {
	return &guardedLog{Log: log, runsAhead: runsAhead, oldestOpen: oldestOpen, committed: committed, contradicted: func(uint64) {}}
}

// errContradicted is what raft is told when a leader's entries contradict what this
// peer has committed. No leader has such entries unless others have forgotten theirs.
var errContradicted = errors.New("the leader's entries conflict with entries this peer has committed")

// recentEntries is how far a follower may lag without its entries being read twice.
const recentEntries = 2

// GetLog reads an entry. Raft needs the data of an applied one only to send it.
func (l *guardedLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.Log.GetLog(index, entry)
	if err == nil && l.unload != nil && index+recentEntries < l.applied() {
		l.unload(entry)
	} else if err == nil && l.unloadQueued != nil {
		l.unloadQueued(entry)
	}
	return err
}

// StoreLogs appends entries, and returns when they are durable unless it may run
// ahead. It refuses those of another leader while the disk is full.
func (l *guardedLog) StoreLogs(entries []*raft.Log) error {
	if l.refuses != nil && l.refuses() && !l.replaced {
		return errAway
	}
	l.replaced = false
	if l.prefetch != nil {
		l.prefetch(entries)
	}
	ahead := l.runsAhead(entries)
	if l.timings != nil && l.leads() {
		return l.timings.store(l.Log, entries, ahead)
	}
	if ahead {
		return l.Log.StoreLogsAhead(entries)
	}
	return l.Log.StoreLogs(entries)
}

func (l *guardedLog) setDurable(index uint64) {
	for {
		old := l.durable.Load()
		if index <= old || l.durable.CompareAndSwap(old, index) {
			return
		}
	}
}

// DeleteRange deletes a suffix that another leader overwrites, or so much of a
// prefix as is no longer needed. The two cannot be confused: raft never deletes a
// prefix with the last entry in it. An overwritten entry was never committed, or the
// group has lost it.
//
// The entry at the durable index itself is kept, because raft wants to see the
// one before the first that it sends, and a snapshot ends there at the
// earliest. So is everything after a snapshot that is on its way to a peer.
func (l *guardedLog) DeleteRange(lo, hi uint64) error {
	if lo > l.committed() {
		l.replaced = true
		return l.Log.DeleteRange(lo, hi)
	}
	if last, err := l.LastIndex(); err != nil || hi >= last {
		l.contradicted(lo)
		return errors.Join(errContradicted, err)
	}
	if l.mayTruncate != nil && !l.mayTruncate(hi+1) {
		return nil
	}
	keep := min(hi+1, l.firstNeeded())
	if keep <= lo {
		return nil
	}
	if l.record != nil {
		_, _ = l.record(keep) // the log reports its own failure, and unreadable entries must go anyway
	}
	return l.Log.DeleteRange(lo, keep-1)
}

// firstNeeded returns the index of the first entry that must be kept.
func (l *guardedLog) firstNeeded() uint64 {
	keep := l.durable.Load()
	if index, ok := l.oldestOpen(); ok {
		keep = min(keep, index)
	}
	if l.keep != nil && l.keep() {
		return 0
	}
	return keep
}
