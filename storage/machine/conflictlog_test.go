package machine

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestConflictsWithEqualResults(t *testing.T) {
	increment, tend := update("k", "ADD n :one"), command.Command{Kind: command.Tend, Key: []byte("k")}
	for name, tc := range map[string]struct {
		clusterVersion command.ClusterVersion
		write          command.Command
		// sequential delivers the first region's write before the second region writes.
		sequential bool
		want       int
	}{
		"two increments":              {clusterVersion: command.VersionEqualConflicts, write: increment, want: 1},
		"two increments at version 8": {clusterVersion: command.V8, write: increment},
		"two deletions":               {clusterVersion: command.VersionEqualConflicts, write: del("k")},
		"two expiries":                {clusterVersion: command.VersionEqualConflicts, write: tend},
		"the same put twice in a row": {clusterVersion: command.VersionEqualConflicts, write: put("k", "n", 5), sequential: true},
	} {
		for _, priors := range []bool{false, true} {
			m := newThreeRegions(t, memory(t), 1)
			for _, r := range m.regions {
				r.level, r.wall, r.priors = tc.clusterVersion, 1_000_000, priors
				r.must(configuring(command.Settings{Epoch: 1, TTLAttribute: "t"}))
			}
			m.regions["ap"].must(put("k", "t", 2000))
			m.replicate("ap", "eu", priors)
			m.replicate("ap", "us", priors)
			for i, region := range []string{"eu", "us"} {
				r := m.regions[region]
				r.wall, r.now = 3_000_000, hlc.FromMillis(3_000_000+int64(i))
				if !r.must(tc.write).Applied {
					t.Fatalf("%s: the write in %s had no effect", name, region)
				}
				if tc.sequential {
					m.replicate("eu", "us", priors)
				}
			}
			m.replicate("eu", "us", priors)
			for range 2 { // the second delivery of a state is no conflict with itself
				m.replicate("us", "eu", priors)
				m.replicate("us", "ap", priors)
			}
			for region, want := range map[string]int{"ap": 0, "eu": tc.want, "us": tc.want} {
				found, _, err := m.regions[region].p.Conflicts(0, 9, 1<<20)
				if err != nil || len(found) != want || want > 0 && (!found[0].Equal || found[0].Lost.Region != "eu") {
					t.Errorf("%s: %s has %+v, %v; want %d with an equal result", name, region, found, err, want)
				}
			}
		}
	}
}

func (r *rig) expectConflicts(when string, retained uint64, dropped journal.Dropped) {
	r.Helper()
	m := r.p.Meta()
	if got := r.p.DroppedConflicts(); got != dropped || m.NextConflict-m.FirstConflict != retained {
		r.Fatalf("%s: %d retained and %+v dropped; want %d and %+v", when, m.NextConflict-m.FirstConflict, got, retained, dropped)
	}
}

func exactly(n uint64) journal.Dropped { return journal.Dropped{Count: n, Exact: true} }

func TestDroppedConflictsAreCounted(t *testing.T) {
	reg, r := newParent(t)
	trim := trimCommand(command.TrimExpired, 0)
	r.fails(configuring(command.Settings{Epoch: 1, ConflictLimit: schema.MaxConflictLimit + 1}), storage.Validation, "too high")
	r.must(configuring(command.Settings{Epoch: 1, ConflictLimit: 10}))
	r.conflictMany(10)
	r.expectConflicts("at the limit", 10, exactly(0))
	r.wall += schema.ConflictRetention + 1
	r.conflictMany(13)
	r.expectConflicts("after ten have expired", 10, exactly(3))

	left, _ := r.split(reg, "m")
	r.do(configuring(command.Settings{Epoch: 2, ConflictLimit: 4}))
	r.expectConflicts("with a lower limit after the split", 4, exactly(9))
	left.conflictMany(11)
	left.expectConflicts("in a child", 10, exactly(1))

	other, _ := newParent(t)
	header, chunks := send(t, r.p)
	install(t, other, 7, header, chunks)
	r = openRig(t, other, 7)
	r.expectConflicts("after a snapshot", 4, exactly(9))
	r.reopen()
	r.wall += schema.ConflictRetention
	r.must(trim)
	r.expectConflicts("after a restart, at the end of the retention", 4, exactly(9))
	r.wall++
	r.must(trim)
	r.expectConflicts("after the retention", 0, exactly(0))
}

func TestDroppedConflictsAcrossAnUpgrade(t *testing.T) {
	r := newTrimRig(t, command.VersionConflictLimit-1)
	settings := command.Settings{Epoch: 1, ConflictLimit: schema.DefaultConflictLimit + 1}
	r.must(configuring(settings.At(r.level)))
	r.conflictMany(schema.DefaultConflictLimit)
	r.expectConflicts("at version 8", schema.DefaultConflictLimit, exactly(0))
	r.conflictMany(5)
	r.expectConflicts("over the limit at version 8", schema.DefaultConflictLimit, journal.Dropped{})
	r.level = command.VersionConflictLimit
	r.must(configuring(settings))
	r.conflictMany(3)
	r.reopen()
	r.expectConflicts("at version 9", schema.DefaultConflictLimit+1, journal.Dropped{Count: 2})
	r.must(trimCommand(command.PurgeConflicts, 0))
	r.expectConflicts("after a step of a purge", schema.DefaultConflictLimit+1-conflictBatch, exactly(0))
}
