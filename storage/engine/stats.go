package engine

// Stats describes the files of a store.
type Stats struct {
	// Bytes is the size of the SSTables, and of the value log at the last checkpoint.
	Bytes int64
	// PlainBytes is what Bytes would be without compression.
	PlainBytes int64
	// UncompressedBytes is the part of Bytes that was written before compression was allowed, and is still to be rewritten.
	UncompressedBytes int64
	// GarbageBytes estimates the part of Bytes that is overwritten or deleted. Checkpoints update it, so it
	// is too low for a while after Open.
	GarbageBytes int64
	// CompactionDebt is how many plain bytes wait to be merged into a lower level: all of level 0 once it
	// is due, and what the other levels hold beyond their targets.
	CompactionDebt int64
	// Level0Fill is the number of SSTables in level 0, relative to the number at which flushes wait.
	Level0Fill float64
	// Lookups counts the keys that were looked up in the SSTables since Open, for requests and for background work.
	Lookups int64
}

// Stats returns the current figures without reading the disk. They are 0 for a closed store, and
// the sizes are 0 for one in memory.
func (e *Engine) Stats() (s Stats) {
	if e.acquire() != nil {
		return s
	}
	defer e.release()
	s.Lookups = e.lookups.Load()
	shape := e.shape()
	levels := shape.Levels
	for i, l := range levels {
		switch {
		case i == 0 && l.NumTables >= shape.Level0Due:
			s.CompactionDebt += l.Size
		case i > 0 && i < len(levels)-1:
			s.CompactionDebt += max(0, l.Size-l.TargetSize)
		}
	}
	s.Level0Fill = float64(levels[0].NumTables) / float64(shape.Level0Limit)
	if e.tree == nil {
		return s
	}
	tables := e.tree.Sizes()
	s.Bytes, s.PlainBytes, s.UncompressedBytes = tables.Stored, tables.Plain, tables.Uncompressed
	s.GarbageBytes = int64(float64(e.estimator.garbage(tables.Plain))/s.CompressionRatio()) + e.collector.garbageBytes.Load()
	waiting, plain := e.collector.compression()
	s.Bytes, s.PlainBytes, s.UncompressedBytes = s.Bytes+e.collector.logBytes.Load(), s.PlainBytes+plain, s.UncompressedBytes+waiting
	return s
}

// CompressionRatio is PlainBytes divided by Bytes, and at least 1.
func (s Stats) CompressionRatio() float64 {
	return max(1, float64(s.PlainBytes)/float64(max(s.Bytes, 1)))
}
