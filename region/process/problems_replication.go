package process

import (
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

func (r *rules) checkReplication() {
	for _, remote := range r.s.Replication {
		region, at := remote.Region, subject{RemoteRegion: remote.Region}
		if remote.Lag > problem.MaxLag {
			r.Add(problem.ReplicationLag, at, "replication to %s lags by %v", region, remote.Lag.Round(time.Second)).EffectOf(r.lost[region])
		}
		for _, table := range remote.Paused {
			r.Add(problem.ReplicationPaused, at, "replication with %s is paused", region).Tables(table)
		}
		for _, c := range remote.Claimants {
			r.Add(problem.ClaimantRefused, at, "node %s at %s claims to be of %s, and is refused", c.Node, c.Address, region).Detail(c.Reason)
		}
		if remote.Repaired > 0 {
			r.Add(problem.ItemsRestored, at, "anti-entropy restored %s from %s", problem.Plural(int(remote.Repaired), "lost item"), region)
		}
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
