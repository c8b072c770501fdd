package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

type mistakeKind string

const (
	clonedRegion   mistakeKind = "a clone"
	strayFounder   mistakeKind = "a stray founder"
	restoredRegion mistakeKind = "a restore"
)

// originalState is the state of a region while an impostor runs under its name.
type originalState string

const (
	originalRunning    originalState = "running"
	originalStopped    originalState = "stopped"
	originalRestarting originalState = "restarting"
	originalIsolated   originalState = "isolated"
)

// changeTime places a replica change relative to a restore. It always follows the copy of the disks.
type changeTime string

const (
	beforeOutage changeTime = "before the outage"
	duringOutage changeTime = "during the outage"
	afterRestore changeTime = "after the restore"
)

// MistakePlan is what a seed decides about an operator's mistake.
type MistakePlan struct {
	// Harmless leaves the trigger out: an impostor reaches nobody, and a restore is only a restart.
	Harmless bool
	// Misdirected sends an impostor's clients to the real region, and then ends the run: a negative control.
	Misdirected bool

	kind mistakeKind
	// victim is the region that is imitated or restored: one of the first two.
	victim int
	// merges gives the orders attribute-level merge and counters.
	merges bool
	// The disks are copied at copyAt, and the copy is used when it is copyAge old.
	copyAt, copyAge time.Duration

	original originalState

	// change applies to the third region, if changeAt is set.
	change   ReplicaChange
	changeAt changeTime
	// startsIsolated lets the restored region take increments before it reaches any other.
	startsIsolated bool
}

// DrawMistake makes the plan of a seed: the faults of Draw, splits, and one mistake. Successive seeds
// take the three kinds in turn.
func DrawMistake(seed uint64, storm time.Duration) Plan {
	p := Draw(seed, storm)
	d := drawer{Rand: rand.New(rand.NewPCG(seed, 0x0095)), plan: &p}
	// The checker needs tombstones, and anti-entropy repair could hide a missing write.
	p.Forget, p.Compare, p.Derive = false, false, false
	p.Regions, p.Shared, p.Clients, p.Events = 3, 3, 1, nil
	m := &MistakePlan{
		kind:   []mistakeKind{clonedRegion, strayFounder, restoredRegion}[seed%3],
		victim: d.IntN(2), merges: d.IntN(4) > 0,
		copyAt: time.Second + upTo(d.Rand, p.Storm/4), copyAge: 2*time.Second + upTo(d.Rand, 3*time.Second),
	}
	if m.kind == restoredRegion {
		m.drawRestore(d)
	} else {
		m.drawImpostor(d)
	}
	p.Mistake, p.Workloads = m, namesOf(mistake, peerComparison)
	if p.Strong != nil {
		p.Workloads = append(p.Workloads, regionLoss.name)
	}
	d.storm()
	for range d.IntN(3) {
		d.add(Event{At: d.early(), Kind: Split, Region: d.region(), Node: d.node(), Other: 1})
	}
	for i := range p.strandAt {
		p.strandAt[i] = upTo(d.Rand, 4*p.Storm)
	}
	// If the clock goes back too, a forgotten put rightly wins over a later deletion.
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool {
		return m.kind == restoredRegion && e.Region == m.victim && slices.Contains([]Kind{Clock, ClockAll, Drift, DriftAll, StandStill}, e.Kind)
	})
	// A mistake may wait for a fault to end, so every fault keeps its end.
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	for i := range p.Events {
		p.Events[i].At = min(p.Events[i].At, p.Storm)
	}
	return p
}

func (m *MistakePlan) drawImpostor(d drawer) {
	m.original = []originalState{originalRunning, originalStopped, originalRestarting, originalIsolated}[d.IntN(4)]
	switch d.IntN(4) {
	case 0:
		d.plan.Regions, d.plan.Shared = 2, 2
	case 1, 2:
		d.plan.Strong = &StrongPlan{Scenario: string(m.kind), Witness: d.IntN(2) == 0}
	}
}

func (m *MistakePlan) drawRestore(d drawer) {
	m.startsIsolated = d.IntN(3) > 0
	m.changeAt = []changeTime{"", beforeOutage, duringOutage, duringOutage, afterRestore}[d.IntN(5)]
	m.change = ReplicaChange{Action: DeleteReplica, Region: 2, By: 1 - m.victim}
	if m.changeAt != "" && d.IntN(2) == 0 {
		m.change.Action, d.plan.Shared = AddReplica, 2
	}
}

// Scenario describes the plan's mistake, which must be set.
func (p Plan) Scenario() string {
	m := p.Mistake
	s := fmt.Sprintf("%s of %s, %d regions, merge=%t", m.kind, regionNames[m.victim], p.Regions, m.merges)
	if m.kind != restoredRegion {
		return fmt.Sprintf("%s, strong=%t, the original is %s", s, p.Strong != nil, m.original)
	}
	s += fmt.Sprintf(", isolated=%t", m.startsIsolated)
	if m.changeAt != "" {
		s += fmt.Sprintf(", %s a replica %s", m.change.Action, m.changeAt)
	}
	return s
}
