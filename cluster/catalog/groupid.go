package catalog

import (
	"math/rand/v2"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// A rollback of the catalog also rolls back its counter of group IDs, but not the time. An ID is
// therefore at least the Unix time in microseconds.
const (
	// minTimedGroup (1978) and maxTimedGroup (2100) bound the times that are used. Between them IDs
	// have 13 hexadecimal digits, so shard IDs sort as strings, and JavaScript reads them exactly.
	minTimedGroup = 1 << 48
	maxTimedGroup = 4_102_444_800_000_000
	// maxGroupLead is how far the counter may be ahead of a correct clock.
	maxGroupLead = 5 * time.Second
	// maxGroupSkip bounds the random step that replaces an unusable time. Beyond maxTimedGroup there
	// is room for three million such steps in 13 digits, and for 36 million below 2^53.
	maxGroupSkip = 1 << 28
)

// UseClock makes group IDs unique even across a rollback of the catalog. Without it they are
// consecutive. Call it before the first Update.
func (c *Catalog) UseClock(now func() time.Time) { c.now = now }

// NewGroup gives out a group id that was never used.
func (t *Txn) NewGroup() cluster.GroupID {
	if t.now != nil {
		t.head.NextGroup, t.now = firstGroup(t.head.NextGroup, t.now()), nil
	}
	id := t.head.NextGroup
	t.head.NextGroup++
	return id
}

// firstGroup returns the first ID of a transaction, which is at least counter.
func firstGroup(counter cluster.GroupID, now time.Time) cluster.GroupID {
	if now.After(time.UnixMicro(minTimedGroup)) && now.Before(time.UnixMicro(maxTimedGroup)) &&
		counter <= cluster.GroupID(now.Add(maxGroupLead).UnixMicro()) {
		return max(counter, cluster.GroupID(now.UnixMicro()))
	}
	// The clock is wrong or unknown, or was ahead earlier. Two histories that continue from the same
	// counter then differ by chance.
	return max(counter, minTimedGroup) + rand.N[cluster.GroupID](maxGroupSkip)
}
