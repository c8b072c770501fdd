package lsm

import (
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/storage/internal/compress"
)

// CompressNext rewrites one SSTable that was written without compression, and reports whether it has. Only one
// call at a time does so. pause is as in CompactNext.
//
// The SSTable has at most limit bytes. An iterator keeps the files that it reads, so unless keepBoth is set, the
// SSTable is one that none reads.
func (t *Tree) CompressNext(limit int64, keepBoth bool, pause func(awaited bool)) (bool, error) {
	if !t.compressing.CompareAndSwap(false, true) {
		return false, nil
	}
	defer t.compressing.Store(false)
	// The upper levels come last, because ordinary compactions may get there first.
	for level, tables := range slices.Backward(t.tablesByLevel()) {
		for _, s := range tables {
			if codecOf(s) != compress.None || s.Size() > limit || !keepBoth && references(s).Load() > 1 {
				continue
			}
			err := t.compact(func() (*compaction, error) {
				c := t.planRewriteLocked(level, s)
				c.throttle = pause
				return c, nil
			})
			if !errors.Is(err, ErrBusy) {
				return err == nil, err
			}
		}
	}
	return false, nil
}
