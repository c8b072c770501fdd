package host_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// The children of g1, which splits at "m".
const leftChild, rightChild cluster.GroupID = 200, 201

// startParent starts three nodes with group g1, which has the items "a" and "z".
func startParent(r *region, configure func(*host.Options)) *node {
	r.configure = configure
	r.start()
	r.create(r.birth(g1, 3))
	leader := r.leader(g1)
	leader.mustPut(g1, "a", "left")
	leader.mustPut(g1, "z", "right")
	r.same(g1, r.nodes...)
	return leader
}

func (n *node) proposeSplit(op command.SplitOp, count command.SplitCount, want command.SplitStatus) {
	n.region.t.Helper()
	cmd := command.Command{Kind: command.Split, Split: &command.SplitRequest{
		Op: op, Key: []byte("m"), Left: uint64(leftChild), Right: uint64(rightChild), Count: count,
	}}
	done := make(chan struct{})
	n.group(g1).Propose(cmd.Append(nil), func(res command.Result, err error) {
		if err != nil || res.SplitStatus() != want {
			n.region.t.Errorf("split: %v, %v, %v", res.SplitStatus(), res.Err, err)
		}
		close(done)
	})
	<-done
}

func (n *node) split() {
	n.region.t.Helper()
	n.proposeSplit(command.PrepareSplit, command.SplitCount{}, command.SplitPrepared)
	count, _, err := n.group(g1).Machine().CountSplit(uint64(leftChild), func() error { return nil })
	if err != nil {
		n.region.t.Fatal(err)
	}
	n.proposeSplit(command.CommitSplit, count, command.SplitCommitted)
}

func (r *region) awaitChildren(nodes ...*node) {
	r.t.Helper()
	r.eventually("the children run", func() bool {
		return !slices.ContainsFunc(nodes, func(n *node) bool { return len(n.host.Groups()) != 3 })
	})
}

func TestSplitSurvivesPowerLoss(t *testing.T) {
	// The leader alone has applied the commit, and then all children run.
	for _, after := range []time.Duration{0, time.Second} {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, random := newRegion(t, 3), seeded()
				startParent(r, nil).split()
				time.Sleep(after)
				for _, n := range r.nodes {
					n.kill(random)
				}
				r.start()
				r.awaitChildren(r.nodes...)
				if a, z := r.leader(leftChild).get(leftChild, "a"), r.leader(rightChild).get(rightChild, "z"); a != "left" || z != "right" {
					t.Errorf("the children have %q and %q", a, z)
				}
				r.same(leftChild, r.nodes...)
				r.same(rightChild, r.nodes...)
			})
		})
	}
}

func TestLoadFinishesAChild(t *testing.T) {
	for _, hasLog := range []bool{false, true} {
		t.Run(fmt.Sprint("log=", hasLog), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRegion(t, 1)
				n, peers := r.nodes[0], r.birth(leftChild, 1).Peers
				n.offline(t, func(e *engine.Engine, l *wal.Log) error {
					reg, err := machine.OpenRegistry(e, "here")
					if err == nil {
						_, err = reg.Create(peers[0].Replica, layout.Meta{
							Group: uint64(leftChild), Parent: uint64(g1), AppliedIndex: layout.InitialIndex, AppliedTerm: 7,
							ConfigIndex: layout.InitialIndex, Config: group.EncodeConfiguration(peers),
						})
					}
					if err == nil && hasLog {
						_, err = l.Group(leftChild, peers[0])
					}
					return err
				})
				n.start()
				if term := r.leader(leftChild).group(leftChild).Term(); term <= 7 {
					t.Errorf("the child leads in term %d, which is not after its parent's", term)
				}
			})
		})
	}
}

func TestReplayedChildIsOnProbation(t *testing.T) {
	for _, trust := range []bool{false, true} {
		t.Run(fmt.Sprint("fault=", trust), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRegion(t, 3)
				r.tap = func(m transport.Message) transport.Verdict {
					return transport.Verdict{Drop: m.Method == transport.GroupStatus && m.Group == leftChild}
				}
				leader := startParent(r, func(o *host.Options) { o.GroupFaults.TrustChildren = trust })
				n := r.others(leader)[0]
				doubted := func() bool {
					return slices.ContainsFunc(n.host.SuspectedRollbacks(), func(d host.SuspectedRollback) bool { return d.Group == leftChild })
				}
				n.stop()
				dir, fs := filepath.Join(t.TempDir(), "old"), n.fs.Lose(seeded())
				if err := copyDir(dir, n.dir); err != nil {
					t.Fatal(err)
				}
				n.start()
				r.eventually("the parent is verified", func() bool { return len(n.host.SuspectedRollbacks()) == 0 })
				r.leader(g1).split()
				if r.awaitChildren(n); doubted() {
					t.Error("a new child is on probation")
				}

				n.stop()
				n.dir, n.fs = dir, fs
				n.start()
				if r.awaitChildren(n); doubted() == trust {
					t.Errorf("the replayed child is on probation: %t", !trust)
				}
			})
		})
	}
}

func TestEmptyChildCompletesAQuorum(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRegion(t, 3)
		leader := startParent(r, nil)
		other, late := r.others(leader)[0], r.others(leader)[1]
		r.cutOff(late)
		leader.split()
		r.leader(leftChild).mustPut(leftChild, "b", "new")
		r.same(leftChild, leader, other)
		leader.stop()
		other.stop()

		birth, self := r.birth(leftChild, 3), late.group(g1).Peer()
		birth.Hi = []byte("m")
		if err := late.host.CreateChild(birth, g1, self); !errors.Is(err, host.ErrUnsplitAncestor) {
			t.Fatalf("an empty child beside its parent: %v", err)
		}
		if err := errors.Join(late.host.Destroy(g1), late.host.CreateChild(birth, g1, self)); err != nil {
			t.Fatal(err)
		}
		r.net.HealAll()
		other.start()
		r.leader(leftChild).mustPut(leftChild, "c", "newer")
		r.same(leftChild, other, late)
		if got := late.get(leftChild, "a") + late.get(leftChild, "b"); got != "leftnew" {
			t.Errorf("the new peer has %q", got)
		}
	})
}

func TestParentKeepsItsLogUntilPublication(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRegion(t, 3)
		r.tuning = group.Tuning{SnapshotInterval: time.Second, SnapshotThreshold: 1, TrailingLogs: 1}
		var published atomic.Bool
		leader := startParent(r, func(o *host.Options) { o.IsRetired = func(cluster.GroupID) bool { return published.Load() } })
		leader.split()
		prepared := leader.group(g1).Machine().Meta().Split.PreparedIndex
		compacted := func() bool {
			leader.proposeSplit(command.CancelSplit, command.SplitCount{}, command.SplitCommitted) // any entry
			log, _ := leader.log.Lookup(g1)
			first, err := log.FirstIndex()
			return err == nil && first > prepared
		}
		for range 10 {
			if time.Sleep(time.Second); compacted() {
				t.Fatal("the log was compacted before publication")
			}
		}
		published.Store(true)
		r.eventually("the log is compacted", compacted)
	})
}
