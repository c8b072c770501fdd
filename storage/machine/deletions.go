package machine

import (
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage/hlc"
)

// maxRecentDeletions bounds recentDeletions, to about 70 KB.
const maxRecentDeletions = 2048

// recentDeletions gives an absent key a version that is at or after its last deletion. A
// transactional read compares it between two rounds to detect a key that was written and
// deleted in between. Meta.GCFloor is such a version, but every deletion in the partition
// changes it. This one changes with the key's own deletion, and when the table overflows.
//
// It is not replicated state. Peers may answer differently, which costs the reader a round.
// It is safe for concurrent use.
type recentDeletions struct {
	mu sync.Mutex
	// byHash holds GCFloor as it was after a key's deletion. floor covers all other keys.
	byHash map[uint64]hlc.Timestamp
	floor  hlc.Timestamp
}

// record notes a deletion before it is committed. gcFloor includes it.
func (d *recentDeletions) record(key []byte, gcFloor hlc.Timestamp) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.byHash) >= maxRecentDeletions {
		clear(d.byHash)
		d.floor = gcFloor
	}
	if d.byHash == nil {
		d.byHash = map[uint64]hlc.Timestamp{}
	}
	d.byHash[xxhash.Sum64(key)] = gcFloor
}

// versionOf returns the version of a key that is absent in a view with the given GCFloor.
// It never exceeds that floor, so every write after the view has a greater version.
func (d *recentDeletions) versionOf(key []byte, gcFloor hlc.Timestamp) hlc.Timestamp {
	d.mu.Lock()
	defer d.mu.Unlock()
	return min(max(d.floor, d.byHash[xxhash.Sum64(key)]), gcFloor)
}
