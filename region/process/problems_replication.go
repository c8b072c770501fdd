package process

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

const maxReplicationLag = time.Minute

func (r *rules) checkReplication() {
	for _, remote := range r.s.Replication {
		region, at := remote.Region, subject{RemoteRegion: remote.Region}
		if remote.Lag > maxReplicationLag {
			r.Add(problem.ReplicationLag, at, "replication to %s lags by %v", region, remote.Lag.Round(time.Second)).EffectOf(r.lost[region])
		}
		for _, table := range remote.Paused {
			r.Add(problem.ReplicationPaused, at, "replication with %s is paused", region).Tables(table)
		}
		for _, c := range remote.Claimants {
			r.Add(problem.ClaimantRefused, at, "node %s at %s claims to be of %s, and is refused", c.Node, c.Address, region).Detail(c.Reason)
		}
		if remote.Repaired > 0 {
			r.Add(problem.ItemsRestored, at, "anti-entropy restored %s from %s", plural(int(remote.Repaired), "lost item"), region)
		}
	}
	for _, e := range r.s.Evacuations {
		if e.Table == "" {
			r.Add(problem.Evacuated, subject{}, "the region is evacuated, and has refused writes since %s", timestamp(e.Since))
		} else {
			r.Add(problem.Evacuated, subject{}, "table %s is evacuated, and has refused writes since %s", e.Table, timestamp(e.Since)).Tables(e.Table)
		}
	}
}

func (r *rules) checkWatermarks() {
	// A problem keeps its first detail, which must hold for all its tables.
	oldestFirst := func(a, b status.Watermark) int { return a.CompleteThrough.Compare(b.CompleteThrough) }
	for _, w := range slices.SortedStableFunc(slices.Values(r.s.Watermarks), oldestFirst) {
		if w.Refilling != "" {
			r.Add(problem.ReplicaBackfilling, subject{}, "replicas in %s may lack items, and are being backfilled again", w.Refilling).Tables(w.Table)
		}
		code, extent := problem.ReplicaStale, "those since "+timestamp(w.CompleteThrough)
		switch {
		case w.UnknownFor > maxReplicationLag:
			extent = "there is no watermark"
		case w.Staleness > maxReplicationLag:
		case w.State == failover.Stale:
			code = problem.ReplicaDelayed
		default:
			continue
		}
		r.Add(code, subject{RemoteRegion: w.Source}, "writes from %s may be missing", w.Source).
			Detail(strings.TrimSuffix(extent+": "+w.Reason, ": ")).Tables(w.Table).EffectOf(r.lost[w.Source])
	}
}

func (r *rules) checkClocks() {
	c := r.s.Clocks
	for _, region := range slices.Sorted(maps.Keys(c.Remotes)) {
		if ahead := c.Remotes[region].Ahead; ahead.Abs() > clock.Tolerance {
			r.Add(problem.RegionClocksDisagree, subject{RemoteRegion: region}, "the time of %s is %s", region, clockOffset(ahead.Round(time.Second)))
		}
	}
	for _, table := range slices.Sorted(maps.Keys(c.TTLSuspended)) {
		r.Add(problem.TTLSuspended, subject{}, "TTL is suspended").Detail(c.TTLSuspended[table]).Tables(table)
	}
	for _, table := range slices.Sorted(maps.Keys(c.VersionsAhead)) {
		r.Add(problem.FutureVersions, subject{}, "writes get versions in the future, and do not replicate").
			Detail(clockOffset(c.VersionsAhead[table].Round(time.Second))).Tables(table)
	}
}

func (r *rules) checkTables() {
	for _, t := range r.s.Tables {
		if t.Divergence != "" {
			r.Add(problem.TableDiverged, subject{}, "table %s has diverged", t.Name).Detail(t.Divergence).Tables(t.Name)
		}
		if t.Move != nil && t.Move.Stalled != "" {
			r.Add(problem.TableMoveStalled, subject{}, "the move of table %s is stalled", t.Name).Detail(t.Move.Stalled).Tables(t.Name)
		}
		if t.ConversionError != "" {
			r.Add(problem.ConversionRolledBack, subject{}, "the conversion of table %s to STRONG was rolled back", t.Name).Detail(t.ConversionError).Tables(t.Name)
		}
		for _, region := range slices.Sorted(maps.Keys(t.Replicas)) {
			if t.Replicas[region] == "REGION_DISABLED" {
				r.Add(problem.ReplicaDisabled, subject{RemoteRegion: region}, "replicas in %s are disabled, because it is not linked", region).Tables(t.Name)
			}
		}
	}
}
