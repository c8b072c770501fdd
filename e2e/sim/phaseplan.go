package sim

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// protocolPhase is a state of a protocol that is too short or too rare for a fault at a random time to meet it.
type protocolPhase struct {
	name string
	// draw adds the workloads that check the protocol, and the events that start it.
	draw func(*drawer)
	// reached reports whether a peer of a table is in the phase. The table is from the catalog of the peer's node.
	reached func(*Process, *catalog.Table, *group.Group) bool
	// faults are taken in turn by the phase's seeds.
	faults []phaseFault
}

// phaseFault begins at the virtual instant at which a peer reaches a phase.
type phaseFault struct {
	name   string
	inject func(*phaseRun, context.Context, phaseSite) error
	// damagesIndexes excuses the rebuild of a partitioned index.
	damagesIndexes bool
}

var (
	shutdown        = phaseFault{name: "shutdown", inject: (*phaseRun).shutDown}
	regionCrash     = phaseFault{name: "region crash", inject: (*phaseRun).crashRegion}
	longOutage      = phaseFault{name: "long outage", inject: (*phaseRun).longOutage}
	leaderRollback  = phaseFault{name: "rollback of the leader", inject: (*phaseRun).rollBackLeader}
	indexRollback   = phaseFault{name: "rollback of the indexes", inject: (*phaseRun).rollBackIndexes, damagesIndexes: true}
	stalledRequests = phaseFault{name: "stalled requests", inject: (*phaseRun).stallRequests}
)

// protocolPhases are taken in turn by successive seeds.
var protocolPhases = []protocolPhase{
	{"cut-over", (*drawer).cutOver, awaitsCutOver, []phaseFault{stalledRequests, regionCrash}},
	{"commit", (*drawer).transfers, hasNewCommitRecord, []phaseFault{longOutage, leaderRollback, stalledRequests}},
	{"log replay", (*drawer).longReplay, hasApplyBacklog, []phaseFault{shutdown, regionCrash}},
	{"change of voters", (*drawer).drain, followsJointConfiguration, []phaseFault{leaderRollback, regionCrash, shutdown}},
	{"split", (*drawer).splitIndexedTable, hasSplit, []phaseFault{indexRollback, leaderRollback, longOutage}},
	{"new replica", (*drawer).addReplica, isNewReplica, []phaseFault{regionCrash, shutdown}},
}

// DrawPhases makes the plan of a seed that starts a protocol, and injects a fault in one of its phases.
// It has no other faults, because they could make a disk rollback undetectable.
func DrawPhases(seed uint64, storm time.Duration) Plan {
	base, count := Draw(seed, 0), uint64(len(protocolPhases))
	phase := &protocolPhases[seed%count]
	p := Plan{
		Seed: seed, Regions: 1, Shared: 1, Partitions: 1, Derive: true, combined: true,
		Network: base.Network, Checkpoint: time.Minute,
		Clients: 3, Diarists: 1, Pause: base.Pause, Storm: cmp.Or(storm, 25*time.Second),
		Workloads: namesOf(phaseFaults, registers, peerComparison),
		phase:     phase, phaseFault: phase.faults[seed/count%uint64(len(phase.faults))],
	}
	phase.draw(&drawer{Rand: randomFor(seed, "phase"), plan: &p})
	return p
}

// soon is a time by which the clients have written something.
func (d *drawer) soon() time.Duration { return 2*time.Second + upTo(d.Rand, 2*time.Second) }

func (d *drawer) cutOver() {
	p := d.plan
	p.Regions, p.Shared, p.Clients, p.Derive, p.combined = strongRegions, 0, 2, false, false
	p.Strong, p.Backups = &StrongPlan{Scenario: "cut-over", Witness: d.IntN(2) == 0}, &BackupPlan{After: 4}
	p.Workloads = namesOf(phaseFaults, backups)
	d.add(Event{At: d.soon(), Kind: []Kind{Convert, DeleteReplicas, DeleteReplicas}[d.IntN(3)]})
}

// awaitsCutOver holds for the partitions that are about to serve a table that becomes strong or regional.
func awaitsCutOver(p *Process, t *catalog.Table, _ *group.Group) bool {
	regional := p.Node.Catalog().State().Tables[Accounts]
	return regional != nil && regional.CuttingOver() && (regional.Moving() != nil) == (t == regional)
}

func (d *drawer) transfers() {
	d.plan.Partitions, d.plan.racingReads = 3, true
	d.plan.Workloads = append(d.plan.Workloads, transactions.name)
}

// hasNewCommitRecord holds for the primary of a committed transaction that still has locks elsewhere.
func hasNewCommitRecord(p *Process, _ *catalog.Table, g *group.Group) bool {
	_, committed, _ := g.Machine().Abandoned(math.MaxInt64) // a stopped peer has none
	for _, txn := range committed {
		for _, other := range p.Node.Host().Groups() {
			locks, _, _ := other.Machine().Abandoned(math.MaxInt64)
			if other != g && slices.ContainsFunc(locks, func(l layout.Lock) bool { return l.ID == txn.ID }) {
				return true
			}
		}
	}
	return false
}

// longReplay crashes a node long after its checkpoint. Its disks are fast, so that each write has its own log entry.
func (d *drawer) longReplay() {
	p := d.plan
	p.Clients, p.Diarists, p.Pause, p.Storm, p.Network.Sync = 0, 2, time.Millisecond, 6*time.Second, 0
	node := d.node()
	d.add(Event{At: 5 * time.Second, Kind: Kill, Node: node}, Event{At: 5 * time.Second, Kind: Boot, Node: node})
}

// hasApplyBacklog holds for a peer that has more entries to apply than fit into one batch.
func hasApplyBacklog(_ *Process, _ *catalog.Table, g *group.Group) bool {
	return applyBacklog(g) > applyBatch
}

// applyBatch is the most entries that Raft gives the state machine at once.
const applyBatch = 256

func applyBacklog(g *group.Group) int64 {
	return int64(g.LastIndex()) - int64(g.Machine().Meta().AppliedIndex)
}

func (d *drawer) drain() {
	d.plan.Pause /= 3 // so that writes fall into a short fault

	d.add(Event{At: d.soon(), Kind: DrainNode, Node: 1 + d.IntN(nodesPerRegion-1)})
}

// followsJointConfiguration holds for an old voter that has logged the promotion of a new one.
func followsJointConfiguration(_ *Process, _ *catalog.Table, g *group.Group) bool {
	q, err := g.Quorum()
	return err == nil && q.Replacement.Active() && g.Follows() && g.Peer() != q.Replacement.Incoming
}

func (d *drawer) splitIndexedTable() {
	d.plan.Indexes, d.plan.Splits = &IndexPlan{Migrated: true}, true
	d.plan.Workloads = append(d.plan.Workloads, partitionedIndexes.name, splits.name)
	d.add(Event{At: d.soon(), Kind: Split, Other: 1, Node: d.node()})
}

func hasSplit(_ *Process, _ *catalog.Table, g *group.Group) bool { return g.Machine().Retired() }

// addReplica usually stops a node first, whose catalog then lacks the table. The transactions go through the API.
func (d *drawer) addReplica() {
	d.plan.Regions, d.plan.Partitions = 2, 3
	d.plan.Workloads = append(d.plan.Workloads, transactions.name)
	if d.IntN(3) > 0 {
		d.add(Event{Kind: Restart, Region: 1, Node: d.node()})
	}
	d.add(Event{At: d.soon(), Kind: JoinEvent, Region: 1})
}

// isNewReplica holds once clients may use it.
func isNewReplica(p *Process, t *catalog.Table, _ *group.Group) bool {
	return t.Name == Orders && p.node.region.index > 0 && p.node.region.member.Load()
}
