package machine

import (
	"bytes"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// minScannedItems is the least number of Tend commands for which a scan costs less than lookups.
const minScannedItems = 16

// skipsPerStep is how many deletions and old versions the scan may pass for each key that it may read.
// After a mass deletion there can be millions between two items.
const skipsPerStep = 8

// backfillScan reads the items of an entry's Tend commands with one iterator, because those of a
// backfill are consecutive. That also keeps them out of the engine's cache. It never changes a result:
// apply does not commit within an entry, and looks up any key that the scan does not find.
type backfillScan struct {
	// steps is how many more keys it may read, in case the items are not consecutive. As in countMore,
	// the engine's deletion markers between them do not count.
	steps int
	view  *engine.View
	it    *engine.Iterator
}

// planBackfillScan is called before an entry's commands. While reads are slow, the items are prefetched instead.
func (a *applier) planBackfillScan(cmds [][]byte) {
	if s := a.meta.Settings; s == nil || s.Backfilled || a.p.engine.SlowReads() {
		return
	}
	items := 0
	for _, cmd := range cmds {
		if len(cmd) > 0 && command.KindOf(cmd) == command.Tend {
			items++
		}
	}
	if items >= minScannedItems {
		a.backfillScan.steps = 2 * items
	}
}

// storedForTend is stored for a Tend command.
func (a *applier) storedForTend(key []byte) (layout.Record, error) {
	s := &a.backfillScan
	if _, written := a.overlay[string(key)]; written || s.steps == 0 {
		return a.stored(key)
	}
	if s.view == nil {
		_, hi := layout.SectionRange(a.p.ks, layout.Items, &a.meta)
		s.view = a.p.engine.View()
		s.it = s.view.IterateBounded(layout.ItemKey(a.p.ks, key), hi, skipsPerStep*s.steps)
		s.next()
	}
	if record, ok := s.find(a.itemKey(key)); ok {
		return a.decodeStored(record)
	}
	return a.stored(key)
}

// find advances to a key, and returns a copy of its value. It leaves errors for the lookup to report.
func (s *backfillScan) find(key []byte) (record []byte, ok bool) {
	for s.steps > 0 && bytes.Compare(s.it.Key(), key) < 0 {
		s.next()
	}
	if s.steps == 0 || !bytes.Equal(s.it.Key(), key) {
		return nil, false
	}
	record, err := s.it.Value()
	return bytes.Clone(record), err == nil
}

func (s *backfillScan) next() {
	if s.steps--; !s.it.Next() {
		s.steps = 0
	}
}

func (s *backfillScan) close() {
	if s.view != nil {
		s.it.Close()
		s.view.Close()
	}
	*s = backfillScan{}
}
