package engine

import "github.com/roundtabledb/roundtable/storage/engine/internal/lsm"

// Section is a range of keys that is used, and therefore stored, in a special way. See Options.Section.
type Section = lsm.Section

// The kinds of Section.
const (
	// IndexSection has small keys that are read in ranges.
	IndexSection = lsm.Index
	// LogSection has keys that are appended in ascending order, never change, and are deleted from the start.
	LogSection = lsm.Log
)

// compressNext rewrites an SSTable from before compression was allowed, and reports whether it has.
func (e *Engine) compressNext(pause func(awaited bool)) (bool, error) {
	if !e.opts.Compress() || e.tree.Sizes().Uncompressed == 0 {
		return false, nil
	}
	_, spaceState, err := e.Space()
	return e.tree.CompressNext(e.spareBytes(), err == nil && spaceState == Ample, pause)
}
