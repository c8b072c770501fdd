package node_test

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

func TestComparisonOfSiblings(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		parent, err := r.nodes["a"].Splitter.Split(r.t.Context(), r.parent, nil, catalog.SplitManual)
		if err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(time.Second)
		child := parent.Split.Right
		_, others := r.roles(child)
		victim := r.nodes[others[0]]
		setStray := func(present bool) {
			if err := victim.SetStrayTTLEntry(r.peer(others[0], child).Machine(), present); err != nil {
				r.t.Error(err)
			}
		}
		var removeStray atomic.Bool
		var fullHashes atomic.Int32
		victim.RewriteIntegrityRequests(func(id cluster.GroupID, body []byte) []byte {
			if id == child && bytes.Contains(body, []byte(`"op":"hash"`)) {
				if !bytes.Contains(body, []byte(`"age"`)) {
					fullHashes.Add(1)
				}
				if removeStray.Swap(false) {
					setStray(false)
				}
			}
			return body
		})
		verifyClean := func(when string, wantFull bool) {
			r.verifyClean("a")
			if full := fullHashes.Swap(0) > 0; full != wantFull {
				r.t.Errorf("%s: used the full hash: %v", when, full)
			}
			time.Sleep(time.Second)
		}
		verifyClean("healthy", false)

		setStray(true)
		removeStray.Store(true) // after the scrub has scanned it
		verifyClean("with an outdated checksum", true)

		setStray(true)
		r.finds("a", finding.Finding{Kind: finding.DivergentPeer, Node: others[0], Group: child})
		r.repaired(2)
		fullHashes.Store(0)
		verifyClean("with a peer in its own keyspace", false)
	})
}

func TestSplitWaitsForASlowCheckpoint(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		_, others := r.roles(r.parent)
		for _, delay := range []time.Duration{61 * time.Second, 59 * time.Second} {
			r.nodes[others[0]].Transport().Handle(transport.SplitReady, func(_ cluster.NodeID, _ cluster.GroupID, _ []byte, reply transport.Reply) {
				time.AfterFunc(delay, func() { reply(nil, nil) })
			})
			if _, err := r.nodes["a"].Splitter.Split(r.t.Context(), r.parent, nil, catalog.SplitManual); (err == nil) != (delay < time.Minute) {
				r.t.Errorf("with a checkpoint of %v: %v", delay, err)
			}
		}
	})
}
