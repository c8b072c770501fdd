package chaos

import (
	"context"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/partial"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
)

// partialKind selects partial network failures. They are not among the default faults, because their check
// has time limits that an overloaded machine can miss.
const partialKind = "partial"

// RecoveryResult is the recovery from one partial network failure.
type RecoveryResult struct {
	Fault string `json:"fault"`
	// Requests and Replication are their recovery times.
	Requests    float64 `json:"requests_ms"`
	Replication float64 `json:"replication_ms"`
	// Elections counts the new leaders of the partitions under test.
	Elections int `json:"elections"`
}

// startPartial creates the tables on which recovery is measured, if the plan needs them.
func (r *run) startPartial(ctx context.Context) (err error) {
	if slices.Contains(r.Plan.kinds, partialKind) {
		ctx, cancel := context.WithTimeout(ctx, setUp)
		defer cancel()
		r.Plan.partial, err = sdk.NewPartialTest(ctx, r.Regions, r.Table+"-partial", partial.Proxies(r.Plan.deployment.WAN))
	}
	return err
}

// drawPartial chooses a partial failure. Any node is a good target, because each leads a part of the global table.
func (t target) drawPartial() draw {
	scopes, modes := partial.Scopes(), partial.Modes()
	f := &partial.Fault{
		Scope: scopes[t.random.IntN(len(scopes))], Mode: modes[t.random.IntN(len(modes))], Hold: partial.Limit,
		Node: t.partial.Node(t.nodes[0].Name()), Other: t.partial.Node(t.nodes[1].Name()),
	}
	if f.Scope == partial.WAN {
		f.Other = t.partial.Node(t.regions[1].Nodes[0].Name())
	}
	return draw{Fault: fault.Fault{Name: f.String()}, lasts: f.Duration(), partial: f}
}

// partialRound has paced clients of its own. Those of other rounds saturate the CPUs, which would distort its times.
func (r *run) partialRound(ctx context.Context, f partial.Fault) error {
	if err := r.Plan.partial.Prepare(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	got, err := r.Plan.partial.Run(ctx, f)
	if ctx.Err() != nil {
		r.Log("  interrupted, so recovery was not measured")
		return err
	}
	r.Log(fmt.Sprintf("  %v", got))
	r.result.Recoveries = append(r.result.Recoveries, RecoveryResult{f.String(), ms(got.Requests), ms(got.Replication), got.Elections})
	return err
}
