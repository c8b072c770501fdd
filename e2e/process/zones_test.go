package process

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// The first outage lasts until every partition has two voters in one zone. Unless the region spreads
// them again, the loss of that zone stops them.
func TestSuccessiveZoneOutages(t *testing.T) {
	if os.Getenv("ZONE_OUTAGES") == "" {
		t.Skip("takes a minute: set ZONE_OUTAGES=1, or run make soak ONLY=zones")
	}
	d := harness.New(t, local.Options{Nodes: 6, Args: []string{"--replace-after", "3s"}})
	r, zones := d.Regions[0], map[string][]*local.Node{}
	for i, n := range r.Nodes {
		zone := fmt.Sprintf("zone-%d", i%3+1)
		n.Args[slices.Index(n.Args, "--zone")+1] = zone
		zones[zone] = append(zones[zone], n)
	}
	ctx := within(t, 6*time.Minute)
	must(t, d.Start(ctx))
	await := func(what string, done func(status.Redundancy) bool) (last status.Redundancy) {
		t.Helper()
		began := time.Now()
		must(t, local.Until(ctx, what, func(ctx context.Context) (bool, error) {
			s, err := r.Status(ctx)
			if last = s.Redundancy; err == nil && !done(last) {
				err = fmt.Errorf("%+v", last)
			}
			return err == nil, err
		}))
		t.Logf("waited %v for %s", time.Since(began).Round(time.Millisecond), what)
		return last
	}
	allLed := func(s status.Redundancy) bool { return s.Partitions > 0 && s.Leaderless.Count+s.Unknown.Count == 0 }

	must(t, sdk.CreateTable(ctx, sdk.Client(r), "zones"))
	// Without retries, each write checks that it replaces the last acknowledged one.
	writers := sdk.StartCounters(ctx, sdk.Client(r, sdk.Once), "zones", "k", 24)
	defer writers.Stop()
	must(t, writers.Progress(ctx, 5))
	await("a healthy region", status.Redundancy.Healthy)

	var weakest status.Critical
	must(t, fault.Kill(zones["zone-3"]...).During(ctx, func() error {
		s := await("re-replication", func(s status.Redundancy) bool {
			return allLed(s) && s.UnderReplicated.Count == 0 && len(s.CriticalZones) > 0
		})
		if s.Healthy() {
			t.Errorf("a region that depends on one zone is healthy: %+v", s)
		}
		weakest = slices.MaxFunc(s.CriticalZones, func(a, b status.Critical) int { return a.Partitions.Count - b.Partitions.Count })
		return writers.Progress(ctx, 5)
	}))
	await("the spread over three zones", status.Redundancy.Healthy)

	must(t, fault.Kill(zones[weakest.Name]...).During(ctx, func() error {
		await("a leader of every partition without "+weakest.Name, allLed)
		return writers.Progress(ctx, 5)
	}))
	writers.Stop()
	t.Log(writers)
	if refused := writers.Refused(); len(refused) > 0 {
		t.Errorf("writes were refused: %v", refused)
	}
	must(t, writers.Check(ctx, sdk.Client(r)))
}
