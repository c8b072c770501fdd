package machine

import (
	"errors"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/storage/engine"
)

// MaxPageGarbage is how many deletions and old versions a page or a step of a background scan may pass.
// A large one counts as several: see engine.Iterator.Skipped. It is high, 100 to 200 ms of work, because many
// applications read only the first page of a Query with a Limit.
const MaxPageGarbage = 500_000

// SpendGarbage lowers MaxGarbage by what a part of the page has passed, and reports whether that exceeds it.
func (r *PageRequest) SpendGarbage(passed int) (exceeded bool) {
	if r.MaxGarbage > 0 {
		exceeded, r.MaxGarbage = passed > r.MaxGarbage, max(1, r.MaxGarbage-passed)
	}
	return exceeded
}

func (p *Partition) garbageLimitOf(r *PageRequest) int {
	switch {
	case r.MaxGarbage > 0:
		return r.MaxGarbage
	case r.WithTombstones:
		return p.garbageLimit
	}
	return math.MaxInt
}

// closeIterator closes an iterator of the page, and counts its garbage.
func (b *pageBuilder) closeIterator(it *engine.Iterator) {
	if b.request.MaxGarbage > 0 {
		b.page.Garbage += it.Skipped()
	}
	it.Close()
}

func atGarbageLimit(it *engine.Iterator) bool { return errors.Is(it.Err(), engine.ErrSkipLimit) }

// resumeKey returns where an ascending scan continues after atGarbageLimit.
func resumeKey(it *engine.Iterator) []byte { return append(slices.Clone(it.Key()), 0) }
