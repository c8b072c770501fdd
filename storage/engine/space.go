package engine

import "fmt"

// Space is how many bytes are left on a disk, and how many it has.
type Space struct{ Free, Total uint64 }

// Room says what may still be written where so much space is left.
type Room uint8

// The levels of Room, from plenty to none.
const (
	// Roomy is a disk that nobody has to think of.
	Roomy Room = iota
	// Low is one that an operator should look after: all works yet.
	Low
	// Tight is one on which nothing should grow any more. What is left is for
	// deletions and for what Badger and the log need to give their room back.
	Tight
	// Full is one that should take nothing that others can take.
	Full
)

// String is the level's name in a status.
func (r Room) String() string { return [...]string{"roomy", "low", "tight", "full"}[r] }

// levels are the bytes left below which a disk is no longer roomy, and so on.
type levels struct{ low, tight, full uint64 }

// tightReserves is how many times the reserve a large disk keeps free.
const tightReserves = 6

// levels follow from the reserve, which is what Badger may need at any moment. A
// compaction needs several times as much on a large disk, and no more than
// there is on a small one.
func (p *plan) levels(total uint64) levels {
	reserve := uint64(p.reserve)
	tight := max(reserve*3/2, min(tightReserves*reserve, total/8))
	return levels{low: max(tight+reserve, min(4*tight, total/5), total/20), tight: tight, full: (reserve + tight) / 2}
}

// Space measures the disk. A store in memory is Roomy.
func (e *Engine) Space() (Space, Room, error) { return e.SpaceAfter(0) }

// SpaceAfter is Space, with the Room that would be left after writing so many bytes.
func (e *Engine) SpaceAfter(bytes uint64) (Space, Room, error) {
	if e.opts.InMemory {
		return Space{}, Roomy, nil
	}
	s, err := e.opts.FreeSpace(e.opts.Dir)
	if err != nil {
		return s, Roomy, fmt.Errorf("engine: free space: %w", err)
	}
	l := e.plan.levels(s.Total)
	others := uint64(e.sharedReserve.Load()) + bytes
	switch {
	case s.Free < l.full+others:
		return s, Full, nil
	case s.Free < l.tight+others:
		return s, Tight, nil
	case s.Free < l.low+others:
		return s, Low, nil
	}
	return s, Roomy, nil
}
