package globaltable

import (
	"maps"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/storage/hlc"
)

// removalTimer reports when a removal has waited long enough for another region to respond. It is safe
// for concurrent use.
type removalTimer struct {
	now func() time.Time

	mu struct {
		*sync.Mutex
		// futureSince is when overdue first met each version that lies in the future.
		futureSince map[hlc.Version]time.Time
	}
}

func newRemovalTimer(now func() time.Time, mu *sync.Mutex) *removalTimer {
	rt := &removalTimer{now: now}
	rt.mu.Mutex = mu
	rt.mu.futureSince = map[hlc.Version]time.Time{}
	return rt
}

// overdue reports whether a decision is older than farewell. A fast clock leaves a table's versions in
// the future, so the age of such a version counts from when this node first asked.
func (rt *removalTimer) overdue(decided hlc.Version) bool {
	if age := rt.now().Sub(time.UnixMilli(decided.Time.Millis())); age >= 0 {
		return age > farewell
	}
	rt.mu.Lock()
	defer rt.mu.Unlock()
	first, ok := rt.mu.futureSince[decided]
	if !ok {
		maps.DeleteFunc(rt.mu.futureSince, func(_ hlc.Version, at time.Time) bool { return time.Since(at) > 10*farewell })
		rt.mu.futureSince[decided] = time.Now()
	}
	return ok && time.Since(first) > farewell
}
