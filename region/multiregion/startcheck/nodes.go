package startcheck

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
)

// A restore restarts all nodes of a region. A node that finds another one past its check is therefore part of a
// rolling restart, and holds nothing.

// nodeTimeout bounds the wait for the other nodes.
const nodeTimeout = time.Second

var nodeMethod = rpc.Method[rpc.None, nodeReport]{Number: transport.StartCheck, Lane: transport.Control, Timeout: nodeTimeout}

// nodeReport is a wire format.
type nodeReport struct {
	// Confirmed says that the node has finished its check, or knows one that has.
	Confirmed bool `json:"confirmed,omitempty"`
	// Released says that it has stopped waiting for the other regions.
	Released bool `json:"released,omitempty"`
	// Start is the command.Batch.Start that it uses.
	Start uint64 `json:"start,omitempty"`
}

func (s *Service) serveNode(rpc.None) (nodeReport, error) {
	st := s.state.Load()
	return nodeReport{Confirmed: st == nil || st.confirmedByPeer, Released: st == nil || st.released(), Start: s.start.Load()}, nil
}

// collectReports returns the most advanced report of the other nodes, and adopts the start of those that are unconfirmed.
func (s *Service) collectReports(ctx context.Context) (best nodeReport) {
	n := s.env.Node()
	others := slices.DeleteFunc(n.Catalog().State().NodeIDs(), func(id cluster.NodeID) bool { return id == n.ID() })
	for r, err := range nodeMethod.Stream(ctx, n.Transport(), others, rpc.None{}) {
		if errors.Is(err, errcode.UnknownMethod) { // a rolling upgrade
			return nodeReport{Confirmed: true, Released: true}
		}
		if r.Confirmed {
			return r
		}
		s.adoptStart(r.Start)
		best.Released = best.Released || r.Released
	}
	return best
}

// agreeOnStart gives the running nodes one identifier of the region's start, so that it outlasts each of them but not
// all. They agree while writes still wait. It returns when ctx ends.
func (s *Service) agreeOnStart(ctx context.Context) {
	for backoff := (loop.Backoff{Min: retryWhileHeld, Max: time.Minute}); ctx.Err() == nil; loop.Sleep(ctx, backoff.Next()) {
		s.collectReports(ctx)
		// The time need not be right. It only has to differ from earlier starts.
		s.start.CompareAndSwap(0, uint64(time.Now().UnixNano()))
	}
}

// adoptStart keeps the earlier of two identifiers, so that a node that comes late does not replace the one in use.
func (s *Service) adoptStart(other uint64) {
	for own := s.start.Load(); other != 0 && (own == 0 || other < own); own = s.start.Load() {
		s.start.CompareAndSwap(own, other)
	}
}
