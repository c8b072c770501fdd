package testkit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// maxListed bounds the causes in the error of a timeout.
const maxListed = 10

// await repeats check until nothing is pending. At the deadline of ctx, its error lists what is.
func await(ctx context.Context, what string, check func() (pending []string)) error {
	var causes []string
	for retry := (loop.Backoff{Min: 2 * time.Millisecond, Max: 100 * time.Millisecond}); ; {
		pending := check()
		if len(pending) == 0 {
			return nil
		}
		if ctx.Err() == nil || causes == nil { // an interrupted check knows less than the one before
			causes = pending
		}
		if !retry.Sleep(ctx) {
			break
		}
	}
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return context.Cause(ctx)
	}
	causes = slices.Compact(slices.Sorted(slices.Values(causes)))
	if len(causes) > maxListed {
		causes = append(causes[:maxListed], fmt.Sprintf("and %d more", len(causes)-maxListed))
	}
	return &statusError{http.StatusGatewayTimeout, fmt.Sprintf("timed out waiting for %s: %s", what, strings.Join(causes, "; "))}
}

// converge waits until all replicas are active and have the writes acknowledged before the call.
func (r *Regions) converge(ctx context.Context) error {
	if err := await(ctx, "convergence", r.differingIdentities); err != nil {
		return err
	}
	if err := r.awaitDelivery(ctx); err != nil || !r.mergesAttributes() {
		return err
	}
	// A region that cannot merge two states writes the item again, and that write must arrive too.
	return r.awaitDelivery(ctx)
}

// differingIdentities has a cause unless all regions have the same users, roles, policies and keys.
func (r *Regions) differingIdentities() (pending []string) {
	digests := map[uint64]bool{}
	for _, p := range r.Processes() {
		digests[p.IdentityDigest()] = true
	}
	if len(digests) > 1 {
		return []string{"the regions do not agree on the users and roles yet" + r.cutLinks()}
	}
	return nil
}

// mergesAttributes reports whether any item may have merge metadata.
func (r *Regions) mergesAttributes() bool {
	for _, p := range r.Processes() {
		for _, t := range p.Node().Catalog().State().Tables {
			if t.Global.MergeUsed() {
				return true
			}
		}
	}
	return false
}

// awaitDelivery waits for the writes made so far. It goes by each region's watermarks, not by item
// versions, so it also covers a write that is merged into an item with a newer version.
func (r *Regions) awaitDelivery(ctx context.Context) error {
	before, applied := time.Now(), r.strongPeers()
	return await(ctx, "convergence", func() (pending []string) {
		for region, p := range r.Processes() {
			for _, t := range p.Node().Catalog().State().Tables {
				if t.Global == nil && t.Strong == nil {
					continue
				}
				if t.Status != catalog.Active || !t.Global.Settled(region) {
					pending = append(pending, fmt.Sprintf("table %s: replicas are being added, changed or removed%s", t.Name, r.cutLinks()))
				} else if t.Strong == nil {
					pending = append(pending, r.undelivered(ctx, p, t, before)...)
				}
			}
		}
		return append(pending, r.laggingPeers(applied)...)
	})
}

// undelivered lists the replicas that lack settings of t, or writes which p acknowledged before a time.
func (r *Regions) undelivered(ctx context.Context, p *process.Process, t *catalog.Table, before time.Time) (pending []string) {
	source, key := p.Node().Region(), replication.WatermarkKey(t.Global)
	for _, target := range t.Global.Others(source) {
		requestedAt := time.Now()
		all, err := p.Replicator().Watermarks(ctx, source, link.WatermarkQuery{Target: target, Table: t.Global.ID})
		w, replica := all[key], r.replica(target, t.Name, key)
		reason := cmp.Or(w.Reason, "changes are still being sent")
		switch {
		case err != nil:
			reason = err.Error()
		case replica == nil:
			reason = "the regions do not agree on the replicas yet"
		case !hasSettings(replica.Global, t.Global):
			reason = "the regions do not agree on the table's settings yet"
		case slices.ContainsFunc(replica.Indexes, func(x schema.Index) bool { return x.Building }), replica.BuildsVectorIndex():
			reason = "an index is being built"
		case replica.Global.MergeUsed() && !r.configured(ctx, target, replica):
			reason = "the partitions do not have the table's settings yet"
		case w.Known && requestedAt.Add(-w.Age).After(before):
			continue
		}
		if cut, _ := r.wan.Way(source, target); cut {
			reason = "the link is cut"
		}
		pending = append(pending, fmt.Sprintf("table %s, from %s to %s: %s", t.Name, source, target, reason))
	}
	return pending
}

// replica returns a region's table, or nil unless it has the replicas that key stands for.
func (r *Regions) replica(region, table string, key uint64) *catalog.Table {
	p := r.Process(region)
	if p == nil {
		return nil
	}
	t := p.Node().Catalog().State().Tables[table]
	if t == nil || t.Global == nil || replication.WatermarkKey(t.Global) != key {
		return nil
	}
	return t
}

// configured reports whether the partitions of a region's table have its settings.
func (r *Regions) configured(ctx context.Context, region string, t *catalog.Table) bool {
	p := r.Process(region)
	return p != nil && p.Node().Maintenance.ApplySettings(ctx, t) == nil
}

// hasSettings reports whether a replica has the settings of another. They travel apart from the
// writes, so watermarks do not cover them.
func hasSettings(replica, source *catalog.Global) bool {
	for name, s := range source.Each {
		if !bytes.Equal(s.Value, replica.Each[name].Value) {
			return false
		}
	}
	return replica.Settings.Version == source.Settings.Version
}

// cutLinks returns a suffix for a message that names the links which are cut, if any.
func (r *Regions) cutLinks() (text string) {
	for _, link := range pairs(r.names, nil) {
		if cut, _ := r.wan.Way(link[0], link[1]); cut {
			text += fmt.Sprintf(", and the link between %s and %s is cut", link[0], link[1])
		}
	}
	return text
}

// strongPartition is a partition of a strong table.
type strongPartition struct {
	cluster, table string
	group          cluster.GroupID
}

// strongPeers returns the applied index of each partition of a strong table, by region.
func (r *Regions) strongPeers() map[strongPartition]map[string]uint64 {
	all := map[strongPartition]map[string]uint64{}
	r.eachStrongPeer(func(id strongPartition, _ *catalog.Table, region string, m *machine.Partition) {
		if all[id] == nil {
			all[id] = map[string]uint64{}
		}
		all[id][region] = m.Meta().AppliedIndex
	})
	return all
}

func (r *Regions) eachStrongPeer(visit func(id strongPartition, t *catalog.Table, region string, m *machine.Partition)) {
	for region, p := range r.Processes() {
		for _, n := range p.Clusters()[1:].Nodes() {
			for name, t := range n.Catalog().State().Tables {
				for _, partition := range t.Partitions {
					if g, ok := n.Peer(partition.Group); ok {
						visit(strongPartition{n.Region(), name, partition.Group}, t, region, g.Machine())
					}
				}
			}
		}
	}
}

// laggingPeers lists the peers that have not applied what another one had at the start. A write to a
// strong table is acknowledged before the third region has it.
func (r *Regions) laggingPeers(start map[strongPartition]map[string]uint64) (pending []string) {
	for id, peers := range r.strongPeers() {
		for region, applied := range peers {
			for _, wanted := range start[id] {
				if applied < wanted {
					pending = append(pending, fmt.Sprintf("table %s: %s is behind%s", id.table, region, r.cutLinks()))
				}
			}
		}
	}
	return pending
}

// expire waits until the items and records that are due at a time are deleted.
func (r *Regions) expire(ctx context.Context, at time.Time) error {
	applied := r.strongPeers()
	return await(ctx, "expiry, after the time was advanced", func() (pending []string) {
		for region, p := range r.Processes() {
			for _, n := range p.Clusters().Nodes() {
				for _, table := range n.Maintenance.ExpireNow(ctx, at) {
					pending = append(pending, fmt.Sprintf("table %s in %s", table, region))
				}
			}
		}
		return append(pending, r.unexpiredPeers(at, applied)...)
	})
}

// unexpiredPeers lists the peers of strong tables that hold items which are due, or lack writes from before the
// start, which may be due too. Only the leader deletes such items, and the other regions apply that later.
func (r *Regions) unexpiredPeers(at time.Time, start map[strongPartition]map[string]uint64) (pending []string) {
	r.eachStrongPeer(func(id strongPartition, t *catalog.Table, region string, m *machine.Partition) {
		if t.Expires == "" || t.Status != catalog.Active || !r.reachesLeader(region, slices.Collect(maps.Keys(start[id]))) {
			return
		}
		meta := m.Meta()
		behind := meta.AppliedIndex < slices.Max(slices.Collect(maps.Values(start[id]))) || meta.Settings == nil || !meta.Settings.Backfilled
		if due, err := m.Due(at.UnixMilli(), 1); behind || err != nil || len(due) > 0 {
			pending = append(pending, fmt.Sprintf("table %s in %s", id.table, region))
		}
	})
	return pending
}

// reachesLeader reports whether a region is sure to reach the leader of a group in three regions. Any two
// that are linked can elect one.
func (r *Regions) reachesLeader(region string, regions []string) bool {
	linked := func(a, b string) bool {
		cut, _ := r.wan.Way(a, b)
		return a == b || !cut
	}
	quorum := false
	for _, pair := range pairs(regions, nil) {
		if linked(pair[0], pair[1]) {
			quorum = true
			if !linked(region, pair[0]) || !linked(region, pair[1]) {
				return false
			}
		}
	}
	return quorum
}
