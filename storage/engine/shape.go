package engine

import "github.com/roundtabledb/roundtable/storage/engine/internal/lsm"

const (
	// maxBaseTables is the most that the base level holds, in SSTables of level 0.
	maxBaseTables = 12
	// wideReserves is the free space, in reserves, that allows such a base level. Its merge with a full
	// level 0 takes about 15, and the rest is time to shrink it before the disk is tight.
	wideReserves = 24
)

// shape returns the state of the levels and their limits.
func (e *Engine) shape() lsm.Shape {
	if e.tree == nil {
		return lsm.BadgerShape(e.db)
	}
	return e.tree.Shape()
}

// fitShapeToDisk allows large levels while the disk has free space for their merges.
func (e *Engine) fitShapeToDisk() {
	if e.tree.MergingLevel0() {
		return // its output takes space only until it ends, and a lower limit would stop the flushes meanwhile
	}
	var maxBase int64
	s, spaceState, err := e.Space()
	if err == nil && spaceState == Ample && s.Free >= uint64(wideReserves*e.plan.reserve+e.sharedReserve.Load()) {
		maxBase = maxBaseTables * e.plan.level0Table
		if e.opts.baseLevel != 0 {
			maxBase = 3 * e.opts.baseLevel
		}
	}
	e.tree.SetMaxBase(maxBase)
}
