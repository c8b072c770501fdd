package rollback

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

const catchUpInterval = time.Second

// RepairerOptions configures a Repairer.
type RepairerOptions struct {
	Catalog       Catalog
	Host          Host
	Dispatcher    Dispatcher
	Detector      *Detector
	Joiner        Joiner
	CatalogClient CatalogClient
	// Go starts a goroutine that the node cancels and waits for when it closes.
	Go func(func(context.Context))
	// Fatal stops the node.
	Fatal  func(error)
	Logger *slog.Logger
}

// Repairer handles both sides of a rollback: this node lacks writes, or it holds writes that the
// others have lost.
type Repairer struct {
	opts RepairerOptions
	// restoring is set while a group's lost writes are being restored.
	restoring atomic.Bool
}

// NewRepairer returns a Repairer.
func NewRepairer(o RepairerOptions) *Repairer {
	return &Repairer{opts: o}
}

// Run clears each suspected rollback once this node has caught up, until ctx ends.
func (rep *Repairer) Run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-rep.opts.Detector.detected:
			rep.awaitCatchUp(ctx)
		case <-ctx.Done():
		}
	}
}

// awaitCatchUp returns when the suspicion is cleared. Meanwhile it logs which nodes are needed.
func (rep *Repairer) awaitCatchUp(ctx context.Context) {
	logged := ""
	for ctx.Err() == nil {
		loop.Sleep(ctx, catchUpInterval)
		if why := rep.waitingFor(); why != "" && why != logged {
			logged = why
			rep.opts.Logger.Warn(why)
		}
		if !rep.upToDate() {
			continue
		}
		if err := rep.opts.Detector.clear(); err != nil {
			rep.opts.Fatal(err)
			return
		}
		rep.opts.Logger.Info("caught up after disk rollback; voting again")
		return
	}
}

// upToDate reports whether every assigned peer exists and has everything that it may have
// acknowledged.
func (rep *Repairer) upToDate() bool {
	s, self := rep.opts.Catalog.State(), rep.opts.Joiner.NodeRecord()
	known, ok := s.Nodes[self.ID]
	if ok {
		self.OtherPeers = known.OtherPeers // it follows other clusters, with a delay
	}
	if !ok || *known != *self {
		return false // the catalog here may be older than the rollback
	}
	for id, p := range s.Groups {
		if peer, ok := p.PeerOn(self.ID); ok {
			if g, ok := rep.opts.Host.Group(id); !ok || g.Peer() != peer || g.Machine().Meta().ConfigIndex == 0 {
				return false
			}
		}
	}
	return len(rep.opts.Host.SuspectedRollbacks()) == 0
}

// waitingFor names the nodes that must answer before this one can vote again. It is empty if there
// are none.
func (rep *Repairer) waitingFor() string {
	if !rep.opts.Detector.Suspected() {
		return ""
	}
	var missing []cluster.NodeID
	for _, d := range rep.opts.Host.SuspectedRollbacks() {
		for _, peer := range d.Missing {
			missing = append(missing, peer.Node)
		}
	}
	if len(missing) == 0 {
		return ""
	}
	slices.Sort(missing)
	return fmt.Sprintf("disk rollback detected, and the nodes needed to catch up are unreachable: start %v", slices.Compact(missing))
}

// Explain says how a rollback keeps this node out of a group. It is empty if none does. Health checks
// show the text to anyone, so it names no table.
func (rep *Repairer) Explain(id cluster.GroupID) string {
	switch {
	case rep.opts.Host.Diverged(cluster.CatalogGroup):
		return fmt.Sprintf("the region's catalog was rolled back; this node has a diverged copy at revision %d, and its log names the tables that only it has",
			rep.opts.Catalog.State().Revision)
	case rep.opts.Host.Diverged(id):
		return fmt.Sprintf("group %s has lost writes in a disk rollback; this node is restoring them", id)
	}
	return rep.waitingFor()
}
