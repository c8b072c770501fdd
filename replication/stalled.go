package replication

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/replication/globaltable"
)

// stalled returns one of this node's stalled senders toward a region for each table that has any.
func (r *Replicator) stalled(remote string) []globaltable.Progress {
	byTable := map[string]globaltable.Progress{}
	for at, s := range r.senders() {
		if at.remote != remote {
			continue
		}
		// The choice must not depend on the map's order, or the reported reason would keep changing.
		if p := (globaltable.Progress{Status: s.Status()}); p.Stalled() && p.Trouble > byTable[p.TableID].Trouble {
			byTable[p.TableID] = p
		}
	}
	return slices.Collect(maps.Values(byTable))
}
