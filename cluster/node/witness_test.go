package node_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func (r *splitRig) independent(at cluster.NodeID, id cluster.GroupID) bool {
	return r.nodes[at].Host().Independent(r.peer(at, id))
}

func (r *splitRig) keep(id cluster.NodeID) {
	_, err := r.nodes["a"].Verify(r.t.Context(), nil, integrity.VerifyOptions{Keep: id}, nil)
	clustertest.Must(r.t, err)
}

func (r *splitRig) replaceDisk(id cluster.NodeID) {
	r.stop(id)
	r.dirs[id] = ""
	r.start(3, id)
	r.isReady(abc...)
}

func TestOneCompletePeerRebuildsTwo(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		leader, others := r.roles(r.parent)
		r.lose(leader, "3")
		r.lose(others[0], "3")
		stop := r.keepWriting("a")
		v := r.verify("a")
		stop()
		if len(v.Findings) != 2 || slices.ContainsFunc(v.Findings, func(f finding.Finding) bool { return f.Node == others[1] }) {
			r.t.Errorf("verification: %+v", v)
		}
		r.repaired(1)
	})
}

func TestLeaderThatLacksItemsDoesNotFillANewDisk(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		leader, others := r.roles(r.parent)
		r.lose(leader, "3")
		r.replaceDisk(others[0])
		r.await("the finding", func() bool { return len(r.nodes[leader].Checker.Status().Findings) > 0 })
		r.repaired(1)
		if f := r.nodes[others[0]].Checker.Status().Findings; len(f) > 0 {
			r.t.Errorf("the new disk has received the loss: %+v", f)
		}
	})
}

func TestLeaderThatLacksItemsDoesNotSplit(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		leader, _ := r.roles(r.parent)
		r.lose(leader, "3")
		partitions := 1
		if _, err := r.nodes[leader].Splitter.Split(r.t.Context(), r.parent, nil, catalog.SplitManual); err == nil {
			partitions = 2 // the next leader has done it
		}
		r.await("the finding", func() bool { return len(r.nodes[leader].Checker.Status().Findings) > 0 })
		r.repaired(partitions)
	})
}

func TestCopyIsNoSecondWitness(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		leader, others := r.roles(r.parent)
		r.alter(leader, "3")
		r.replaceDisk(others[0])
		r.intact(others[0], 1, "old")
		r.finds("a", finding.Finding{Kind: finding.NoMajority, Group: r.parent})

		_, err := r.nodes[leader].Splitter.Split(r.t.Context(), r.parent, nil, catalog.SplitManual)
		clustertest.Must(r.t, err)
		for _, id := range abc {
			r.intact(id, 2, "old")
		}
		time.Sleep(time.Second) // a peer that lacks the children's first entries would get a snapshot after the restart
		r.stopAll()
		r.start(3, abc...)
		r.isReady(abc...)
		r.intact("a", 2, "old")
		r.verify("a")
		_, k := key(r.t, r.orders("a"), "3")
		child := r.orders("a").Find(k).Group
		if !r.independent(leader, child) || r.independent(others[0], child) || !r.independent(others[1], child) {
			r.t.Fatal("the child has not inherited the origins, or a peer was overwritten")
		}

		kept := r.peer(others[1], child).Machine()
		r.keep(others[1])
		r.repaired(2)
		if r.peer(others[1], child).Machine() != kept || !r.independent(others[0], child) {
			r.t.Error("the chosen copy was replaced, or equal peers do not count as witnesses again")
		}
	})
}

func TestPeersKeepServingIfNoneIsComplete(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.lose("a", "3")
		r.lose("b", "3")
		r.lose("c", "4")
		v := r.verify("a")
		if len(v.Findings) != 3 || slices.ContainsFunc(v.Findings, func(f finding.Finding) bool {
			return f.Kind != finding.CountMismatch || f.State != finding.Blocked || !strings.Contains(f.Remedy, "--keep")
		}) {
			r.t.Errorf("verification: %+v", v)
		}
		r.put("a", "orders", "5", "new")
		if r.read("c", "orders", "3", false) != "old" || r.read("a", "orders", "4", false) != "old" {
			r.t.Error("a peer was overwritten")
		}
		r.start(0, "d") // without a peer, it reads over the network
		r.await("the table", func() bool { return r.orders("d") != nil })
		for id, n := range r.nodes {
			if _, err := n.Router().Page(r.t.Context(), r.orders(id), machine.PageRequest{Verified: true}, true); !errors.Is(err, errcode.CountMismatch) {
				r.t.Errorf("a page for a backup at node %s: %v", id, err)
			}
		}
	})
}

func TestCountsSpoiledByPriorsAreCorrected(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		configure := r.configure
		r.configure = func(c *node.Config) { configure(c); c.Group.AlwaysPriors = true }
		r.stopAll()
		r.start(3, abc...)
		r.isReady(abc...)
		leader, others := r.roles(r.parent)
		for _, id := range []string{"3", "4", "5"} {
			r.lose(leader, id)
		}
		r.put(leader, "orders", "3", "old")
		v := r.verify("a")
		if len(v.Findings) != 3 || !strings.Contains(v.Findings[0].Detail, "is closest") || strings.Contains(v.Findings[0].Detail, string(leader)+" is closest") {
			r.t.Fatalf("verification: %+v", v)
		}
		r.put(leader, "orders", "4", "old")
		time.Sleep(time.Second)
		if n := r.peer(others[0], r.parent).Machine().Meta().Items; n != splitItems+1 {
			r.t.Errorf("a follower counts %d items after the mismatch was known", n)
		}
		stop := r.keepWriting("a")
		r.keep(others[0])
		stop()
		r.repaired(1)
	})
}

func TestAcceptedLossCanBeCopiedAndSplit(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		for _, id := range abc {
			r.lose(id, "3")
		}
		r.verify("a")
		r.stop("b")
		r.start(3, "b")
		since := time.Now().Add(-time.Second)
		healthy := func() bool { return r.nodes["a"].Host().HealthyElsewhere(r.t.Context(), r.parent, since) }
		cleared := r.peer("b", r.parent).Machine().CheckCopyable() == nil || healthy()
		if time.Sleep(time.Second); cleared || healthy() {
			r.t.Error("the restart has cleared the mismatch")
		}
		r.isReady(abc...)
		r.stop("c")
		r.dirs["c"] = ""
		r.start(3, "c")
		time.Sleep(10 * time.Second)
		r.keep("a")
		r.put("a", "orders", "3", "old")
		r.intact("c", 1, "old")
		r.stopAll()
		r.start(3, abc...)
		r.isReady(abc...)
		_, err := r.nodes["a"].Splitter.Split(r.t.Context(), r.parent, nil, catalog.SplitManual)
		clustertest.Must(r.t, err)
		r.repaired(2)
	})
}

func TestSingleNodeAcceptsItsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &splitRig{region: newRegion(t)}
		defer r.stopAll()
		r.start(1, "a")
		r.table("a", "orders")
		r.fill("a", "old")
		r.lose("a", "3")
		r.keep("a")
		r.verifyClean("a")
		_, err := r.nodes["a"].Router().Page(t.Context(), r.orders("a"), machine.PageRequest{Verified: true}, true)
		clustertest.Must(t, err)
	})
}

func TestRefusedChoiceOverwritesNothing(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.alter("b", "3")
		v, err := r.nodes["a"].Verify(r.t.Context(), nil, integrity.VerifyOptions{Keep: "b"}, nil)
		if err != nil || len(v.Findings) > 0 || len(v.Unchecked) != 1 || !strings.Contains(v.Unchecked[0], "refused to keep") {
			r.t.Errorf("verification: %+v, %v", v, err)
		}
	})
}

func TestCountForBackupIgnoresIndexes(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		leader, _ := r.roles(r.parent)
		m := r.peer(leader, r.parent).Machine()
		m.SetCountMismatch(&layout.CountMismatch{IndexOnly: true})
		paced := false
		r.nodes[leader].Checker.PaceBackups(func(ctx context.Context) func() error { paced = true; return ctx.Err })
		_, err := r.nodes[leader].Router().Page(r.t.Context(), r.orders(leader), machine.PageRequest{Verified: true}, true)
		if err != nil || !paced || m.CountMismatch() == nil {
			r.t.Errorf("the page: %v; paced: %v; the result about the index: %v", err, paced, m.CountMismatch())
		}
	})
}
