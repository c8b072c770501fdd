package replication

import (
	"maps"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
)

// passedChecks remembers the rollback checks of other regions that this one has passed. A restore
// restarts nodes, so until one restarts, a result holds even if its region is unreachable. It must
// not be stored, or a restore would bring it back.
type passedChecks struct {
	mu sync.Mutex
	// processes has the processesOf this region at each check.
	processes map[checkID]uint64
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
	if c.processes == nil {
		c.processes = map[checkID]uint64{}
	}
	for key, w := range tables {
		if w.Check == link.CheckPassed {
			c.processes[checkID{region, key}] = processes
		} else if w.Check.Pending() {
			delete(c.processes, checkID{region, key})
		}
	}
	if complete {
		maps.DeleteFunc(c.processes, func(id checkID, _ uint64) bool {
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
		then, passed := c.processes[checkID{region, key}]
		w.SourceIntact = passed && then == processes
		tables[key] = w
	}
}
