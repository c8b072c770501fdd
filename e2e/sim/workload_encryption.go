package sim

import (
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// encryption gives the nodes a key for their disks and the archive. The other workloads check it.
var encryption = &workloadKind{
	name: "encryption", percent: 35,
	build: func(s *simulation) workload {
		s.encrypted = true
		return workload{configure: func(_ *Process, c *process.Config) { c.Node.Keys = []seal.Key{{1}} }}
	},
}
