package globaltable

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// handover is how far a draining replica is with sending its writes to one region.
type handover struct {
	unsent uint64
	// partial says that some partitions did not respond, and are missing in unsent.
	partial bool
	// blocked says that nothing can be sent to the region now.
	blocked bool
	// detail says what remains to be done. It is empty when the handover is complete.
	detail string
	// lastError is the last error of a sender.
	lastError string
}

// bestHandover is the handover that is closest to letting this region leave.
func (d *drainer) bestHandover(ctx context.Context, t *catalog.Table) (handover, error) {
	drain := t.Global.Members[d.local.self].Drain
	best, everywhere := handover{detail: "waiting for another replica"}, true
	for i, region := range t.Global.Others(d.local.self) {
		h, err := d.handoverTo(ctx, t, region)
		if err != nil {
			return handover{}, err
		}
		switch {
		case h.detail != "":
			everywhere = false
		case slices.Contains(drain.Successors, region):
			return h, nil
		default:
			h.detail = fmt.Sprintf("waiting for %s to confirm that it keeps its replica", region)
		}
		if i == 0 || best.blocked && !h.blocked || best.blocked == h.blocked && h.unsent < best.unsent {
			best = h
		}
	}
	if everywhere && drain.Request.Region == d.local.self {
		return handover{}, nil // nothing has to be passed on, so DeleteTable needs no response
	}
	return best, nil
}

// handoverTo asks the senders of all partitions how far they are toward a region.
func (d *drainer) handoverTo(ctx context.Context, t *catalog.Table, region string) (handover, error) {
	all, err := d.progress(ctx, t.Global.ID, region)
	if err != nil {
		return handover{}, err
	}
	set, byGroup := t.Global.ReplicaSetID(), map[uint64]Progress{}
	for _, p := range all {
		// Two nodes may lead one partition for a moment. A sealed fence is true on either.
		if p.Set == set && p.Registered && !byGroup[p.Group].Fenced {
			byGroup[p.Group] = p
		}
	}
	blocker := d.blocker(t, region)
	h, fenced, verified := handover{blocked: blocker != ""}, len(t.Partitions) > 0, true
	for _, partition := range t.Partitions {
		p, ok := byGroup[uint64(partition.Group)]
		h.unsent, h.partial, h.lastError = h.unsent+p.Unsent, h.partial || !ok, cmp.Or(h.lastError, p.Trouble)
		fenced, verified = fenced && p.Fenced, verified && !p.Asking
	}
	switch {
	case h.partial:
		h.detail = "waiting for partitions that do not answer, whose changes are not counted"
	case !fenced:
		h.detail = "waiting for all partitions to stop writes and finish their transactions"
	case h.unsent > 0 && h.blocked:
		h.detail = blocker
	case h.unsent > 0 && h.lastError != "":
		h.detail = fmt.Sprintf("waiting for %s to accept changes", region)
	case h.unsent > 0:
		h.detail = fmt.Sprintf("sending changes to %s", region)
	case t.Global.Members[region].Status != catalog.ReplicaActive:
		h.detail = fmt.Sprintf("waiting for the backfill of %s", region)
	case !verified && !h.blocked:
		h.detail = fmt.Sprintf("checking that %s was not rolled back", region)
	}
	return h, nil
}

// blocker says why nothing can be sent to a region, or "" if it can.
func (d *drainer) blocker(t *catalog.Table, region string) string {
	switch {
	case slices.Contains(t.Paused, region):
		return fmt.Sprintf("replication with %s is paused", region)
	case !d.peers.linked(region) || !d.peers.link(region).Up():
		return fmt.Sprintf("%s is unreachable", region)
	}
	return ""
}
