package sim

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/process"
)

// pausedReplication pauses replication between the first and the last region for a part of the storm. The
// other workloads check that it loses nothing.
var pausedReplication = &workloadKind{
	name: "paused replication", tables: onlyGlobal, percent: 20, needs: []*workloadKind{convergence},
	build: func(s *simulation) workload {
		random, pauses := randomFor(s.plan.Seed, "pause"), 0
		route := "/replication/" + Orders + "/" + regionNames[s.plan.Regions-1]
		return workload{
			configure: func(_ *Process, c *process.Config) { c.OperationsOnAPI = true },
			run: func(ctx context.Context) {
				loop.Sleep(ctx, upTo(random, s.plan.Storm/2))
				paused, cancel := context.WithTimeout(ctx, s.plan.Storm/3)
				defer cancel()
				if s.request(paused, 0, route+"/pause", "", nil) == nil {
					pauses++
				}
				<-paused.Done()
				_ = s.request(ctx, 0, route+"/resume", "", nil) // drain repeats it
			},
			drain:  func(ctx context.Context) error { return s.request(ctx, 0, route+"/resume", "", nil) },
			report: func() int { return pauses },
		}
	},
}
