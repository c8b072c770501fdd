package sim_test

import (
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
)

// quietBackups is a plan without faults.
func quietBackups() sim.Plan {
	p := calm(20 * time.Second)
	p.Regions, p.Shared, p.Partitions = 2, 2, 3
	p.Backups = &sim.BackupPlan{During: 4, After: 6}
	if testing.Short() {
		p.Backups.During, p.Backups.After = 2, 3
	}
	return p
}

func TestQuietRunRestoresEveryTime(t *testing.T) {
	t.Parallel()
	rec := run(t, quietBackups(), sim.Twist{})
	checked(t, rec)
	b, transfers := rec.Backups, 0
	for _, r := range b.Restores {
		transfers += r.Transfers
	}
	// One more restore is to the latest time.
	if planned := rec.Plan.Backups.During + rec.Plan.Backups.After; len(b.Restores) != planned+1 || transfers < 10*planned {
		t.Errorf("%d restores held %d transactions", len(b.Restores), transfers)
	}

	// The same tables are wrong for a time that is one second off.
	shift := func(by time.Duration) {
		for _, r := range b.Restores {
			if !r.Time.IsZero() {
				r.Time = r.Time.Add(by)
			}
		}
	}
	for by, want := range map[time.Duration]error{time.Second: sim.ErrMissingWrite, -time.Second: sim.ErrFutureWrite} {
		shift(by)
		if err := b.Check(); !errors.Is(err, want) {
			t.Errorf("shifted by %v: got %v, want %v", by, err, want)
		}
		shift(-by)
	}
}

func TestDroppedJournalLeavesAGap(t *testing.T) {
	t.Parallel()
	rec := run(t, quietBackups().WithFlood(8*time.Second), sim.Twist{})
	checked(t, rec)
	if rec.Backups.Gaps == 0 {
		explain(t, rec, errors.New("the recovery window shows no gap"))
	}
}

// TestBackupCheckersNotice is the negative controls of the checkers for restores.
func TestBackupCheckersNotice(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	for name, tt := range map[string]struct {
		faults node.Faults
		want   error
	}{
		"changes are dropped":             {node.Faults{SkipJournal: true}, sim.ErrMissingWrite},
		"participants use their own time": {node.Faults{OwnCommitTimes: true}, sim.ErrHalfTransaction},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rec := run(t, quietBackups(), sim.Twist{Faults: map[string]node.Faults{"amber": tt.faults, "birch": tt.faults}})
			if err := rec.Check(); rec.Err != nil || !errors.Is(err, tt.want) {
				t.Errorf("got %v, want %v", err, tt.want)
			}
		})
	}
}
