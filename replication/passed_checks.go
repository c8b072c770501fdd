package replication

import (
	"maps"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
)

// passedChecks remembers the rollback checks of other regions that this one has passed. A restore
// restarts nodes, so until one restarts, a result holds even if its region is unreachable. It must
// not be stored, or a restore would bring it back.
type passedChecks struct {
	mu  sync.Mutex
	all map[checkID]passedCheck
}

// passedCheck has the processesOf this region at a check, and when this node first learned of it.
type passedCheck struct {
	processes uint64
	at        time.Time
}

// checkID names the checking region, and a table by its WatermarkKey.
type checkID struct {
	region string
	key    uint64
}

// processesOf identifies the set of a region's processes.
func processesOf(state *catalog.State) (sum uint64) {
	for _, n := range state.Nodes {
		sum += n.Process
	}
	return sum
}

// update records a region's watermarks at this one. complete says that they are those of all tables.
func (c *passedChecks) update(region string, tables map[uint64]link.Watermark, complete bool, processes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil {
		c.all = map[checkID]passedCheck{}
	}
	for key, w := range tables {
		id := checkID{region, key}
		if old, ok := c.all[id]; w.Check == link.CheckPassed && (!ok || old.processes != processes) {
			c.all[id] = passedCheck{processes, time.Now()}
		} else if w.Check.Pending() {
			delete(c.all, id)
		}
	}
	if complete {
		maps.DeleteFunc(c.all, func(id checkID, _ passedCheck) bool {
			_, listed := tables[id.key]
			return id.region == region && !listed
		})
	}
}

// markIntact sets SourceIntact in this region's watermarks at another.
func (c *passedChecks) markIntact(region string, tables map[uint64]link.Watermark, processes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, w := range tables {
		if check, ok := c.all[checkID{region, key}]; ok && check.processes == processes {
			age := time.Since(check.at)
			w.SourceIntact, w.SourceIntactAge = true, age-age/1000 // clock rates differ
			tables[key] = w
		}
	}
}
