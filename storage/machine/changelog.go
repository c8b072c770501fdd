package machine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/storage/change"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// trimStep is how many records an entry trims in addition to twice the number it added. The log
	// therefore shrinks under load, with bounded work per entry.
	trimStep = 64
	// trimPacked replaces trimStep for records that can hold several changes, since trimming must read
	// them.
	trimPacked = 16
)

// changeRecord is the range of sequence numbers in one change log record.
type changeRecord struct {
	first, count uint64
	// write is the record's position in the batch.
	write int
}

// log appends a change to the change log if a consumer is registered.
func (a *applier) log(key []byte, v hlc.Version, tombstone, same bool) {
	a.meta.MaxTime = max(a.meta.MaxTime, v.Time)
	if len(a.consumers) == 0 {
		return
	}
	c := change.Change{Seq: a.meta.NextSeq, Key: key, Version: v, Tombstone: tombstone, TimeMillis: a.millis}
	a.meta.NextSeq++
	if a.level < command.VersionBatchedChanges {
		a.scratch = c.Append(a.scratch[:0])
		a.putChanges(changeRecord{first: c.Seq, count: 1}, a.scratch)
		return
	}
	c.Same = same
	a.changes.Add(&c)
	if a.changes.Full() {
		a.flushChanges()
	}
}

// flushChanges writes the buffered changes as one record. A record never spans entries.
func (a *applier) flushChanges() {
	first, count, head, rest := a.changes.Take(a.scratch[:0])
	if a.scratch = head; count > 0 {
		a.putChanges(changeRecord{first: first, count: count}, head, rest)
	}
}

func (a *applier) putChanges(r changeRecord, record ...[]byte) {
	r.write = a.batch.Insert(layout.ChangeKey(a.p.ks, a.p.group, r.first), record...)
	a.fresh = append(a.fresh, r)
	a.logged++
}

// trim deletes a bounded number of changes that all consumers have processed. It runs once per
// entry, so all peers delete the same.
func (a *applier) trim() error {
	next := a.meta.NextSeq
	for name, c := range a.consumers {
		if !isFence(name) {
			next = min(next, c.Seq+1)
		}
	}
	if a.meta.ClusterVersion < command.VersionBatchedChanges { // all records have one change
		upto := min(next, a.meta.FirstSeq+trimStep+2*uint64(a.logged))
		for ; a.meta.FirstSeq < upto; a.meta.FirstSeq++ {
			a.batch.Delete(layout.ChangeKey(a.p.ks, a.p.group, a.meta.FirstSeq))
		}
		return nil
	}
	for n := trimPacked + 2*a.logged + a.trimming.extra; n > 0 && a.meta.FirstSeq < next; n-- {
		count, err := a.changesAt(a.meta.FirstSeq)
		if err != nil {
			return err
		}
		if a.meta.FirstSeq+count > next {
			return nil // a consumer still needs part of the record
		}
		a.batch.Delete(layout.ChangeKey(a.p.ks, a.p.group, a.meta.FirstSeq))
		a.meta.FirstSeq += count
	}
	return nil
}

// changesAt returns the number of changes in the record that starts at first.
func (a *applier) changesAt(first uint64) (uint64, error) {
	i, found := slices.BinarySearchFunc(a.fresh, first, func(r changeRecord, first uint64) int { return cmp.Compare(r.first, first) })
	if found {
		return a.fresh[i].count, nil
	}
	record, _, err := a.p.engine.Find(layout.ChangeKey(a.p.ks, a.p.group, first))
	if err != nil {
		return 0, fmt.Errorf("read change log record %d: %w", first, err)
	}
	return change.Count(record)
}

// Changes returns up to limit changes after a sequence number, in order, without waiting. It
// returns ErrTrimmed if some were deleted, which happens to a registered consumer only if a split
// left out part of its backlog. Changes up to Meta.InheritedSeq may be outside the partition's range.
func (p *Partition) Changes(after uint64, limit int) ([]change.Change, error) {
	if err := p.serving(); err != nil {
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
		// The next change is in the middle of a record, or was trimmed.
		var first uint64
		if first, err = p.recordBefore(view, after+1); err == nil {
			changes, err = p.changes(view, first, next, after, limit)
		}
	}
	if err != nil {
		return nil, p.readError(err)
	}
	if len(changes) == 0 {
		return nil, cmp.Or(p.serving(), ErrTrimmed)
	}
	return changes, p.serving()
}

// fewChanges is how many changes are read without an iterator.
const fewChanges = 24

// changes returns the changes numbered above after, reading from the record that starts at first.
// It returns nothing if no record starts there.
func (p *Partition) changes(view *engine.View, first, next, after uint64, limit int) ([]change.Change, error) {
	// A reader that keeps up wants a few records, which are still in memory. An iterator would seek
	// in every SSTable for them.
	record := func() ([]byte, error) { return view.Get(layout.ChangeKey(p.ks, p.group, first)) }
	if min(uint64(limit), next-first) > fewChanges {
		it := view.Iterate(layout.ChangeKey(p.ks, p.group, first), layout.ChangeKey(p.ks, p.group, next), false)
		defer it.Close()
		record = func() ([]byte, error) {
			if !it.Next() || layout.Sequence(it.Key()) != first {
				return nil, cmp.Or(it.Err(), engine.ErrNotFound)
			}
			value, err := it.Value()
			return slices.Clone(value), err
		}
	}
	var changes []change.Change
	for len(changes) < limit && first < next {
		value, err := record()
		if errors.Is(err, engine.ErrNotFound) {
			break
		}
		if err != nil {
			return nil, err
		}
		begin := len(changes)
		if changes, err = change.AppendChanges(changes, first, value); err != nil {
			return nil, err
		}
		first += uint64(len(changes) - begin)
		if begin == 0 {
			changes = slices.DeleteFunc(changes, func(c change.Change) bool { return c.Seq <= after })
		}
	}
	return changes[:min(limit, len(changes))], nil
}

// recordBefore returns the start of the last record that starts before seq.
func (p *Partition) recordBefore(view *engine.View, seq uint64) (uint64, error) {
	it := view.Iterate(layout.ChangeKey(p.ks, p.group, p.meta.Load().FirstSeq), layout.ChangeKey(p.ks, p.group, seq), true)
	defer it.Close()
	if !it.Next() {
		return 0, it.Err()
	}
	return layout.Sequence(it.Key()), nil
}
