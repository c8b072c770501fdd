package archive

// Undo is Changes with each key's item at src.From in Old. That is the old image of the key's first
// change, so it depends on neither a snapshot nor earlier changes. A change without one is an error.
func (a *Archive) Undo(src *Source, keys Range) *Iterator {
	period := *src
	period.Snapshot = Snapshot{Start: src.From, End: src.Time, Undo: true}
	return &Iterator{archive: a, source: &period, keys: keys, base: src.From, mode: changesMode}
}
