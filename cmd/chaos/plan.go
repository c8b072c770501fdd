package chaos

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/local"
)

// Plan is what can break, and how often each does: as often as every other.
type Plan struct {
	deployment *local.Deployment // nil for somebody else's
	delay      time.Duration
	disks      map[*local.Node]*fault.Disk
	damage     map[*local.Region]func(fault.Damage, int) fault.Fault
	// tell reports what became of damage.
	tell  func(string)
	kinds []string
	own   []fault.Fault
}

// draw is something that breaks for a while.
type draw struct {
	fault.Fault
	// class is what it has in common with others: a row of the table.
	class string
	lasts time.Duration
}

// target is who is hit.
type target struct {
	*Plan
	random *rand.Rand
	// regions are all regions in some order, and nodes those of the first one.
	regions []*local.Region
	nodes   []*local.Node
}

// kinds is what this program can break in what it has started, by the names that --faults
// takes. Each is some cases.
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
			return "cut between two nodes", fault.CutWays(t.deployment, t.nodes[0].Name(), t.nodes[1].Name())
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

// wrong is by how much a clock is, up to a bound either way.
func (t target) wrong(bound time.Duration) time.Duration {
	d := time.Duration(1+t.random.IntN(100)) * bound / 100
	if t.random.IntN(2) == 0 {
		return -d
	}
	return d
}

// Kinds are the names of all that can be broken.
func Kinds() []string { return slices.Sorted(maps.Keys(kinds)) }

// CheckKinds says what is wrong with names of faults.
func CheckKinds(names []string) error {
	for _, name := range names {
		if kinds[name] == nil {
			return fmt.Errorf("unknown fault %q; available faults: %s", name, strings.Join(Kinds(), ", "))
		}
	}
	return nil
}

// Given is a plan of faults that somebody else has made. Without any, nothing breaks.
func Given(faults ...fault.Fault) *Plan { return &Plan{own: faults} }

// A fault lasts a few seconds, and one in three for long: who was away for so long may need
// a snapshot. None takes more than a share of the whole time, but for the shortest.
const (
	shortest, few, many = time.Second, 5 * time.Second, 30 * time.Second
	share               = 10
)

// draw draws what happens next, and for how long.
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
		cases := kinds[p.kinds[random.IntN(len(p.kinds))]]
		class, f := cases[random.IntN(len(cases))](t)
		return draw{Fault: f, class: class, lasts: lasts}
	case len(p.own) > 0:
		f := p.own[random.IntN(len(p.own))]
		return draw{Fault: f, class: f.Name, lasts: lasts}
	}
	return draw{Fault: fault.None, class: fault.None.Name, lasts: lasts}
}
