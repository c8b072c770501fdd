package machine

import (
	"errors"

	"github.com/roundtabledb/roundtable/storage/change"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Limits on what the Trim commands of one entry delete, however many there are. They are part of
// the apply rules of command.VersionTrim.
const (
	trimBatch = 2048
	// conflictBatch is smaller because finding a conflict's age reads its whole item.
	conflictBatch = 64
)

// trimBudget tracks how many records the current entry may delete.
type trimBudget struct {
	// nextEvent and nextConflict are the next record numbers at the start of the entry.
	nextEvent, nextConflict uint64
	// extra raises the entry's limits for stream records, change records and tokens.
	extra                         int
	purgedEvents, purgedConflicts int
}

func newTrimBudget(m *layout.Meta) trimBudget {
	return trimBudget{nextEvent: m.NextEvent, nextConflict: m.NextConflict}
}

// trimLimit is how many expired records an entry deletes after adding some. Deleting twice as
// many as were added makes a backlog shrink at any write rate.
func (a *applier) trimLimit(added uint64) int {
	if a.level < command.VersionTrim {
		return trimStep
	}
	return trimStep + 2*int(added)
}

// applyTrim executes a Trim command.
func (a *applier) applyTrim(req command.TrimRequest, res *command.Result) (err error) {
	b := &a.trimming
	var deleted int
	now := a.millis
	if req.MinAgeMillis == 0 && a.level >= command.VersionVersionReset {
		now = maxTime.Millis() // records from before a reset of the partition clock are in the future
	}
	switch req.Target {
	case command.TrimExpired:
		b.extra = trimBatch
	case command.PurgeStream:
		deleted, err = a.journal.DeleteEvents(&a.batch, &a.meta, now, req.MinAgeMillis-1, trimBatch-b.purgedEvents)
		b.purgedEvents += deleted
		res.Applied = b.purgedEvents < trimBatch
	case command.PurgeConflicts:
		deleted, err = a.journal.DeleteConflicts(&a.batch, &a.meta, now, req.MinAgeMillis-1, conflictBatch-b.purgedConflicts)
		b.purgedConflicts += deleted
		res.Applied = b.purgedConflicts < conflictBatch
	}
	res.Seq = uint64(deleted)
	return err
}

// TrimDue reports whether the partition holds records that are past their retention at nowMillis:
// stream records, conflict records, consumed changes and journal blocks, or transaction tokens.
func (p *Partition) TrimDue(nowMillis int64) (bool, error) {
	if err := p.usable(); err != nil {
		return false, err
	}
	if p.Journal().Consumed() > 0 {
		return true, nil
	}
	m := p.meta.Load()
	tokensDue := func(m *layout.Meta, now int64) (bool, error) {
		if p.Recovering() {
			return false, nil
		}
		return p.tokens.tokensDue(m, now)
	}
	for _, check := range [...]func(*layout.Meta, int64) (bool, error){p.journal.EventsDue, p.journal.ConflictsDue, p.changesDue, tokensDue} {
		due, err := check(m, nowMillis)
		if errors.Is(err, engine.ErrNotFound) {
			return true, nil // a concurrent entry trimmed the oldest record, and may have left others
		}
		if err != nil {
			return false, p.readError(err)
		}
		if due {
			return true, nil
		}
	}
	return false, nil
}

func (p *Partition) changesDue(m *layout.Meta, _ int64) (bool, error) {
	needed := m.NextSeq
	for name, c := range *p.consumers.Load() {
		if !isFence(name) {
			needed = min(needed, c.Seq+1)
		}
	}
	if m.FirstSeq >= needed {
		return false, nil
	}
	record, err := p.engine.Get(layout.ChangeKey(p.ks, p.group, m.FirstSeq))
	if err != nil {
		return false, err
	}
	count, err := change.Count(record)
	return m.FirstSeq+count <= needed, err
}
