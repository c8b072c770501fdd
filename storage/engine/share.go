package engine

// Requirements is what a store takes of resources that it may share with others in the process.
type Requirements struct {
	// Fixed is the memory that Badger is given when the store opens. Elastic is the rest of the
	// budget: the deltas and the value cache.
	Fixed, Elastic int64
	// Reserve is the disk space that Badger may need at any moment.
	Reserve int64
}

// Requirements returns the store's needs at its full budget.
func (e *Engine) Requirements() Requirements {
	full := e.opts.plan()
	elastic := 2*full.delta + full.cache
	return Requirements{Fixed: e.opts.MemoryBudget - elastic, Elastic: elastic, Reserve: full.reserve}
}

// Share limits the store to a positive fraction of its elastic memory, and makes Space allow
// for the disk reserve of other stores.
func (e *Engine) Share(fraction float64, otherReserve int64) {
	full := e.opts.plan()
	e.sharedReserve.Store(otherReserve)
	e.cache.resize(int64(fraction * float64(full.cache)))
	e.mu.Lock()
	defer e.mu.Unlock()
	e.plan.delta = int64(fraction * float64(full.delta))
}
