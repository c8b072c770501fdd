package chaos

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/partial"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Plan is the set of possible faults. All kinds are equally likely.
type Plan struct {
	deployment *local.Deployment // nil for an existing deployment
	delay      time.Duration
	disks      map[*local.Node]*fault.Disk
	damage     map[*local.Region]func(fault.Damage, int) fault.Fault
	// log reports the outcome of disk damage.
	log   func(string)
	kinds []string
	own   []fault.Fault
	// partial is set during a run with partialKind.
	partial *partial.Test
	// takeovers is set during a run with takeoverKind.
	takeovers *Takeovers
}

// draw is a randomly chosen fault, with its duration.
type draw struct {
	fault.Fault
	// class groups similar faults into one row of the result table.
	class string
	lasts time.Duration
	// partial, if set, replaces Begin and End.
	partial *partial.Fault
}

// target holds the regions and nodes that a fault affects.
type target struct {
	*Plan
	random *rand.Rand
	// regions holds all regions in random order, and nodes those of the first.
	regions []*local.Region
	nodes   []*local.Node
}

// kinds holds the faults that can be injected into a deployment that this program has started, by their names in
// --faults. Each kind has one or more variants.
var kinds = map[string][]func(t target) (string, fault.Fault){
	"kill": {
		func(t target) (string, fault.Fault) { return "kill a node", fault.Kill(t.nodes[0]) },
		func(t target) (string, fault.Fault) { return "kill two nodes of a region", fault.Kill(t.nodes[:2]...) },
		func(t target) (string, fault.Fault) { return "kill a region", fault.Kill(t.nodes...) },
		func(t target) (string, fault.Fault) { return "kill all nodes", fault.Kill(t.deployment.Nodes()...) },
	},
	"restart": {
		func(t target) (string, fault.Fault) {
			return "restart a region's nodes in turn", fault.Roll(t.nodes...)
		},
	},
	"pause": {
		func(t target) (string, fault.Fault) { return "pause a node", fault.Pause(t.nodes[0]) },
		func(t target) (string, fault.Fault) {
			return "pause two nodes of a region", fault.Pause(t.nodes[:2]...)
		},
	},
	"cut": {
		func(t target) (string, fault.Fault) {
			return "cut off a region", fault.Cut(t.deployment, t.regions[0].Name)
		},
		func(t target) (string, fault.Fault) {
			return "cut a region to another, one way", fault.CutWay(t.deployment, t.regions[0].Name, t.regions[1].Name)
		},
		func(t target) (string, fault.Fault) {
			return "cut off a node", fault.Cut(t.deployment, t.nodes[0].Name())
		},
		func(t target) (string, fault.Fault) {
			return "cut between two nodes", fault.CutBothWays(t.deployment, t.nodes[0].Name(), t.nodes[1].Name())
		},
		func(t target) (string, fault.Fault) {
			return "cut a node to another, one way", fault.CutWay(t.deployment, t.nodes[0].Name(), t.nodes[1].Name())
		},
	},
	"slow-net": {
		func(t target) (string, fault.Fault) {
			return "slow links between regions", fault.Slow(t.deployment, t.delay, 500*time.Millisecond)
		},
	},
	"slow-disk": {
		func(t target) (string, fault.Fault) {
			return "slow disk of a node", fault.SlowDisk(500*time.Millisecond, t.nodes[0])
		},
		func(t target) (string, fault.Fault) {
			return "slow disks of a region", fault.SlowDisk(50*time.Millisecond, t.nodes...)
		},
	},
	"full-disk": {
		func(t target) (string, fault.Fault) {
			n := t.regions[0].Nodes[fullNode]
			return "full disk of a node", fault.FullDisk(t.disks[n], n)
		},
	},
	"damage": {
		func(t target) (string, fault.Fault) {
			r := t.regions[0]
			return "damaged file of a node", t.damage[r](fault.DrawDamage(t.random.Uint64(), false), slices.Index(r.Nodes, t.nodes[0]))
		},
	},
	"clock": {
		func(t target) (string, fault.Fault) {
			return "wrong clock of a node", fault.Clock(t.wrong(10*time.Minute), t.nodes[0])
		},
		func(t target) (string, fault.Fault) {
			return "wrong clocks of a region", fault.Clock(t.wrong(2*time.Second), t.nodes...)
		},
	},
}

// wrong returns a random clock skew of up to bound in either direction.
func (t target) wrong(bound time.Duration) time.Duration {
	d := time.Duration(1+t.random.IntN(100)) * bound / 100
	if t.random.IntN(2) == 0 {
		return -d
	}
	return d
}

// Kinds returns the names of all kinds of faults.
func Kinds() []string { return append(defaultKinds(), partialKind, takeoverKind) }

func defaultKinds() []string { return slices.Sorted(maps.Keys(kinds)) }

// CheckKinds returns an error if a name is not a kind of fault.
func CheckKinds(names []string) error {
	for _, name := range names {
		if !slices.Contains(Kinds(), name) {
			return fmt.Errorf("unknown fault %q; available faults: %s", name, strings.Join(Kinds(), ", "))
		}
	}
	return nil
}

// NewPlan returns a plan of faults that the caller supplies. Without any, no fault is injected.
func NewPlan(faults ...fault.Fault) *Plan { return &Plan{own: faults} }

// A fault lasts a few seconds, but one in three lasts longer, so that a node may need a snapshot afterwards. No
// fault takes more than 1/share of the run, unless that is less than shortest.
const (
	shortest, few, many = time.Second, 5 * time.Second, 30 * time.Second
	share               = 10
)

// draw chooses the next fault and its duration.
func (p *Plan) draw(random *rand.Rand, whole time.Duration) draw {
	lasts := shortest + time.Duration(random.Int64N(int64(few)))
	if random.IntN(3) == 0 {
		lasts = few + time.Duration(random.Int64N(int64(many-few)))
	}
	lasts = max(shortest, min(lasts, whole/share))
	switch {
	case p.deployment != nil:
		t := target{Plan: p, random: random}
		for _, i := range random.Perm(len(p.deployment.Regions)) {
			t.regions = append(t.regions, p.deployment.Regions[i])
		}
		for _, i := range random.Perm(len(t.regions[0].Nodes)) {
			t.nodes = append(t.nodes, t.regions[0].Nodes[i])
		}
		kind := p.kinds[random.IntN(len(p.kinds))]
		if kind == partialKind {
			return t.drawPartial()
		}
		cases := kinds[kind]
		if kind == takeoverKind {
			cases = takeoverCases
		}
		class, f := cases[random.IntN(len(cases))](t)
		return draw{Fault: f, class: class, lasts: lasts}
	case len(p.own) > 0:
		f := p.own[random.IntN(len(p.own))]
		return draw{Fault: f, class: f.Name, lasts: lasts}
	}
	return draw{Fault: fault.None, class: fault.None.Name, lasts: lasts}
}
