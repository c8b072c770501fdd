package group

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage"
)

// A log-only peer has a sound log and no usable state. If Raft elects it, it replicates its log, but
// applies and proposes nothing, and IsLeader stays false.

var errLogOnly = storage.Errorf(storage.Unavailable, "group: this peer has no usable state")

// Damage returns Options.Damage.
func (g *Group) Damage() error { return g.opts.Damage }

// Relays reports whether Raft has elected this log-only peer.
func (g *Group) Relays() bool { return g.opts.LogOnly && g.raft.State() == raft.Leader }

// EndRelay makes another voter campaign, once it has the whole log of this log-only leader.
func (g *Group) EndRelay(ctx context.Context, to cluster.PeerID) error {
	if _, err := g.upToDate(ctx, to); err != nil {
		return err
	}
	return g.timeoutNow(to)
}
