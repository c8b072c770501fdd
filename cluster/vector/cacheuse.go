package vector

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/vector/ann"
)

// An index is undercached if the cache is full, and its searches have found more than a tenth of
// sampleLists lists missing in it. That is reported until the next sample, or for undercachedFor.
const (
	sampleLists    = 1000
	undercachedFor = 5 * time.Minute
)

// cacheUse samples how well the cache serves the searches of an index.
type cacheUse struct {
	lists, uncached  int
	undercachedUntil time.Time
}

func (u *cacheUse) note(e ann.Examined, cacheFull bool) {
	if u.lists += e.Lists; cacheFull {
		u.uncached += e.Uncached
	}
	if u.lists < sampleLists {
		return
	}
	undercached := u.uncached > u.lists/10
	if *u = (cacheUse{}); undercached {
		u.undercachedUntil = time.Now().Add(undercachedFor)
	}
}

func (u *cacheUse) undercached() bool { return time.Now().Before(u.undercachedUntil) }
