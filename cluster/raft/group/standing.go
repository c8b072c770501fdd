package group

// FirstIndex is the index of the first entry in the peer's log, or 0 if that is unknown. A follower
// that lacks an earlier entry needs a snapshot.
func (g *Group) FirstIndex() uint64 {
	index, err := g.opts.Log.FirstIndex()
	if err != nil {
		return 0
	}
	return index
}

// RefusesEntries reports whether this follower refuses its leader's entries for lack of disk space.
func (g *Group) RefusesEntries() bool { return g.refusesEntries() }
