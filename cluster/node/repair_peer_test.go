package node_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/e2e/noise"
)

// largeValue is stored in the value log, where damage affects exactly one item.
func largeValue(word string) string { return word + "vvv" + noise.Text(0, 20_000) }

// flipText changes a bit of a text in a file of a node's store.
func (r *region) flipText(id cluster.NodeID, pattern, text string) string {
	r.t.Helper()
	path, _ := clustertest.FlipBitIn(r.t, filepath.Join(r.dirs[id], "state", pattern), text)
	return path
}

func (r *region) keyspaces(id cluster.NodeID) (all []string) {
	for _, g := range r.nodes[id].Host().Groups() {
		all = append(all, fmt.Sprint(g.ID(), g.Peer(), g.Machine().Keyspace()))
	}
	return all
}

// The damaged partition of orders shares its keyspace with its sibling.
func TestDamageOnTwoNodesRebuildsOnePeerEach(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.table("a", "users")
		r.splitAll("a")
		tables := map[cluster.NodeID]string{"a": "orders", "b": "users"}
		for _, table := range tables {
			r.put("a", table, "large", largeValue(table))
		}
		time.Sleep(time.Second)
		r.stopAll()
		r.start(3, abc...)
		r.isReady(abc...)
		paths, before := map[cluster.NodeID]string{}, map[cluster.NodeID][]string{}
		for id, table := range tables {
			paths[id], before[id] = r.flipText(id, "*.values", table+"vvv"), r.keyspaces(id)
			if r.read(id, table, "large", id == "a") != largeValue(table) {
				r.t.Errorf("node %s gives a wrong answer", id)
			}
			_, _, _ = r.nodes[id].ScrubFiles(r.t.Context()) // in case another peer has answered
		}
		for id, table := range tables {
			if f := r.awaitFinding(id, finding.Repaired); f.File != paths[id] || !strings.Contains(f.Detail, "copies of "+table+";") {
				r.t.Errorf("the finding is %+v", f)
			}
			if rebuilt := slices.DeleteFunc(r.keyspaces(id), func(p string) bool { return slices.Contains(before[id], p) }); len(rebuilt) != 1 {
				r.t.Errorf("node %s has rebuilt %v", id, rebuilt)
			}
		}
		r.verifiesClean()
	})
}

func (r *splitRig) verifiesClean() {
	r.t.Helper()
	time.Sleep(5 * time.Second) // for the old keys to be swept
	if v, err := r.nodes["c"].Verify(r.t.Context(), nil, integrity.VerifyOptions{}, nil); err != nil || len(v.Findings)+len(v.Unchecked) > 0 {
		r.t.Errorf("the verification reports %+v, %v", v, err)
	}
}

// The first block holds the registry and the catalog.
func TestRepairOfRegistryAndCatalog(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.stop("a")
		r.start(3, "a")
		r.flipBit("a", "state/*.sst")
		_, _, _ = r.nodes["a"].ScrubFiles(r.t.Context())
		if f := r.awaitFinding("a", finding.Repaired); !strings.Contains(f.Detail, "the catalog") {
			r.t.Errorf("the finding is %+v", f)
		}
		r.table("a", "users")
		r.kill("a")
		r.start(3, "a")
		r.intact("a", 1, "old")
		r.verifiesClean()
	})
}

// damageLastCopy damages an item of orders on a single node, and has a read find that.
func (r *region) damageLastCopy() {
	r.t.Helper()
	r.put("a", "orders", "large", largeValue("orders"))
	r.stop("a")
	path := r.flipText("a", "*.values", "ordersvvv")
	r.start(1, "a")
	r.isReady("a")
	r.failsAsDamaged("large", true)
	if f := r.awaitFinding("a", finding.Blocked); f.File != path || !strings.Contains(f.Detail, "copies of orders;") {
		r.t.Errorf("the finding is %+v", f)
	}
}

func (r *region) failsAsDamaged(id string, consistent bool) {
	r.t.Helper()
	table, _ := r.nodes["a"].Router().Table("orders")
	_, k := key(r.t, table, id)
	began := time.Now()
	if _, err := r.nodes["a"].Router().Get(r.t.Context(), table, k, consistent); !errors.Is(err, host.ErrQuarantined) || time.Since(began) > time.Second {
		r.t.Errorf("after %v, a read of the damaged table returns %v", time.Since(began), err)
	}
}

func TestSingleNodeServesItsOtherTables(t *testing.T) {
	withSingleNode(t, nil, func(r *region) {
		r.table("a", "users")
		r.damageLastCopy()
		r.stop("a")
		if found := r.verifyDir("a"); len(found) != 1 {
			r.t.Errorf("VerifyDir reports %v", found)
		}
		r.start(1, "a")
		r.isReady("a")
		time.Sleep(time.Minute)
		clustertest.Must(r.t, r.nodes["a"].Ready())
		r.put("a", "users", "k", "v")
		r.failsAsDamaged("k", false)
		if all := r.nodes["a"].Checker.Status().Findings; len(all) != 1 || all[0].State != finding.Blocked {
			r.t.Errorf("after a restart, the findings are %+v", all)
		}
		if v, err := r.nodes["a"].Verify(r.t.Context(), nil, integrity.VerifyOptions{}, nil); err != nil || len(v.Findings) != 1 || v.GroupsCompared != v.Groups-1 {
			r.t.Errorf("the verification reports %+v, %v", v, err)
		}
		began := time.Now()
		(&splitRig{region: r}).update("a", func(t *catalog.Table) { t.Status = catalog.Deleting })
		if r.awaitFinding("a", finding.Repaired); time.Since(began) > 10*time.Second {
			r.t.Errorf("the deletion took %v", time.Since(began))
		}
		r.table("a", "orders")
		if got := r.get("a", "orders", "k"); got != "" {
			r.t.Errorf("the new table has the item %q", got)
		}
	})
}

func TestDamageToTheOnlyCatalogStopsTheNode(t *testing.T) {
	withSingleNode(t, nil, func(r *region) {
		r.stop("a")
		fatal := make(chan error, 1)
		r.fatal = func(_ cluster.NodeID, err error) { fatal <- err }
		r.start(1, "a")
		path := r.flipBit("a", "state/*.sst")
		_, _, _ = r.nodes["a"].ScrubFiles(r.t.Context())
		if err := <-fatal; !errors.Is(err, node.ErrRestart) {
			r.t.Fatalf("the node stops with %v", err)
		}
		r.stop("a")
		r.standIn("a", 1)
		if f := r.awaitFinding("a", finding.Blocked); f.File != path {
			r.t.Errorf("the finding is %+v", f)
		}
	})
}

func TestRecoveryPrefersAnUndamagedCopy(t *testing.T) {
	damaged := &recovery.Inventory{Copies: []recovery.Copy{{Group: 5, Last: 9, Damaged: true}}}
	older := &recovery.Inventory{Copies: []recovery.Copy{{Group: 5, Last: 8}}}
	for _, nodes := range [][]*recovery.Inventory{{damaged, older}, {older, damaged}} {
		if best := node.BestCopies(nodes)[5]; best.Last != 8 || !best.Outdated {
			t.Errorf("the best copy is %+v", best)
		}
	}
}

func TestDamagedParentDuringASplit(t *testing.T) {
	for name, stall := range map[string]splitStage{"prepared": stallPrepared, "unpublished": stallUnpublished} {
		t.Run(name, func(t *testing.T) {
			withSplitRig(t, func(r *splitRig) {
				r.put("a", "orders", "large", largeValue("orders"))
				id := stall(r)
				clustertest.Must(r.t, r.nodes[id].Host().Checkpoint(r.t.Context()))
				r.flipText(id, "*.values", "ordersvvv")
				_, _, _ = r.nodes[id].ScrubFiles(r.t.Context())
				r.dropNothing()
				r.awaitFinding(id, finding.Repaired)
				r.await("the end of the split", func() bool { return !r.orders(id).Splitting() })
				r.verifiesClean()
			})
		})
	}
}
