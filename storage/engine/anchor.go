package engine

import "bytes"

// In a store in memory, Badger runs the compactions itself.
//
// Badger may bring back what was deleted. It merges young tables of level 0 among
// themselves while an older one is on its way down, or is too large to take part, and
// drops a deletion when no level below has a table whose keys are around it. The older
// table, with what was deleted, is looked for on no level (levels.go,
// fillTablesL0ToL0 and checkOverlap).
//
// So there always is such a table. Each transaction sets witnessKey, which is above all
// other keys: every table of level 0 has it, and since it is never deleted, so has one
// below from the first compaction on. Until that is there, Badger is not told that it may
// discard anything.
//
// As all tables of level 0 overlap thereby, they also go down together, the oldest
// included.
type anchor int

const (
	adrift anchor = iota
	// sighted says that a table below level 0 has witnessKey. A merge that has looked
	// just before may still read up to where it may discard.
	sighted
	anchored
)

// holds looks for the table below level 0, as far as that is not known, and reports
// whether Badger may discard what is deleted. It is for the flusher's goroutine.
func (a *anchor) holds(e *Engine) bool {
	switch *a {
	case sighted:
		*a = anchored
	case adrift:
		for _, t := range e.db.Tables() {
			// Badger's keys end with a timestamp of 8 bytes.
			if t.Level > 0 && bytes.Equal(t.Right[:len(t.Right)-8], []byte(witnessKey)) {
				*a = sighted
				break
			}
		}
	}
	return *a == anchored
}
