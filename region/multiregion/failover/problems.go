package failover

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// FindProblems adds the evacuations and the incomplete replicas that a region's status shows. unreachable has
// the problem of each region that cannot be reached.
func FindProblems(l *problem.List, s *status.Status, unreachable map[string]*problem.Entry) {
	for _, e := range s.Evacuations {
		if e.Table == "" {
			l.Add(problem.Evacuated, problem.Subject{}, "the region is evacuated, and has refused writes since %s", problem.Timestamp(e.Since))
		} else {
			l.Add(problem.Evacuated, problem.Subject{}, "table %s is evacuated, and has refused writes since %s", e.Table, problem.Timestamp(e.Since)).Tables(e.Table)
		}
	}
	for _, a := range s.Clients {
		if a.TakenFrom != "" {
			l.Add(problem.TakenOver, problem.Subject{RemoteRegion: a.Region}, "%s has served the clients of %s since a takeover at %s",
				a.ServedBy, a.Region, problem.Timestamp(a.Since)).EffectOf(unreachable[a.TakenFrom])
		}
	}
	// A problem keeps its first detail, which must hold for all its tables.
	oldestFirst := func(a, b status.Watermark) int { return a.CompleteThrough.Compare(b.CompleteThrough) }
	for _, w := range slices.SortedStableFunc(slices.Values(s.Watermarks), oldestFirst) {
		if w.Refilling != "" {
			l.Add(problem.ReplicaBackfilling, problem.Subject{}, "replicas in %s may lack items, and are being backfilled again", w.Refilling).Tables(w.Table)
		}
		code, extent := problem.ReplicaStale, "those since "+problem.Timestamp(w.CompleteThrough)
		switch {
		case w.UnknownFor > problem.MaxLag:
			extent = "there is no watermark"
		case w.Staleness > problem.MaxLag:
		case w.State == Stale:
			code = problem.ReplicaDelayed
		default:
			continue
		}
		l.Add(code, problem.Subject{RemoteRegion: w.Source}, "writes from %s may be missing", w.Source).
			Detail(strings.TrimSuffix(extent+": "+w.Reason, ": ")).Tables(w.Table).EffectOf(unreachable[w.Source])
	}
}
