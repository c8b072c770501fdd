package process

import (
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// ProblemsOfReports applies the rules to a status whose nodes have all sent the same report.
func ProblemsOfReports(s status.Status, now time.Time, encoded string) []problem.Problem {
	nodes := slices.Clone(s.Nodes)
	for i := range nodes {
		nodes[i].Extra = []byte(encoded)
	}
	return findProblems(&s, reportsOf[report](nodes), now)
}
