package process

import (
	"fmt"
	"net"

	"github.com/pires/go-proxyproto"
)

// Proxies lists the load balancers that name their clients with the PROXY protocol, as IP addresses or CIDR ranges.
type Proxies []string

// Validate rejects an entry that is neither an address nor a range.
func (p Proxies) Validate() error {
	_, err := p.policy()
	return err
}

// policy requires a header from the balancers. If it were optional, a client could send its own through a
// balancer that adds none. Other connections are served as they are.
func (p Proxies) policy() (proxyproto.ConnPolicyFunc, error) {
	policy, err := proxyproto.PolicyFromRanges(p, proxyproto.REQUIRE, proxyproto.SKIP)
	if err != nil {
		return nil, fmt.Errorf("expected IP addresses or CIDR ranges: %w", err)
	}
	return policy, nil
}

// Listener gives each connection of a balancer the address of its client. The list must be valid.
func (p Proxies) Listener(l net.Listener) net.Listener {
	if len(p) == 0 {
		return l
	}
	policy, _ := p.policy()
	return &proxyproto.Listener{Listener: l, ConnPolicy: policy, ReadHeaderTimeout: headerTimeout}
}
