package process

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/region/admin/traffic"
	"github.com/roundtabledb/roundtable/region/service"
)

const (
	// A node that still waits for its region after reportWaitAfter reports that, and again every
	// reportWaitEvery.
	reportWaitAfter = 2 * time.Second
	reportWaitEvery = 5 * time.Second
	// responseTimeout is how long another node may take to respond.
	responseTimeout = time.Second
)

// reportWaiting logs what the node waits for, and shows it to operators and clients, until ctx ends.
func (p *Process) reportWaiting(ctx context.Context) {
	defer p.missing.Store(nil)
	for next := reportWaitAfter; loop.Sleep(ctx, next); next = reportWaitEvery {
		missing := p.lookForOthers(ctx)
		if ctx.Err() != nil {
			return
		}
		if previous := p.node.MovedFrom(); previous != "" {
			missing += fmt.Sprintf(`. This data directory was used at %s before, so the node finds others only through --seeds. If it is a copy, stop it and run "roundtable detach"`, previous)
		}
		if err := p.node.CheckAddress(); err != nil {
			missing += "; " + err.Error()
		}
		p.missing.Store(&missing)
		if p.node.Damage() == nil { // the node logs that itself
			p.config.Logger.Warn("waiting for the region to become available", "missing", missing)
		}
	}
}

// lookForOthers describes what keeps the node from joining its region.
func (p *Process) lookForOthers(ctx context.Context) string {
	if err := p.node.Damage(); err != nil {
		return err.Error()
	}
	region := p.node.Region()
	catalog, ok := p.node.Host().Group(cluster.CatalogGroup)
	if hindrance := p.node.BootstrapHindrance(); !ok && hindrance != "" {
		return hindrance
	}
	if gossip := p.config.Node.Gossip; !ok && gossip != nil && gossip.NoBootstrap {
		return fmt.Sprintf("region %s is not bootstrapped yet, or none of its nodes is reachable: with --no-bootstrap, this node waits for one of --seeds to be part of the region", region)
	}
	if !ok {
		return fmt.Sprintf("region %s is not bootstrapped yet, or none of its nodes is reachable: check that --expect nodes are running and can reach each other through --seeds", region)
	}
	members, err := catalog.Configuration()
	if err != nil {
		return fmt.Sprintf("region %s is unavailable: %v", region, err)
	}
	var away []string
	for _, m := range members.Members {
		if id := m.Peer.Node; id != p.node.ID() && !p.responds(ctx, id) {
			away = append(away, string(id))
		}
	}
	if len(away) == 0 {
		return fmt.Sprintf("region %s has not elected a catalog leader yet", region)
	}
	return fmt.Sprintf("region %s needs %d of the %d nodes that hold its catalog, and these are unreachable: %s",
		region, len(members.Members)/2+1, len(members.Members), strings.Join(away, ", "))
}

// responds reports whether another node is reachable.
func (p *Process) responds(ctx context.Context, id cluster.NodeID) bool {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	_, err := p.node.Transport().CallWait(ctx, id, transport.Control, transport.NodeStatus, cluster.CatalogGroup, nil)
	return err == nil
}

// ready returns why the node is not ready, or nil.
func (p *Process) ready() error { return p.readyIn(p.Clusters()) }

// regionReady is ready without regard to strong tables.
func (p *Process) regionReady() error { return p.readyIn(p.Clusters()[:1]) }

func (p *Process) readyIn(clusters hosted.List) error {
	if err := p.node.Damage(); err != nil {
		return err
	}
	if missing := p.missing.Load(); missing != nil {
		return fmt.Errorf("%s", *missing)
	}
	return clusters.Ready()
}

// Serving returns why a load balancer should send this node no requests, or nil. With strong, it
// also fails if another node of the region serves strong tables better.
func (p *Process) Serving(strong bool) error {
	if err := p.readyIn(nil); err != nil {
		return err
	}
	return p.traffic().Check(strong)
}

func (p *Process) traffic() *traffic.Monitor { return service.Use[*traffic.Monitor](&p.env) }
