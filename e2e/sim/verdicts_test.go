package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// verdicts has what checkers have returned, by case, and a part of the expected message, or "" for no error.
type verdicts map[string]struct {
	got  error
	want string
}

func (all verdicts) expect(t *testing.T) {
	t.Helper()
	for name, v := range all {
		if (v.got == nil) != (v.want == "") || v.got != nil && !strings.Contains(v.got.Error(), v.want) {
			t.Errorf("%s: got %v, want %q", name, v.got, v.want)
		}
	}
}

// inIdleWorld returns what a checker reports in two regions whose nodes never start.
func inIdleWorld(t *testing.T, checker func(*simulation) error) (err error) {
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{World: New(Options{Regions: 2, Log: &Log{}}), life: t.Context()}
		err = checker(s)
		err = errors.Join(err, s.Surprises())
	})
	return err
}

func newMistakeRun(s *simulation) *mistakeRun {
	m := &mistakeRun{watermarkRun: &watermarkRun{simulation: s}}
	m.counters.sums, m.replicaSet.World = check.NewMerged(), s.World
	return m
}

func TestReplicationVerdicts(t *testing.T) {
	type members = map[string]catalog.Member
	first, second := hlc.Version{Time: 1}, hlc.Version{Time: 2}
	rejoined := func(now catalog.Member, events ...Event) error {
		return checkMemberships(events, members{"birch": {Version: first}}, members{"birch": now})
	}
	cancellation := func(status string, response error) error {
		return inIdleWorld(t, func(s *simulation) error {
			replica := catalog.Member{Present: true, Version: first, Status: status}
			(&Process{node: s.Regions[0].Nodes[0]}).checkCancellation(s.Regions[1], replica, replica, response)
			return nil
		})
	}
	inUse := storage.Errorf(storage.ResourceInUse, "the table is being updated")
	converged := func(other string, repaired int64) error {
		return convergence.verdict(&Record{Repaired: repaired, Held: map[string]Holding{
			"amber": {Exact: map[string]string{"k": "v1"}}, "birch": {Exact: map[string]string{"k": other}},
		}})
	}
	// Birch has acknowledged a write, and its replica is then deleted.
	remaining := func(states map[string]check.State) error {
		writes := newWriteLog()
		writes.add(&Region{Name: "birch"}, traffic.Operation{Key: traffic.Key{Table: Orders, Name: "k"}, Kind: check.Write, Tag: "last"}, time.Time{}, traffic.Answer{Outcome: check.Done})
		return writes.check("amber", Holding{States: states}, time.Now(), false)
	}
	knownAs := func(id string) error {
		return inIdleWorld(t, func(s *simulation) error {
			state := func(id string) *catalog.State {
				return &catalog.State{Remotes: map[string]*catalog.Remote{"birch": {ID: id}}}
			}
			newMistakeRun(s).checkCatalog(&Process{node: s.Regions[0].Nodes[0]}, state("real"), state(id))
			return nil
		})
	}
	resumed := func(after time.Duration) error {
		return inIdleWorld(t, func(s *simulation) error {
			m := newMistakeRun(s)
			m.healed = time.Now().Add(-after)
			return m.resumed(s.life)
		})
	}

	verdicts{
		"same membership":      {rejoined(catalog.Member{Version: first}), ""},
		"planned return":       {rejoined(catalog.Member{Version: second}, Event{Kind: Leave, Region: 1}), ""},
		"region joined again":  {rejoined(catalog.Member{Version: second}), NoFalseRollback},
		"region is backfilled": {rejoined(catalog.Member{Version: first, Again: true}), NoFalseRollback},

		"cancellation":           {cancellation(catalog.ReplicaCreating, nil), ""},
		"active replica is busy": {cancellation(catalog.ReplicaActive, inUse), ""},
		"cancellation refused":   {cancellation(catalog.ReplicaCreating, inUse), CreationCancels},

		"equal replicas":       {converged("v1", 0), ""},
		"replicas differ":      {converged("v2", 0), "v2"},
		"anti-entropy repairs": {converged("v1", 1), "stays there"},
		"no replica was read":  {convergence.verdict(&Record{}), "nothing to check"},

		"deleted replica drained": {remaining(map[string]check.State{Orders + "/k": {Value: "last"}}), ""},
		"deletion loses a write":  {remaining(nil), WritesSurvive},

		"same region ID":       {knownAs("real"), ""},
		"region displaced":     {knownAs("impostor"), IdentityKept},
		"replicas never agree": {resumed(0), ReplicationResumes + ": amber has no catalog leader"},
		"late recovery":        {resumed(mistakePatience + time.Second), ReplicationResumes + ": it took"},
		"no wait succeeds":     {inIdleWorld(t, func(s *simulation) error { return newMistakeRun(s).checkEnd(s.life) }), ReplicationResumes},
	}.expect(t)
}

func TestPartitionVerdicts(t *testing.T) {
	ranges := func(hi, lo string) error {
		return checkCatalogRanges(&catalog.State{Tables: map[string]*catalog.Table{
			Orders: {Partitions: []*catalog.Partition{{Hi: []byte(hi)}, {Lo: []byte(lo)}}},
		}})
	}
	left := &catalog.Partition{Hi: []byte("m")}
	owns := func(hi string) error {
		var m layout.Meta
		m.Hi = []byte(hi)
		return checkSplitEnded(left, &m)
	}
	// The orders have one index. An empty phase stands for no hidden table.
	migration := func(tag string, phase catalog.IndexPhase, groups map[cluster.GroupID]*catalog.Partition) error {
		orders := &catalog.Table{Table: schema.Table{Tags: map[string]string{catalog.PartitionedIndexesTag: tag}, Indexes: []schema.Index{{ID: 1}}}}
		s := &catalog.State{Groups: groups}
		if phase != "" {
			hidden := &catalog.Table{IndexOf: &catalog.IndexOf{IndexID: 1, Phase: phase}}
			orders.IndexTables, s.IndexTables = []*catalog.Table{hidden}, map[string]*catalog.Table{"hidden": hidden}
		}
		return checkPhases(s, orders)
	}
	rebuilt := func(events ...Event) error {
		return inIdleWorld(t, func(s *simulation) error {
			s.Regions[1].rebuilds.Add(1)
			return s.checkRebuilds(&Record{Plan: Plan{Events: events}})
		})
	}

	verdicts{
		"ranges":             {ranges("m", "m"), ""},
		"hole in the ranges": {ranges("m", "n"), check.RangesCover},
		"ranges overlap":     {ranges("n", "m"), check.RangesCover},
		"split has ended":    {owns("m"), ""},
		"split goes on":      {checkSplitEnded(&catalog.Partition{Split: &catalog.Split{}}, nil), "still splitting"},
		"peer owns too much": {owns("n"), "but the catalog has"},

		"migrated":              {migration("on", catalog.IndexActive, nil), ""},
		"migration never began": {migration("on", "", nil), "0 indexes are partitioned"},
		"migration goes on":     {migration("on", catalog.IndexBackfilling, nil), string(catalog.IndexBackfilling)},
		"hidden table remains":  {migration("off", catalog.IndexActive, nil), "1 indexes are partitioned"},
		"partition remains":     {migration("off", "", map[cluster.GroupID]*catalog.Partition{7: {TableID: "deleted"}}), "belongs to no table"},
		"entry without an item": {compareIndex(index.Definition{}, nil, map[string]string{"entry": "item"}), IndexMatches},
		"verification differs":  {check.NothingRepaired(nil, [][]byte{{1}}, nil), "an index equals its table"},

		"rebuild after a rollback":           {rebuilt(Event{Kind: PutBack, Region: 1}), ""},
		"rebuild after crashes":              {rebuilt(Event{Kind: KillAll, Region: 1}, Event{Kind: LoseDisk, Region: 1}), NoRebuild},
		"rebuild after a rollback elsewhere": {rebuilt(Event{Kind: PutBack}), NoRebuild},

		"damaged file":   {onlyDamagedFiles([]finding.Finding{{Kind: finding.DamagedFile}}), ""},
		"divergent peer": {onlyDamagedFiles([]finding.Finding{{Kind: finding.DivergentPeer}}), "peers of a group"},
	}.expect(t)
}

func TestBackupVerdicts(t *testing.T) {
	second := func(n int64) time.Time { return time.Unix(n, 0) }
	calm, flooded := Plan{Backups: &BackupPlan{}}, Plan{Backups: &BackupPlan{Flood: time.Second}}
	crashed := Plan{Backups: &BackupPlan{}, Events: []Event{{Kind: PowerLossAll}, {Kind: StoreDown}}}
	// The history has one write, at second 5.
	restored := func(plan Plan, r Restore, value string) error {
		r.tables = map[string]map[string]string{Ledger: {"k": value}}
		return (&BackupRecord{
			Restores: []*Restore{&r}, plan: plan, clocks: []clockSample{{second(5), second(5), second(5)}},
			writes: map[traffic.Key][]write{{Table: Ledger, Name: "k"}: {{value: "1", began: second(5), ended: second(5), outcome: check.Done}}},
		}).Check()
	}
	called := func(began, ended int64) Restore { return Restore{began: second(began), ended: second(ended)} }
	gap := []status.ArchiveGap{{From: second(1), To: second(2)}}
	gaps := func(plan Plan, region int) error {
		return (&backupRun{rec: &BackupRecord{plan: plan}}).checkGaps(source{region, Orders}, gap)
	}
	refused := func(plan Plan) error {
		return inIdleWorld(t, func(s *simulation) error {
			o := &backupOperator{backupRun: &backupRun{simulation: s, rec: &BackupRecord{plan: plan}}, from: []source{{0, Orders}}}
			o.run(s.life, func(context.Context, *Restore) error { return errGap })
			return nil
		})
	}
	tables := func(loading *catalog.Loading) *catalog.State {
		return &catalog.State{Tables: map[string]*catalog.Table{"copy": {Loading: loading}}}
	}

	verdicts{
		"write during the call":     {errors.Join(restored(calm, called(4, 6), ""), restored(calm, called(4, 6), "1")), ""},
		"backup from before a call": {restored(calm, called(6, 7), ""), ErrMissingWrite.Error()},
		"backup from after a call":  {restored(calm, called(3, 4), "1"), ErrFutureWrite.Error()},
		"time in a gap is restored": {restored(flooded, Restore{Time: second(6)}, ""), ErrMissingWrite.Error()},
		"no restore":                {new(BackupRecord).Check(), "nothing was restored"},

		"gap after a flood":     {errors.Join(gaps(flooded, 0), refused(flooded)), ""},
		"gap after a crash":     {gaps(crashed, 0), "no fault explains"},
		"gap in another region": {gaps(flooded, 1), "no fault explains"},
		"refusal after a crash": {refused(crashed), errGap.Error()},

		"archive has caught up": {checkCaughtUp(archiver.Window{Latest: second(5), Gaps: gap}, second(5).Add(maxLag)), ""},
		"archive trails":        {checkCaughtUp(archiver.Window{Latest: second(5)}, second(6).Add(maxLag)), "trails"},
		"gap stays open":        {checkCaughtUp(archiver.Window{Latest: second(5), Gaps: []status.ArchiveGap{{From: second(5)}}}, second(5)), "trails"},

		"jobs have ended": {checkIdle([]*job.Job{{Ended: second(1)}}, tables(nil)), ""},
		"job goes on":     {checkIdle([]*job.Job{{}}, tables(nil)), "does not end"},
		"table loads":     {checkIdle(nil, tables(&catalog.Loading{})), "still loading"},
	}.expect(t)
}

func TestCoverageOmitsFaultsThatMiss(t *testing.T) {
	var rec Record
	if err := inIdleWorld(t, func(s *simulation) (err error) {
		for _, kind := range []Kind{Kill, KillAll, Restart, Handover, Reset, DisksFull, StoreDown, destinationsDown} {
			err = errors.Join(err, s.Apply(s.life, Event{Kind: kind, OtherNode: 1, Amount: time.Second}))
		}
		s.faultActive(destinationsDown) // as a delivery does
		rec.applied, rec.noticed = append(s.mu.applied, Event{Kind: DamageFile}), s.mu.noticed
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if got, want := rec.Coverage().Faults, []string{"destination failure"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
