package process

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/repair/versionreset"
)

// defaultMaxSkew is what replication uses if Config.MaxSkew is 0.
const defaultMaxSkew = 500 * time.Millisecond

// clockStatus merges the nodes' reports. Of each other region it keeps the latest reading.
func clockStatus(reports map[cluster.NodeID]report) status.ClockReport {
	all := status.ClockReport{Remotes: map[string]clock.Remote{}, TTLSuspended: map[string]string{}, VersionsAhead: map[string]time.Duration{}}
	for _, r := range reports {
		for region, remote := range r.Clocks.Remotes {
			if known, ok := all.Remotes[region]; !ok || remote.Age < known.Age {
				all.Remotes[region] = remote
			}
		}
		maps.Copy(all.TTLSuspended, r.Clocks.TTLSuspended)
		for table, ahead := range r.Clocks.VersionsAhead {
			all.VersionsAhead[table] = max(all.VersionsAhead[table], ahead)
		}
	}
	return all
}

func (p *Process) resetVersions(ctx context.Context, table string, from []byte, deadline time.Time) (versionreset.Progress, error) {
	return p.node.ResetVersions(ctx, table, from, cmp.Or(p.config.MaxSkew, defaultMaxSkew), deadline)
}
