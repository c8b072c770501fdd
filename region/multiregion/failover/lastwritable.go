package failover

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// resumeDelay is how long a refusal waits, because another region may just have been resumed.
const resumeDelay = time.Second

// checkWritable refuses to evacuate the last region that accepts writes to a table. A region that does not respond
// is assumed to accept them: an isolated region must be able to stop its writes, and that evacuation cannot finish.
func (s *Service) checkWritable(ctx context.Context, sc scope) error {
	err := await(ctx, time.Now().Add(resumeDelay), func() ([]string, error) { return s.lastWritable(ctx, sc), nil })
	if err == nil {
		return nil
	}
	// Wrapping the pendingError would tell the caller to keep waiting.
	return opsguard.WithStatus(http.StatusConflict, fmt.Errorf("nothing was evacuated, because no other region would accept the writes:\n%s\n"+
		"Make another region writable first, or force the evacuation (--force) to stop all writes to these tables", err.Error()))
}

// lastWritable describes the tables that accept writes here, and in none of their successors. Tables without
// another replica count only if there is no other kind, because most regions have some.
func (s *Service) lastWritable(ctx context.Context, sc scope) (causes []string) {
	state := s.state()
	tables := sc.tables(state)
	replicated := slices.ContainsFunc(tables, func(t *catalog.Table) bool { return len(s.successors(t, sc.to)) > 0 })
	tables = slices.DeleteFunc(tables, func(t *catalog.Table) bool { return s.fenceOf(state, t).name != "" })
	evacuated := s.evacuatedSuccessors(ctx, tables, sc.to)
	for _, t := range tables {
		to := s.successors(t, sc.to)
		if len(to) == 0 && !replicated {
			causes = append(causes, t.Name+": it has no other replica")
		}
		var reasons []string
		for _, region := range to {
			if slices.Contains(evacuated[t.ID], region) {
				reasons = append(reasons, region+" is evacuated")
			} else if len(selected([]string{region}, t.WriteRegions())) == 0 {
				reasons = append(reasons, region+" is read-only by the tag "+catalog.WriteRegionsTag)
			}
		}
		if len(to) > 0 && len(reasons) == len(to) {
			causes = append(causes, t.Name+": "+strings.Join(reasons, ", "))
		}
	}
	return causes
}

// evacuatedSuccessors returns, by table ID, the successors that are known to be evacuated.
func (s *Service) evacuatedSuccessors(ctx context.Context, tables []*catalog.Table, to []string) map[string][]string {
	s.refreshStrong(ctx, tables)
	requests := queries{}
	for _, t := range tables {
		for _, region := range s.successors(t, to) {
			if t.Strong == nil {
				requests.add(direction{region, s.env.Region}, t)
			}
		}
	}
	replies, evacuated := s.queryAll(ctx, requests, nil, time.Now()), map[string][]string{}
	for _, t := range tables {
		for _, region := range s.successors(t, to) {
			if s.isEvacuated(t, region, replies[direction{region, s.env.Region}]) {
				evacuated[t.ID] = append(evacuated[t.ID], region)
			}
		}
	}
	return evacuated
}

// refreshStrong updates the catalogs of the tables' multi-region clusters, which have all regions' evacuations.
func (s *Service) refreshStrong(ctx context.Context, tables []*catalog.Table) {
	ctx, cancel := context.WithTimeout(ctx, relayAfter)
	defer cancel()
	refreshed := map[*node.Node]bool{s.node: true}
	for _, t := range tables {
		if at, err := s.env.Clusters().Locate(t); err == nil && !refreshed[at.Node] {
			refreshed[at.Node] = true
			_ = at.Node.Catalog().Refresh(ctx) // without a quorum, the cached one has to do
		}
	}
}

func (s *Service) isEvacuated(t *catalog.Table, region string, r reply) bool {
	if t.Strong == nil {
		w, _ := r.of(t)
		return w.SourceEvacuated
	}
	at, err := s.env.Clusters().Locate(t)
	return err == nil && at.Node.Catalog().State().Evacuation(region, at.Table.ID) != nil
}

// noteEvacuated marks the tables whose successors would accept writes, were they not evacuated.
func (s *Service) noteEvacuated(ctx context.Context, tables []*catalog.Table, to []string, report []EvacuatedTable) {
	evacuated := s.evacuatedSuccessors(ctx, tables, to)
	for i, t := range tables {
		writers := selected(report[i].Replicas, t.WriteRegions())
		report[i].Evacuated = len(writers) > 0 && !slices.ContainsFunc(writers, func(region string) bool { return !slices.Contains(evacuated[t.ID], region) })
	}
}
