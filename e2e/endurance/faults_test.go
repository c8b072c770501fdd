package endurance

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/partial"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Each pass through the faults has this many I/O errors and partial network failures.
const ioErrorsPerPass, partialFailuresPerPass = 2, 4

type timedFault struct {
	fault.Fault
	lasts time.Duration
}

// briefly lets a fault last between 2 and 30 seconds.
func (r *run) briefly(f fault.Fault) timedFault {
	lasts := time.Duration(2+r.random.IntN(5)) * time.Second
	if r.random.IntN(4) == 0 {
		lasts *= 5
	}
	return timedFault{f, lasts}
}

// partialFailure returns a fault in a region or on its links to another, each kind once before any is repeated.
// It lasts long enough for the nodes to route around it.
func (r *run) partialFailure(region, other *local.Region) timedFault {
	scopes, modes := partial.Scopes(), partial.Modes()
	if len(r.partialOrder) == 0 {
		r.partialOrder = r.random.Perm(len(scopes) * len(modes))
	}
	kind := r.partialOrder[0]
	r.partialOrder = r.partialOrder[1:]

	var nodes []*partial.Node
	twin := map[*local.Node]*partial.Node{}
	for _, n := range r.Nodes() {
		twin[n] = &partial.Node{Name: n.Name(), Region: n.Region}
		nodes = append(nodes, twin[n])
	}
	order := r.random.Perm(len(region.Nodes))
	f := partial.Fault{
		Scope: scopes[kind/len(modes)], Mode: modes[kind%len(modes)], Hold: partial.Limit,
		Node: twin[region.Nodes[order[0]]], Other: twin[region.Nodes[order[1]]],
	}
	if f.Scope == partial.WAN {
		f.Other = twin[other.Nodes[0]]
	}

	var heal context.CancelFunc
	healed := make(chan error, 1)
	return timedFault{lasts: f.Duration(), Fault: fault.Fault{
		Name: f.String(),
		Begin: func(ctx context.Context) error {
			r.partialFailures++
			ctx, heal = context.WithCancel(ctx)
			go func() { healed <- f.Inject(ctx, partial.Proxies(r.WAN), nodes) }()
			return nil
		},
		End: func(context.Context) error {
			heal()
			return <-healed
		},
	}}
}

// faults yields faults without end, each kind once before any is repeated. None of them stops the first node of a
// region, because a restart would hide a leak.
func (r *run) faults(yield func(timedFault) bool) {
	ioErrors := r.random.IntN(len(ioErrorCases))
	for order := []int(nil); ; order = order[1:] {
		regions := r.random.Perm(len(r.Regions))
		region, other := r.Regions[regions[0]], r.Regions[regions[1]]
		anyNode, restartable := region.Nodes[r.random.IntN(3)], region.Nodes[1+r.random.IntN(2)]
		skew := time.Duration(r.random.IntN(201) - 100)
		all := []fault.Fault{
			fault.Kill(restartable), fault.Kill(region.Nodes[1:]...), fault.Roll(region.Nodes[1:]...), fault.Pause(anyNode),
			fault.Cut(r.Deployment, region.Name), fault.CutWay(r.Deployment, region.Name, other.Name), fault.Cut(r.Deployment, anyNode.Name()),
			fault.Slow(r.Deployment, wanDelay, 500*time.Millisecond), fault.SlowDisk(500*time.Millisecond, anyNode),
			fault.Clock(skew*6*time.Second, anyNode), fault.Clock(skew*20*time.Millisecond, region.Nodes...),
		}
		if len(order) == 0 {
			order = r.random.Perm(len(all) + ioErrorsPerPass + partialFailuresPerPass)
		}
		var f timedFault
		switch {
		case order[0] < len(all):
			f = r.briefly(all[order[0]])
		case order[0] < len(all)+ioErrorsPerPass:
			ioErrors++
			f = r.briefly(r.ioError(restartable, ioErrorCases[ioErrors%len(ioErrorCases)]))
		default:
			f = r.partialFailure(region, other)
		}
		if !yield(f) {
			return
		}
	}
}
