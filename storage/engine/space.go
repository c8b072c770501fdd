package engine

import "fmt"

// Space is the free and total size of a disk, in bytes.
type Space struct{ Free, Total uint64 }

// SpaceState classifies a disk's free space by the writes that it still allows.
type SpaceState uint8

// The states of a disk, from the most free space to the least.
const (
	// Ample means that there is plenty of free space.
	Ample SpaceState = iota
	// Low means that an operator should free space, but all writes still work.
	Low
	// Tight means that writes must not add data. The remaining space is for deletions, and for what Badger and the
	// log need to reclaim space.
	Tight
	// Full means that the disk should accept no writes that other nodes can take instead.
	Full
)

// String is the state's name in a status.
func (s SpaceState) String() string { return [...]string{"roomy", "low", "tight", "full"}[s] }

// levels holds the thresholds, in free bytes, below which a disk is Low, Tight and Full.
type levels struct{ low, tight, full uint64 }

// tightReserves is the free space that a large disk keeps, as a multiple of the reserve.
const tightReserves = 6

// levels derives the thresholds from the reserve, which is the space that Badger may need at any moment. A
// compaction needs several times that on a large disk, but on a small one no more than the disk holds.
func (p *plan) levels(total uint64) levels {
	reserve := uint64(p.reserve)
	tight := max(reserve*3/2, min(tightReserves*reserve, total/8))
	return levels{low: max(tight+reserve, min(4*tight, total/5), total/20), tight: tight, full: (reserve + tight) / 2}
}

// Space measures the disk. A store in memory is Ample.
func (e *Engine) Space() (Space, SpaceState, error) { return e.SpaceAfter(0) }

// SpaceAfter is Space, with the SpaceState that would be left after writing so many bytes.
func (e *Engine) SpaceAfter(bytes uint64) (Space, SpaceState, error) {
	if e.opts.InMemory {
		return Space{}, Ample, nil
	}
	s, err := e.opts.FreeSpace(e.opts.Dir)
	if err != nil {
		return s, Ample, fmt.Errorf("engine: free space: %w", err)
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
	return s, Ample, nil
}
