// Package fault defines the named faults that can be injected into a deployment of real processes: killed, stopped
// or paused processes, cut or slow networks, slow, full or damaged disks, and skewed clocks.
//
// A Fault begins and ends. Ending it restores the environment. Its effects on the system under test remain, and
// other packages check them.
package fault

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Fault is a temporary failure.
type Fault struct {
	Name string
	// Begin injects the fault. End heals it, and waits until the affected nodes are ready.
	Begin, End func(ctx context.Context) error
}

// During keeps a fault active while do runs. The fault is ended even if do fails.
func (f Fault) During(ctx context.Context, do func() error) error {
	err := f.Begin(ctx)
	if err == nil {
		err = do()
	}
	if err = errors.Join(err, f.End(ctx)); err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	return nil
}

// None is the fault that does nothing.
var None = network("nothing broken", func() {}, func() {})

func names(nodes []*local.Node) string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.Name())
	}
	return strings.Join(all, " ")
}

// Kill kills nodes at once (kill -9), and starts them again.
func Kill(nodes ...*local.Node) Fault {
	return Fault{
		Name:  "kill " + names(nodes),
		Begin: func(context.Context) error { return local.Kill(nodes...) },
		End:   func(ctx context.Context) error { return local.Restart(ctx, nodes...) },
	}
}

// Terminate asks a node to stop, as an upgrade does, and starts it again.
func Terminate(node *local.Node) Fault {
	return Fault{
		Name: "terminate " + node.Name(),
		Begin: func(ctx context.Context) error {
			return node.Process().Terminate(ctx)
		},
		End: node.Restart,
	}
}

// Pause suspends nodes with SIGSTOP, like a long pause of a virtual machine, and then resumes them.
func Pause(nodes ...*local.Node) Fault {
	return Fault{
		Name: "pause " + names(nodes),
		Begin: func(context.Context) error {
			var errs []error
			for _, n := range nodes {
				errs = append(errs, n.Process().Pause())
			}
			return errors.Join(errs...)
		},
		End: func(ctx context.Context) error {
			var errs []error
			for _, n := range nodes {
				errs = append(errs, n.Process().Resume(), n.Ready(ctx))
			}
			return errors.Join(errs...)
		},
	}
}

// Roll performs a graceful rolling restart of nodes, however long that takes. It is complete when Begin returns.
func Roll(nodes ...*local.Node) Fault {
	return Fault{
		Name: "restart in turn " + names(nodes),
		Begin: func(ctx context.Context) error {
			for _, n := range nodes {
				if err := n.Process().Terminate(ctx); err != nil {
					return err
				}
				if err := n.Restart(ctx); err != nil {
					return err
				}
			}
			return nil
		},
		End: func(ctx context.Context) error {
			for _, n := range nodes {
				if n.Running() {
					continue
				}
				if err := n.Restart(ctx); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// Clock skews the clocks of nodes, forwards or backwards.
func Clock(ahead time.Duration, nodes ...*local.Node) Fault {
	name := fmt.Sprintf("clock %v ahead: ", ahead)
	if ahead < 0 {
		name = fmt.Sprintf("clock %v behind: ", -ahead)
	}
	return try(name, ahead, 0, nodes)
}

// SlowDisk adds latency to the disk syncs of nodes.
func SlowDisk(longer time.Duration, nodes ...*local.Node) Fault {
	return try(fmt.Sprintf("disk %v slower: ", longer), 0, longer, nodes)
}

func try(name string, ahead, sync time.Duration, nodes []*local.Node) Fault {
	set := func(ahead, sync time.Duration) func(context.Context) error {
		return func(context.Context) error {
			var errs []error
			for _, n := range nodes {
				errs = append(errs, n.Try(ahead, sync))
			}
			return errors.Join(errs...)
		}
	}
	return Fault{Name: name + names(nodes), Begin: set(ahead, sync), End: set(0, 0)}
}

// Cut separates a region, or a node, from all others.
func Cut(d *local.Deployment, place string) Fault {
	return network("cut off "+place, func() { d.WAN.Cut(place) }, func() { d.WAN.Heal(place) })
}

// CutWay drops what one region or node sends to another.
func CutWay(d *local.Deployment, from, to string) Fault {
	return network("cut "+from+" to "+to, func() { d.WAN.CutWay(from, to) }, func() { d.WAN.HealWay(from, to) })
}

// CutBothWays drops what two regions or nodes send to each other.
func CutBothWays(d *local.Deployment, one, other string) Fault {
	return network("cut between "+one+" and "+other,
		func() { d.WAN.CutWay(one, other); d.WAN.CutWay(other, one) },
		func() { d.WAN.HealWay(one, other); d.WAN.HealWay(other, one) })
}

// Slow adds latency between regions.
func Slow(d *local.Deployment, usual, delay time.Duration) Fault {
	return network(fmt.Sprintf("slow the WAN to %v", delay), func() { d.WAN.Delay(delay) }, func() { d.WAN.Delay(usual) })
}

func network(name string, begin, end func()) Fault {
	return Fault{
		Name:  name,
		Begin: func(context.Context) error { begin(); return nil },
		End:   func(context.Context) error { end(); return nil },
	}
}
