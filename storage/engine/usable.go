package engine

// Usable measures how many bytes may be added to the disk before it is Tight. It reports false for
// a store in memory, and if the disk cannot be measured.
func (e *Engine) Usable() (bytes uint64, ok bool) {
	s, _, err := e.Space()
	if err != nil || e.opts.InMemory {
		return 0, false
	}
	return s.Free - min(s.Free, e.plan.levels(s.Total).tight+uint64(e.sharedReserve.Load())), true
}
