package replication

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/replication/antientropy"
	"github.com/roundtabledb/roundtable/replication/receiver"
	"github.com/roundtabledb/roundtable/replication/sender"
)

// Metrics is what replication at one node measures. Counters count since the
// node started; a region's figure is the sum, or for lags the maximum, over its
// nodes.
type Metrics struct {
	Outgoing []Outgoing
	Incoming []Incoming
	// Links says for each other region whether it can be reached.
	Links map[string]bool
	// Claimants counts, for each other region, the refused processes that connect in its name.
	Claimants map[string]int
	// Drains is the replicas that are being deleted, in any region. Only the catalog leader has them.
	Drains []Drain
	// Paced is for how long backlogs and backfills have been slowed because they delayed this node's
	// clients.
	Paced time.Duration
	// Throttled is for how long batches have waited for the bandwidth cap, by region.
	Throttled map[string]time.Duration
}

// Drain is a replica that hands over its writes before it is deleted.
type Drain struct {
	Table, Region string
	// Unsent estimates how many changes are left.
	Unsent uint64
}

// Outgoing is what this node ships for one global table to one region.
type Outgoing struct {
	Table, GlobalID, Region string
	// Senders is how many partitions this node ships for, Scanning how many of
	// these have not come to following changes yet.
	Senders, Scanning int
	// Copied is how much of these partitions the region has been shipped since it joined, from 0 to 1.
	Copied float64
	// Pending is how many changes the region lacks, and Lag the age of the
	// oldest: DynamoDB's PendingReplicationCount, and ReplicationLatency as far
	// as it is still growing.
	Pending uint64
	Lag     time.Duration
	// Tombstones is how many deletions these partitions remember.
	Tombstones int64
	// Totals has the distribution of ReplicationLatency, among others.
	sender.Totals
}

// Incoming is what this node received for one global table from one region.
type Incoming struct {
	Table, GlobalID, Region string
	receiver.Counters
	// Compared is when this node last compared the whole table with the region, zero if it
	// did not.
	Compared time.Time
	// Comparing is the progress of a scheduled comparison on this node, from 0 to 1. It is 0 if there is none.
	Comparing float64
}

// Metrics returns what was measured so far, in order of table and region: for each
// global table that there is and each other region that has it, from the beginning,
// so that a counter is seen to rise from 0.
func (r *Replicator) Metrics() Metrics {
	m := Metrics{Links: map[string]bool{}, Throttled: map[string]time.Duration{}, Drains: r.drains()}
	m.Claimants = map[string]int{}
	m.Paced, _ = r.pacer.Limited()
	for region, l := range r.Links() {
		m.Links[region], m.Claimants[region] = l.Up(), len(l.Claimants())
		m.Throttled[region], _ = l.Throttled()
	}
	outgoing, incoming, compared := r.outgoing(), r.receiver.Counters(), r.repairer.Compared()
	comparing := r.repairer.Comparing()
	for source, name := range r.routes() {
		out := outgoing[source]
		out.Table, out.GlobalID, out.Region = name, source.TableID, source.Region
		m.Outgoing = append(m.Outgoing, out)
		m.Incoming = append(m.Incoming, Incoming{
			Table: name, GlobalID: source.TableID, Region: source.Region, Counters: incoming[source], Compared: compared[antientropy.Pair(source)],
			Comparing: comparing[antientropy.Pair(source)],
		})
	}
	slices.SortFunc(m.Outgoing, func(a, b Outgoing) int {
		return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Region, b.Region))
	})
	slices.SortFunc(m.Incoming, func(a, b Incoming) int {
		return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Region, b.Region))
	})
	return m
}

func (r *Replicator) drains() (all []Drain) {
	if !r.config.Cluster.Coordinator() {
		return nil
	}
	for _, t := range r.config.Cluster.State().Tables {
		if t.Global == nil {
			continue
		}
		for region, member := range t.Global.Members {
			if member.Draining() {
				all = append(all, Drain{Table: t.Name, Region: region, Unsent: member.Drain.Report.Unsent})
			}
		}
	}
	slices.SortFunc(all, func(a, b Drain) int {
		return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Region, b.Region))
	})
	return all
}

// routes is the name of each global table of this region, by its id and by each
// other region that has it. What is measured is measured for these.
func (r *Replicator) routes() map[receiver.Source]string {
	routes := map[receiver.Source]string{}
	for _, t := range r.config.Cluster.State().Tables {
		if t.Global == nil {
			continue
		}
		for region, member := range t.Global.Members {
			if member.Present && region != r.config.Self.Region {
				routes[receiver.Source{Region: region, TableID: t.Global.ID}] = t.Name
			}
		}
	}
	return routes
}

// dropMeters ends what was measured for tables and replicas that are gone.
func (r *Replicator) dropMeters() {
	routes := r.routes()
	gone := func(s receiver.Source) bool { _, ok := routes[s]; return !ok }
	r.mu.Lock()
	maps.DeleteFunc(r.mu.meters, func(s receiver.Source, _ *sender.Meter) bool { return gone(s) })
	r.mu.Unlock()
	r.receiver.Forget(gone)
}

func (r *Replicator) outgoing() map[receiver.Source]Outgoing {
	all := map[receiver.Source]Outgoing{}
	r.mu.Lock()
	for source, meter := range r.mu.meters {
		all[source] = Outgoing{Totals: meter.Totals()}
	}
	r.mu.Unlock()
	for at, s := range r.senders() {
		source := receiver.Source{Region: at.remote, TableID: s.table.Global.ID}
		out, status := all[source], s.Status()
		copied := 1.0
		if status.Phase != sender.Feed {
			out.Scanning++
			copied = s.copied(at)
		}
		out.Copied = (out.Copied*float64(out.Senders) + copied) / float64(out.Senders+1)
		out.Senders++
		out.Pending += status.Pending
		out.Tombstones += status.Tombstones
		out.Lag = max(out.Lag, status.Lag)
		all[source] = out
	}
	return all
}
