package tables

import (
	"maps"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// activationTime is ample for a table to become ACTIVE after its delay.
const activationTime = 3 * time.Second

// IndexDelay prolongs the creation and deletion of global secondary indexes, so that tests of an
// application can observe CREATING and DELETING. Its state is in the memory of one node, which must both
// receive the UpdateTable and lead the catalog.
//
// It is safe for concurrent use. A nil IndexDelay delays nothing.
type IndexDelay struct {
	delay time.Duration

	mu      sync.Mutex
	changes map[string]delayedChange // by table ID
}

type delayedChange struct {
	until time.Time
	epoch uint64
	// deleted is the index that the table's record has lost, or nil for a creation.
	deleted *schema.Index
}

// NewIndexDelay returns an IndexDelay that delays each change by at least delay.
func NewIndexDelay(delay time.Duration) *IndexDelay {
	return &IndexDelay{delay: delay, changes: map[string]delayedChange{}}
}

// Observe starts the delay if an update creates or deletes a GSI. Call it before the update commits,
// or the table could become ACTIVE first. Strong tables are not delayed, because another region may
// activate them.
func (d *IndexDelay) Observe(before *schema.Table, after *catalog.Table) {
	if d == nil || after.Strong != nil || len(before.Indexes) == len(after.Indexes) {
		return
	}
	c := delayedChange{until: time.Now().Add(d.delay), epoch: after.Epoch}
	for _, x := range before.Indexes {
		if after.Index(x.Name) == nil {
			c.deleted = &x
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.changes, func(_ string, old delayedChange) bool { return time.Since(old.until) > activationTime })
	d.changes[after.ID] = c
}

// Holds reports whether t must stay UPDATING.
func (d *IndexDelay) Holds(t *catalog.Table) bool {
	if d == nil || t.Status != catalog.Updating {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Now().Before(d.changes[t.ID].until)
}

// Deleting returns the index of t that is to be shown as DELETING, if any. It stays until the
// table is ACTIVE, so that a client can send its next update once the index is gone, but for at most
// activationTime after the delay.
func (d *IndexDelay) Deleting(t *catalog.Table) (schema.Index, bool) {
	if d == nil {
		return schema.Index{}, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.changes[t.ID]
	// A later update must not bring the index back, and a change of replicas keeps the epoch.
	if late := time.Since(c.until); late > activationTime || late >= 0 && (t.Status != catalog.Updating || t.Epoch != c.epoch) {
		delete(d.changes, t.ID)
		return schema.Index{}, false
	}
	if c.deleted == nil || t.Status != catalog.Updating || t.Index(c.deleted.Name) != nil { // the deletion may have failed to commit
		return schema.Index{}, false
	}
	return *c.deleted, true
}
