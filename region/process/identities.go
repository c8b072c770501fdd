package process

import (
	"context"
	"fmt"
)

// IdentityDigest returns a hash of the node's copy of the identity store. It is 0 for an empty one.
func (p *Process) IdentityDigest() uint64 {
	if d := p.principals.Cached(); d != nil {
		return d.Digest()
	}
	return 0
}

// credentialsAgree returns an error unless every node of the region reports the same credentials as this one.
func (p *Process) credentialsAgree(ctx context.Context) error {
	reports := reportsOf[report](p.Clusters()[:1].Status(ctx)[0].Nodes)
	for _, id := range p.node.Catalog().State().NodeIDs() {
		switch report, ok := reports[id]; {
		case !ok:
			return fmt.Errorf("node %s is unreachable, so its credentials file cannot be compared", id)
		case report.Settings.Values["credentials"] != p.verifier.Digest():
			return fmt.Errorf("nodes %s and %s have loaded different credentials files", id, p.node.ID())
		}
	}
	return nil
}
