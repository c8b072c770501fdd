package sim

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/region/process"
)

// productionSettings configures the nodes like "roundtable init --set memory-mb=128", except for what
// another workload needs. docs/design/testing/fault-testing.md lists the differences that remain.
var productionSettings = &workloadKind{
	name: "production settings", percent: 15, needs: []*workloadKind{encryption, transportSecurity, authentication},
	draw: func(d *drawer) {
		p := d.plan
		p.Tuning, p.Leaders, p.Clock, p.Checkpoint = group.Tuning{}, placement.LeadTuning{}, clock.Tuning{}, 0
	},
	build: func(s *simulation) workload {
		return workload{configure: func(p *Process, c *process.Config) {
			c.MetricHistory, c.Console, c.SlowRequestThreshold = true, true, 500*time.Millisecond
			c.PartitionedIndexes = s.plan.Indexes == nil // that workload decides when indexes migrate
			c.CompareEvery, c.Tuning.WatermarkInterval = max(c.CompareEvery, 0), 0
			if s.plan.Backups != nil {
				c.ObjectStore.PITRInterval = 20 * time.Second // it works like init's minute, which would outlast the faults
			}
			c.RequestMemory, c.MaxConns = 32<<20, 512
			c.Node.Zone, c.Node.LogCacheBytes, c.Node.MaxPeers = p.node.host, 16<<20, 384
			c.Node.CPU = p.node.load
			c.Node.IdleCPU = func() (idle, all float64) { return 2 * (1 - p.node.load()), 2 }
		}}
	},
}
