package machine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/storage/change"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/version"
)

const (
	// trimStep is how many records an entry trims beyond as many as it added twice
	// over: the log shrinks even while writes go on, and no entry does much.
	trimStep = 64
	// trimPacked is trimStep where a record can have more than one change, so that
	// it has to be looked at.
	trimPacked = 16
)

// changeRecord is a record of the change log: the number of its first change and how
// many it has.
type changeRecord struct{ first, count uint64 }

// log notes what happened to a key, if anybody follows.
func (a *applier) log(key []byte, v version.Version, tombstone, same bool) {
	a.meta.MaxTime = max(a.meta.MaxTime, v.Time)
	if len(a.consumers) == 0 {
		return
	}
	c := change.Change{Seq: a.meta.NextSeq, Key: key, Version: v, Tombstone: tombstone, TimeMillis: a.millis}
	a.meta.NextSeq++
	if a.level < command.SecondLevel {
		a.scratch = c.Append(a.scratch[:0])
		a.putChanges(changeRecord{c.Seq, 1}, a.scratch)
		return
	}
	c.Same = same
	a.changes.Add(&c)
	if a.changes.Full() {
		a.flushChanges()
	}
}

// flushChanges ends a record of changes. No record is of two entries.
func (a *applier) flushChanges() {
	first, count, head, rest := a.changes.Take(a.scratch[:0])
	if a.scratch = head; count > 0 {
		a.putChanges(changeRecord{first, count}, head, rest)
	}
}

func (a *applier) putChanges(r changeRecord, record ...[]byte) {
	a.batch.Put(changeKey(a.p.ks, a.p.group, r.first), record...)
	a.fresh = append(a.fresh, r)
	a.logged++
}

// trim deletes changes that every consumer is done with, a bounded number of
// them. It runs once per entry, so that it does the same on every peer.
func (a *applier) trim() error {
	next := a.meta.NextSeq
	for name, c := range a.consumers {
		if !isFence(name) {
			next = min(next, c.Seq+1)
		}
	}
	if a.meta.Level < command.SecondLevel { // all records have one change
		upto := min(next, a.meta.FirstSeq+trimStep+2*uint64(a.logged))
		for ; a.meta.FirstSeq < upto; a.meta.FirstSeq++ {
			a.batch.Delete(changeKey(a.p.ks, a.p.group, a.meta.FirstSeq))
		}
		return nil
	}
	for n := trimPacked + 2*a.logged + a.trimming.extra; n > 0 && a.meta.FirstSeq < next; n-- {
		count, err := a.changesAt(a.meta.FirstSeq)
		if err != nil {
			return err
		}
		if a.meta.FirstSeq+count > next {
			return nil // somebody needs the rest
		}
		a.batch.Delete(changeKey(a.p.ks, a.p.group, a.meta.FirstSeq))
		a.meta.FirstSeq += count
	}
	return nil
}

// changesAt is how many changes the record has that begins with the one given.
func (a *applier) changesAt(first uint64) (uint64, error) {
	i, found := slices.BinarySearchFunc(a.fresh, first, func(r changeRecord, first uint64) int { return cmp.Compare(r.first, first) })
	if found {
		return a.fresh[i].count, nil
	}
	record, _, err := a.p.engine.Find(changeKey(a.p.ks, a.p.group, first))
	if err != nil {
		return 0, fmt.Errorf("the changes from %d on: %w", first, err)
	}
	return change.Count(record)
}

// Changes returns changes after a sequence number, in order, at most limit
// of them. It returns none when there are none yet, and ErrTrimmed when some that
// were asked for are no longer kept, which cannot happen to a registered
// consumer that asks from where it stands.
func (p *Partition) Changes(after uint64, limit int) ([]change.Change, error) {
	if err := p.usable(); err != nil {
		return nil, err
	}
	next := p.meta.Load().NextSeq
	if after+1 >= next || limit <= 0 {
		return nil, nil
	}
	view := p.engine.View()
	defer view.Close()
	changes, err := p.changes(view, after+1, next, after, limit)
	if err == nil && len(changes) == 0 {
		// The next one is in the midst of a record, or gone.
		var first uint64
		if first, err = p.recordBefore(view, after+1); err == nil {
			changes, err = p.changes(view, first, next, after, limit)
		}
	}
	if err != nil {
		return nil, p.readError(err)
	}
	if len(changes) == 0 {
		return nil, ErrTrimmed
	}
	return changes, p.usable()
}

// changes reads records from the one that begins with first on, and returns what is
// after a number. It returns nothing if there is no such record.
func (p *Partition) changes(view *engine.View, first, next, after uint64, limit int) ([]change.Change, error) {
	it := view.Iterate(changeKey(p.ks, p.group, first), changeKey(p.ks, p.group, next), false)
	defer it.Close()
	var changes []change.Change
	for len(changes) < limit && it.Next() && sequenceOf(it.Key()) == first {
		value, err := it.Value()
		if err != nil {
			return nil, err
		}
		begin := len(changes)
		if changes, err = change.AppendChanges(changes, first, slices.Clone(value)); err != nil {
			return nil, err
		}
		first += uint64(len(changes) - begin)
		if begin == 0 {
			changes = slices.DeleteFunc(changes, func(c change.Change) bool { return c.Seq <= after })
		}
	}
	return changes[:min(limit, len(changes))], it.Err()
}

// recordBefore is where the last record begins that does so before a change.
func (p *Partition) recordBefore(view *engine.View, seq uint64) (uint64, error) {
	it := view.Iterate(changeKey(p.ks, p.group, 0), changeKey(p.ks, p.group, seq), true)
	defer it.Close()
	if !it.Next() {
		return 0, it.Err()
	}
	return sequenceOf(it.Key()), nil
}

// sequenceOf is the number in a changeKey.
func sequenceOf(key []byte) uint64 {
	r := codec.Reader{Rest: key[sectionSize+8:]}
	return r.Uint64()
}
