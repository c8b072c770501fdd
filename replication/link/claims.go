package link

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// A copy of a disk has every secret of the original, but is not at its address. So a process that claims
// to be of a region is accepted only once the nodes at this side's addresses for that region confirm it.

const (
	// claimWait is how long a call waits for its check, which then continues without it.
	claimWait = 2500 * time.Millisecond
	// A check that has failed is not repeated for recheckAfter. One that has passed outlasts the caller's backoff.
	recheckAfter = 250 * time.Millisecond
	passedFor    = 2 * maxBackoff
	// A claimant is reported once it has been refused for reportAfter, which a node that is starting is
	// not, and until it has been silent for refusalRetention.
	reportAfter      = 2 * time.Second
	refusalRetention = 30 * time.Second
	// maxClaims bounds the checks and the claimants of a link, and maxConfirmed its confirmed nodes.
	maxClaims    = 64
	maxConfirmed = 1024
)

// Claimant is a process that claims to be of a region, and is refused.
type Claimant struct {
	Node     string `json:"node"`
	RegionID string `json:"regionId"`
	// Address is the host from which it connects.
	Address string `json:"address,omitempty"`
	Reason  string `json:"reason"`
}

type claim struct{ regionID, node, process string }

func claimOf(peer Identity) claim { return claim{peer.RegionID, peer.Node, peer.Process} }

// claimResult is the outcome of a check. A Validation error means that the claim is false, and any other that
// it could not be checked.
type claimResult struct {
	claim
	// inbound says that no address has responded, and that the operator allows that.
	inbound bool
	err     error
	at      time.Time
}

type claimCheck struct {
	last claimResult
	done chan struct{}
}

type refusal struct {
	Claimant
	first, last time.Time
}

func (r refusal) lasting() bool { return r.last.Sub(r.first) >= reportAfter }

// claims belongs to one Link, so a change of the addresses discards it.
type claims struct {
	sync.Mutex
	// accepted is by node. It lets a link outlast an outage of the opposite direction.
	accepted map[string]claimResult
	checks   map[claim]*claimCheck
	refusals map[claim]refusal
	// streams counts the open ones from the known cluster.
	streams map[claim]int
	// copies has the processes that stay refused while no address responds.
	copies map[claim]bool
}

func (c *claims) acceptLocked(r claimResult) {
	if len(c.accepted) >= maxConfirmed {
		clear(c.accepted)
	}
	c.accepted[r.node] = r
}

// replacesKnownCluster reports whether accepting a process would replace the cluster that is known as its region.
func (l *Link) replacesKnownCluster(c claim) bool {
	known := l.options.Registry.Known(l.options.Remote)
	return known != "" && c.regionID != "" && c.regionID != known
}

// acceptDialed accepts the process that has responded at one of the link's addresses.
func (l *Link) acceptDialed(ctx context.Context, peer Identity) error {
	if c := claimOf(peer); l.options.Members != nil && l.replacesKnownCluster(c) {
		if r := l.verify(ctx, c); r.err != nil {
			return r.err
		}
	} else {
		l.claims.Lock()
		l.claims.acceptLocked(claimResult{claim: c})
		l.claims.Unlock()
	}
	return l.options.Registry.Meet(ctx, peer)
}

// verify decides whether a process may speak for the link's region.
func (l *Link) verify(ctx context.Context, c claim) claimResult {
	newcomer := l.replacesKnownCluster(c)
	connected := newcomer && l.connectedTo(l.options.Registry.Known(l.options.Remote))
	reachable := l.options.Inbound && l.Up()
	l.claims.Lock()
	defer l.claims.Unlock()
	r, ok := l.claims.accepted[c.node]
	if newcomer || !ok || r.claim != c || r.inbound && reachable {
		r = l.awaitCheckLocked(ctx, c)
	}
	if r.err == nil && r.inbound {
		r.err = l.checkInboundLocked(c)
	}
	if r.err == nil && newcomer && (connected || len(l.claims.streams) > 0) { // a load balancer may hide it from the lookup
		r.err = l.errIncumbent(c)
	}
	return r
}

func (l *Link) connectedTo(regionID string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.mu.sessions, func(s *session) bool { return s.peer.RegionID == regionID })
}

func (c *claims) addStreams(of claim, n int) {
	c.Lock()
	defer c.Unlock()
	if c.streams[of] += n; c.streams[of] == 0 {
		delete(c.streams, of)
	}
}

// awaitCheckLocked releases the lock while it waits.
func (l *Link) awaitCheckLocked(ctx context.Context, c claim) claimResult {
	checks := l.claims.checks
	maps.DeleteFunc(checks, func(_ claim, k *claimCheck) bool { return isClosed(k.done) && time.Since(k.last.at) > passedFor })
	k := checks[c]
	if k == nil {
		k = &claimCheck{last: claimResult{err: l.errUnconfirmed(c, "they have not answered yet")}}
		if len(checks) >= maxClaims {
			return claimResult{err: l.errUnconfirmed(c, "too many other nodes are being checked")}
		}
	}
	if l.ctx.Err() != nil {
		return claimResult{err: l.errUnconfirmed(c, "the link is closed")}
	}
	if k.done == nil || isClosed(k.done) && k.last.err != nil && time.Since(k.last.at) >= recheckAfter {
		checks[c], k.done = k, make(chan struct{})
		l.done.Go(func() {
			r := l.checkClaim(c)
			newcomer := l.replacesKnownCluster(c)
			if r.err == nil && !r.inbound && !newcomer {
				l.disconnectPredecessor(c)
			}
			l.claims.Lock()
			defer l.claims.Unlock()
			switch {
			case r.inbound:
				if r.err = l.checkInboundLocked(c); r.err == nil && l.claims.accepted[c.node].claim != c {
					l.reportInbound(c)
				}
			case storage.KindOf(r.err) == storage.Validation && !newcomer:
				l.claims.markCopyLocked(c)
			}
			if r.claim, r.at = c, time.Now(); r.err == nil && !newcomer {
				l.claims.acceptLocked(r)
			}
			k.last = r
			close(k.done)
		})
	}
	done := k.done
	l.claims.Unlock()
	loop.Wait(ctx, claimWait, done)
	l.claims.Lock()
	return k.last
}

// checkClaim asks the link's addresses. For a process that would replace the known cluster, it asks all of them,
// because any may still be the known cluster's.
func (l *Link) checkClaim(c claim) claimResult {
	known, newcomer := l.options.Registry.Known(l.options.Remote), l.replacesKnownCluster(c)
	var confirmed, denied, incumbent bool
	var failure, unknown string
	for a := range l.lookup(l.ctx, c.node) {
		switch id := a.from.RegionID; {
		case a.err != nil:
			failure = cmp.Or(failure, transport.OutageReason(a.err))
		case id != c.regionID && id != "" && c.regionID != "":
			denied, incumbent = true, incumbent || newcomer && id == known
		case a.process != nil:
			confirmed, denied = confirmed || *a.process == c.process, denied || *a.process != c.process
		default:
			unknown = "the nodes there are not connected to it"
		}
		if confirmed && !newcomer {
			break
		}
	}
	switch {
	case incumbent && confirmed:
		return claimResult{err: l.errIncumbent(c)}
	case confirmed:
		return claimResult{}
	case denied:
		return claimResult{err: storage.Validationf(`another cluster answers at the addresses that %[1]s has for %[2]s. `+
			`Stop this one, or if the region has moved, run "roundtable region link %[2]s HOST:PORT..." in %[1]s`, l.options.Self.Region, l.options.Remote)}
	case l.options.Inbound && unknown == "" && l.ctx.Err() == nil:
		return claimResult{inbound: true}
	}
	return claimResult{err: l.errUnconfirmed(c, cmp.Or(unknown, failure))}
}

func (l *Link) errUnconfirmed(c claim, why string) error {
	return storage.Errorf(storage.Unavailable, "%s cannot confirm node %s at its addresses for %s: %s", l.options.Self.Region, c.node, l.options.Remote, why)
}

func (l *Link) errIncumbent(c claim) error {
	return storage.Validationf(`the cluster that %[1]s knows as %[2]s is still running. Stop one of the two, or choose this one with `+
		`"roundtable region link %[2]s --accept %[3]s" in %[1]s`, l.options.Self.Region, l.options.Remote, c.regionID)
}

// noteClaim records whether a call from a host was accepted.
func (l *Link) noteClaim(c claim, host string, err error) {
	l.claims.Lock()
	defer l.claims.Unlock()
	if err == nil {
		delete(l.claims.refusals, c)
		return
	}
	l.pruneClaimantsLocked()
	old, ok := l.claims.refusals[c]
	if !ok && len(l.claims.refusals) >= maxClaims {
		return
	}
	r := refusal{Claimant{Node: c.node, RegionID: c.regionID, Address: host, Reason: err.Error()}, cmp.Or(old.first, time.Now()), time.Now()}
	if l.claims.refusals[c] = r; r.lasting() && !old.lasting() {
		l.options.Events.Emit(cluster.Event{Kind: cluster.LinkEvent}, "Node %s at %s claims to be of region %s, and is refused.", c.node, host, l.options.Remote)
		l.options.Logger.Warn("link: refused a node that claims to be of another region", "remote_region", l.options.Remote, "peer_node", c.node, "address", host, "error", err)
	}
}

func (l *Link) pruneClaimantsLocked() {
	maps.DeleteFunc(l.claims.refusals, func(_ claim, r refusal) bool { return time.Since(r.last) > refusalRetention })
}

// Claimants lists the processes that keep connecting in the name of the link's region, and are refused.
func (l *Link) Claimants() (all []Claimant) {
	l.claims.Lock()
	defer l.claims.Unlock()
	l.pruneClaimantsLocked()
	for _, r := range l.claims.refusals {
		if r.lasting() {
			all = append(all, r.Claimant)
		}
	}
	return DistinctClaimants(all)
}

// DistinctClaimants sorts a list in place, and keeps one reason for each claimant.
func DistinctClaimants(all []Claimant) []Claimant {
	order := func(a, b Claimant) int {
		return cmp.Or(cmp.Compare(a.RegionID, b.RegionID), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Address, b.Address))
	}
	slices.SortFunc(all, order)
	return slices.CompactFunc(all, func(a, b Claimant) bool { return order(a, b) == 0 })
}

// disconnectPredecessor closes the connections to an earlier process of a confirmed node, and has the senders
// check the region again. The node may have been restored, and a dead connection takes seconds to time out.
func (l *Link) disconnectPredecessor(c claim) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.mu.sessions {
		if old := claimOf(s.peer); old.regionID == c.regionID && old.node == c.node && old.process != c.process {
			s.cancel(storage.Errorf(storage.Unavailable, "link: node %s has restarted", c.node))
			close(l.mu.reached)
			l.mu.reached = make(chan struct{})
		}
	}
}

// disconnect closes the connections to a refused process. It has some if a name or load balancer has been
// pointed elsewhere since.
func (l *Link) disconnect(c claim, cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.mu.sessions {
		if claimOf(s.peer) == c {
			s.cancel(cause)
		}
	}
}
