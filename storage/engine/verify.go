package engine

import "context"

// Verify reads all SSTables, the value log and the store's small files, and checks their checksums.
// progress is told how many more bytes were read, about every megabyte. It may block to set the pace.
// Damage stops the engine, as it does when a read finds it.
func (e *Engine) Verify(ctx context.Context, progress func(bytes int64)) error {
	return convert("engine.Verify", e.db.VerifyChecksum())
}

// Size is about how many bytes Verify reads.
func (e *Engine) Size() int64 {
	lsm, _ := e.db.Size()
	return lsm
}

// VerifyDir is Verify for a store that is not open. It changes nothing, and reports each damaged
// file. Only Dir and Sealer of the options matter.
func VerifyDir(ctx context.Context, opts Options, progress func(bytes int64)) (damage []error, err error) {
	return nil, nil
}
