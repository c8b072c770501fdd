package sim_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/replication"
)

// TestReplicaCheckersNotice has the negative controls.
func TestReplicaCheckersNotice(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	var bothClocksFast []sim.Event
	for _, kind := range []sim.Kind{sim.ClockAll, sim.KillAll, sim.BootAll} {
		for region := range 2 {
			bothClocksFast = append(bothClocksFast, sim.Event{Kind: kind, Region: region, Amount: 3 * time.Hour})
		}
	}
	for name, tt := range map[string]struct {
		shared  int
		changes []sim.ReplicaChange
		events  []sim.Event
		twist   sim.Twist
		want    []string
	}{
		"a link that is too slow": {
			shared: 1, changes: []sim.ReplicaChange{{Action: sim.AddReplica, Region: 1}},
			events: []sim.Event{{Kind: sim.Bandwidth, Other: 1, Rate: 2000}},
			want:   []string{sim.ChangesFinish},
		},
		"wrong clocks in all regions": {shared: 2, events: bothClocksFast, want: []string{sim.NoEarlyExpiry, sim.NoFutureVersions}},
		"dropped merges and no TTL": {
			shared: 2,
			twist: sim.Twist{
				Replicate: func(c *replication.Config) {
					c.Cluster = droppingRegion{unguarded(c), func(context.Context, router.TableCommand) bool { return true }}
				},
				Story: func(ctx context.Context, w *sim.World) error {
					return w.Regions[0].Change(ctx, func(t *catalog.Table) { t.Expires = "" })
				},
			},
			want: []string{sim.WritesSurvive, sim.ExpiredItemsGo},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			plan := small(12*time.Second, tt.events...)
			plan.Shared, plan.Pause = tt.shared, 500*time.Millisecond
			plan.Replicas = &sim.ReplicaPlan{Items: 50, ItemBytes: 4000, Changes: tt.changes, WrongClock: -1, Timeout: 10 * time.Second}
			rec := run(t, plan, tt.twist)
			for _, promise := range tt.want {
				if err := rec.Check(); err == nil || !strings.Contains(err.Error(), promise) {
					explain(t, rec, err)
					t.Fatalf("no violation of %q was reported", promise)
				}
			}
		})
	}
}
