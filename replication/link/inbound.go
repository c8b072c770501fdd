package link

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage"
)

// With Options.Inbound, a process is accepted although no address of its region responds. This file has the
// checks that remain.

// checkInboundLocked refuses such a process if it is of another cluster, or if there is evidence of a copy.
func (l *Link) checkInboundLocked(c claim) error {
	self, remote := l.options.Self.Region, l.options.Remote
	switch known := l.options.Registry.Known(remote); {
	case known == "":
		return l.errUnconfirmed(c, "it has never reached them")
	case known != c.regionID:
		return storage.Validationf("%s knows another cluster as %s, and accepts a new one only once it can reach it at the link's addresses", self, remote)
	}
	for other := range l.claims.streams {
		if other.node != c.node || other == c || l.claims.streams[c] > 0 {
			continue
		}
		// The streams of a crashed predecessor time out sooner than this.
		if r, ok := l.claims.refusals[c]; !ok || time.Since(r.first) < refusalRetention {
			return l.errUnconfirmed(c, "another process of that node is still connected")
		}
		l.claims.markCopyLocked(c)
	}
	if l.claims.copies[c] {
		return storage.Validationf("%s has seen node %s of %s run twice. Stop the copy; if this is the original, then restart it", self, c.node, remote)
	}
	return nil
}

// reportInbound leaves a trace of each such process, because it may be a copy.
func (l *Link) reportInbound(c claim) {
	l.options.Events.Emit(cluster.Event{Kind: cluster.LinkEvent}, "Node %s of region %s is accepted without a check for copies.", c.node, l.options.Remote)
	l.options.Logger.Warn("link: accepted a node without a check for copies, as --inbound-remotes allows", "remote_region", l.options.Remote, "peer_node", c.node)
}

func (c *claims) markCopyLocked(of claim) {
	if len(c.copies) >= maxConfirmed {
		clear(c.copies)
	}
	c.copies[of] = true
}
