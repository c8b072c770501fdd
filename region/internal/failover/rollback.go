package failover

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/replication/link"
)

// A restored region's watermark does not cover the writes that it has lost. Only a region that holds
// them can tell, and its own watermark at the restored region is then unknown.

// sourceCheckTimeout bounds the delay by a region that a wait does not need.
const sourceCheckTimeout = time.Second

// uncheckedSource says that region By has not confirmed that Source still has all its writes.
type uncheckedSource struct {
	Source string `json:"source"`
	By     string `json:"by"`
}

// uncheckedSources asks the replicas that a wait leaves out about its sources. It does not wait for
// them, since they are usually left out because they are down.
func (s *Service) uncheckedSources(ctx context.Context, t *catalog.Table, awaited map[direction][]*catalog.Table) []uncheckedSource {
	ctx, cancel := context.WithTimeout(ctx, sourceCheckTimeout)
	defer cancel()
	var checks []uncheckedSource
	replicas := s.replicas(t)
	for _, source := range replicas {
		for _, by := range replicas {
			needed := slices.ContainsFunc(replicas, func(target string) bool { return target != by && awaited[direction{source, target}] != nil })
			if needed && by != source && awaited[direction{by, source}] == nil {
				checks = append(checks, uncheckedSource{source, by})
			}
		}
	}
	return slices.Concat(duty.Map(checks, func(c uncheckedSource) []uncheckedSource {
		if through, _ := s.query(ctx, c.By, link.WatermarkQuery{Target: c.Source, Table: t.Global.ID}).watermark(t); through.IsZero() {
			return []uncheckedSource{c}
		}
		return nil
	})...)
}

// delivered is a watermark that has passed, with the table as it was then.
type delivered struct {
	direction
	table *catalog.Table
}

// outdated reports whether either region has rejoined since, as it does after a rollback.
func (d delivered) outdated(state *catalog.State) bool {
	t, ok := state.TableByID(d.table.ID)
	if !ok || t.Global == nil {
		return false
	}
	source, target, was := t.Global.Members[d.source], t.Global.Members[d.target], d.table.Global.Members
	return source.Present && target.Present && (source.Version != was[d.source].Version || target.Version != was[d.target].Version)
}
