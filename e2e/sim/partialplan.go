package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/partial"
)

// partialHold outlasts the minute after which a leader returns to its preferred node.
const partialHold = 75 * time.Second

// partialShape is a table, and the deployment that stores it.
type partialShape struct {
	name                       string
	regions, nodes, partitions int
	strong, witness            bool
}

var partialShapes = []partialShape{
	{name: "regional-3", regions: 1, nodes: 3, partitions: 2},
	{name: "regional-5", regions: 1, nodes: 5, partitions: 3},
	{name: "global-3x3", regions: 2, nodes: 3, partitions: 2},
	{name: "global-3x3x3", regions: 3, nodes: 3, partitions: 1},
	{name: "strong-1x1x1", regions: 3, nodes: 1, partitions: 1, strong: true},
	{name: "strong-3x3x3", regions: 3, nodes: 3, partitions: 1, strong: true},
	{name: "witness-1x1x1", regions: 3, nodes: 1, partitions: 1, strong: true, witness: true},
	{name: "witness-3x3x3", regions: 3, nodes: 3, partitions: 1, strong: true, witness: true},
}

// partialVariant changes the plain scenario, in which the fault hits the leader of a busy table's first partition.
type partialVariant string

const (
	plainVariant partialVariant = ""
	idleTable    partialVariant = "idle"      // the table hibernates until the fault
	lateClients  partialVariant = "late"      // and for 20 seconds more
	hotTarget    partialVariant = "hot"       // most requests arrive at the target
	atReceiver   partialVariant = "receiver"  // the target receives from other regions
	oneBurst     partialVariant = "burst"     // both late and receiver, and each client writes once
	toNonPeer    partialVariant = "nonpeer"   // the link leads to a node without a peer of the partition
	toWitness    partialVariant = "towitness" // the link leads to the witness
)

type partialScenario struct {
	partialShape
	scope   partial.Scope
	mode    partial.Mode
	variant partialVariant
	hold    time.Duration
}

func (s partialScenario) String() string {
	return strings.TrimSuffix(fmt.Sprintf("%s-%s-%s-%s", s.name, s.scope, s.mode, s.variant), "-")
}

// possible reports whether the deployment has the fault's links, and keeps a quorum without them.
func (s partialScenario) possible() bool {
	switch {
	case s.scope == partial.WAN && s.regions < 3, s.scope != partial.WAN && s.nodes == 1, s.scope == partial.NoWAN && s.regions == 1:
		return false
	case s.variant == lateClients:
		return s.mode != partial.Flap
	case s.variant == atReceiver:
		return s.regions > 1 && (s.strong || s.scope != partial.WAN)
	case s.variant == oneBurst:
		return s.regions > 1 && !s.strong && s.scope != partial.WAN && s.mode != partial.Flap
	case s.variant == toNonPeer:
		return s.nodes > nodesPerRegion && s.scope == partial.LAN
	case s.variant == toWitness:
		return s.witness && s.scope == partial.WAN
	}
	return true
}

func (s partialScenario) idle() bool {
	return s.variant == idleTable || s.variant == lateClients || s.variant == oneBurst
}

func partialScenarios() (all []partialScenario) {
	for _, shape := range partialShapes {
		for _, scope := range partial.Scopes() {
			for _, mode := range partial.Modes() {
				for _, variant := range []partialVariant{plainVariant, idleTable, lateClients, hotTarget, atReceiver, oneBurst, toNonPeer, toWitness} {
					all = append(all, partialScenario{shape, scope, mode, variant, partialHold})
				}
			}
		}
	}
	return slices.DeleteFunc(all, func(s partialScenario) bool { return !s.possible() })
}

func (s partialScenario) plan(seed uint64, network Distances, hold time.Duration) Plan {
	if hold > 0 {
		s.hold = hold
	}
	p := Plan{
		Seed: seed, Regions: s.regions, Shared: s.regions, Partitions: s.partitions, Network: network,
		Workloads: namesOf(partialFailure, peerComparison), partial: s,
	}
	if s.strong {
		p.Shared, p.Strong = 0, &StrongPlan{Scenario: s.String(), Witness: s.witness}
	}
	if s.idle() {
		p.Tuning.HibernateAfter = 10 * time.Second
	}
	return p
}

// PartialPlans returns the scenarios of partial network failures, by names such as "strong-3x3x3-lan-down".
// Unless hold is 0, it says how long each fault lasts after recovery was due.
func PartialPlans(hold time.Duration) map[string]Plan {
	plans := map[string]Plan{}
	network := Distances{Near: 250 * time.Microsecond, NearJitter: 100 * time.Microsecond, Far: 35 * time.Millisecond, FarJitter: 2 * time.Millisecond, Sync: time.Millisecond}
	for i, s := range partialScenarios() {
		plans[s.String()] = s.plan(uint64(i+1), network, hold)
	}
	return plans
}

// DrawPartial draws one of those scenarios, with the seed's latencies and number of partitions.
func DrawPartial(seed uint64, hold time.Duration) Plan {
	r, all := randomFor(seed, "partial failure"), partialScenarios()
	s := all[r.IntN(len(all))]
	s.partitions = 1 + r.IntN(4)
	return s.plan(seed, Draw(seed, 0).Network, hold)
}
