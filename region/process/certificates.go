package process

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
)

// joinAndDiagnose joins the region, and meanwhile reports whether certificates are in the way.
func (p *Process) joinAndDiagnose(ctx context.Context) error {
	joining, cancel := context.WithCancel(ctx)
	var diagnosing sync.WaitGroup
	defer diagnosing.Wait()
	defer cancel()
	diagnosing.Go(func() { p.config.Node.Peers.Diagnose(joining, p.certificateTargets, p.dialTarget) })
	return p.join(ctx)
}

// certificateTargets lists the other nodes of the region and those of the linked regions.
func (p *Process) certificateTargets() []certs.Target {
	var all []certs.Target
	for _, id := range slices.Sorted(maps.Keys(p.node.Catalog().State().Nodes)) {
		if id != p.node.ID() {
			address, _ := p.node.AddressOf(id) // without one, the node counts as unreachable
			all = append(all, certs.Target{Region: p.node.Region(), Node: string(id), Address: address})
		}
	}
	for _, region := range p.replicator.LinkedRegions() {
		for _, address := range p.replicator.Addresses(region) {
			all = append(all, certs.Target{Region: region, Address: address})
		}
	}
	return all
}

// dialTarget takes the same route as the node's other connections to a target.
func (p *Process) dialTarget(ctx context.Context, t certs.Target) (net.Conn, error) {
	switch c, isRegional := &p.config, t.Region == p.node.Region(); {
	case isRegional && c.Node.Dial != nil:
		return c.Node.Dial(ctx, t.Address)
	case !isRegional && c.DialRemote != nil:
		return c.DialRemote(ctx, t.Region, t.Address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", t.Address)
}
