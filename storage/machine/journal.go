package machine

import (
	"cmp"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// JournalSignalBytes is how much the journal grows between two signals of JournalChanged.
const JournalSignalBytes = 256 << 10

// journalChange records a change of an item. A new version of the same content is not a change.
func (a *applier) journalChange(key []byte, old *layout.Record, v hlc.Version, e *effect) {
	if !a.recorder.Active() || old.Holds(e.item) {
		return
	}
	millis := e.millis
	if millis == 0 || a.faults.OwnCommitTimes {
		millis = a.recorder.Clock()
	}
	if a.faults.SkipJournal && millis%10 == 0 {
		return
	}
	a.recorder.Append(&a.batch, journal.Record{
		Key: key, Version: v, Millis: millis,
		New: e.item, Old: old.Item, Existed: old.Exists, Expired: e.action == expire,
	})
}

// txnClock is the commit clock for locks and commit records, or 0 while their formats have no time.
func (a *applier) txnClock() int64 {
	if a.meta.ClusterVersion < command.VersionCommitTimes {
		return 0
	}
	return a.recorder.Clock()
}

// resolvedTime is below the commit time of every future change: a plain write takes the clock, and
// a transaction at least the time of its lock. It is negative while a lock has no time.
func (a *applier) resolvedTime() int64 {
	earliest := a.recorder.Clock()
	for _, lock := range a.locks.items {
		earliest = min(earliest, lock.millis)
	}
	return earliest - 1
}

// applyJournal executes a Journal command.
func (a *applier) applyJournal(req *command.JournalRequest, res *command.Result) {
	if req.Op == command.JournalTick || req.Op == command.JournalRegister {
		a.recorder.Observe(req.Millis)
	}
	reply := command.JournalReply{Clock: a.recorder.Clock(), Resolved: a.resolvedTime(), Locked: len(a.locks.items) > 0}
	if req.Op == command.JournalRegister && reply.Resolved < 0 {
		res.Err = storage.Errorf(storage.Unavailable, "a transaction from before the upgrade is still in progress")
	} else if req.Op != command.JournalTick {
		reply.Applied, res.Err = a.recorder.Execute(&a.batch, req, reply.Resolved)
	}
	if res.Err == nil {
		*res = reply.Result()
	}
}

// Journal returns the committed state of the change journal.
func (p *Partition) Journal() *journal.State { return p.journalState.Load() }

// CommitClock returns the commit clock as of the last applied entry.
func (p *Partition) CommitClock() int64 {
	s := p.Journal()
	if wall := p.meta.Load().WallMillis; wall != s.DiscardedClock {
		return max(wall, s.ClockFloor)
	}
	return s.ClockFloor
}

// ReadJournal is journal.Journal.Read. s must come from this partition's Journal.
func (p *Partition) ReadJournal(s *journal.State, from command.JournalOffset, maxBytes int64) (journal.Page, error) {
	page, err := p.journal.Read(s, from, maxBytes)
	if err != nil {
		err = p.readError(err)
	}
	return page, cmp.Or(p.usable(), err)
}

// JournalChanged is like Changed, but signals only a change of the journal's consumers, or growth by
// JournalSignalBytes. A reader that batches is thus not woken by every entry.
func (p *Partition) JournalChanged() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.journalChanged == nil {
		p.mu.journalChanged = make(chan struct{})
	}
	return p.mu.journalChanged
}

func (p *Partition) publishJournal(s *journal.State, consumersChanged bool) {
	if s == nil {
		return
	}
	if old := p.journalState.Swap(s); !consumersChanged && old.End.Bytes/JournalSignalBytes == s.End.Bytes/JournalSignalBytes {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.journalChanged != nil {
		close(p.mu.journalChanged)
		p.mu.journalChanged = nil
	}
}
