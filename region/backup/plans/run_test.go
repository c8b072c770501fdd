package plans

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestRoundWaitsForTheRegionsTime(t *testing.T) {
	now := time.Unix(1e9, 0)
	r := runner{Service: &Service{clock: func() time.Time { return now }}} // any other call would panic
	before := r.now()
	if now = time.Unix(0, 0); !r.now().Equal(before) {
		t.Errorf("a round goes on at %v", r.now())
	}
	if err := r.round(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestUnavailableTablesLeaveTimeForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started := false
		r := runner{selected: map[subject]*selection{}, Service: &Service{clock: time.Now, create: func(ctx context.Context, table, _ string) (*archiver.Backup, error) {
			if table == "t20" && ctx.Err() == nil {
				started = true
				return nil, nil
			}
			loop.Sleep(ctx, 30*time.Second)
			return nil, errors.New("unavailable")
		}}}
		p := &Plan{Name: "plan", IntervalSeconds: 300, PutMillis: time.Now().Add(-time.Hour).UnixMilli()}
		for i := range 21 {
			table := &catalog.Table{Table: schema.Table{Name: fmt.Sprintf("t%02d", i)}}
			r.selected[subject{p.Name, table.Name}] = &selection{plan: p, table: table, since: (&runner{Service: r.Service}).since(p, table)}
		}
		for range 7 {
			began := time.Now()
			if r.backUp(t.Context(), nil); time.Since(began) > phaseTimeout || len(r.missed) != 21 {
				t.Fatalf("a round took %v, and found %d missed backups", time.Since(began), len(r.missed))
			}
		}
		if !started {
			t.Error("the available table was never tried")
		}

		// The region's time is set back.
		started, r.clock = false, func() time.Time { return time.Now().AddDate(-1, 0, 0) }
		r.selected = map[subject]*selection{{p.Name, "t20"}: r.selected[subject{p.Name, "t20"}]}
		if r.backUp(t.Context(), nil); !started {
			t.Error("no backup was started after the correction")
		}
	})
}

func TestPlanAppliesToARefilledReplica(t *testing.T) {
	p := &Plan{Accounts: []string{AllAccounts}}
	for status, want := range map[catalog.Status][2]bool{catalog.Active: {true, true}, catalog.Creating: {true, false}, catalog.Deleting: {}} {
		table := &catalog.Table{Status: status}
		if got := [2]bool{p.appliesTo(table, "eu"), p.selects(table, "eu")}; got != want {
			t.Errorf("%v: got %v", status, got)
		}
	}
}
