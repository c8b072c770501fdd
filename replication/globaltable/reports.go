package globaltable

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// Each region reports what blocks a table's replication with each other region, in the setting
// "blocked/REGION". Its value maps region names to reasons. So every node of every region can show it
// without asking.
const blockedSetting = "blocked/"

const (
	// pollEvery is how often the coordinator looks for stalled senders. A stall is reported once
	// two consecutive polls have found it.
	pollEvery = 2 * time.Second
	// rewordEvery limits the catalog writes for reasons that change only in their numbers.
	rewordEvery = 30 * time.Second
	// maxReasonBytes bounds one reason in a report.
	maxReasonBytes = 400
)

// route is a global table and a remote region.
type route struct{ globalID, region string }

// reporter publishes this region's reports. It belongs to one goroutine.
type reporter struct {
	local       *localRegion
	peers       *peers
	updater     *updater
	progress    senderProgress
	coordinator func() bool
	logger      *slog.Logger

	// previous and stalled have the cause of each route that the last two polls found stalled.
	previous, stalled map[route]string
	// written is when each table's report was last written, by global ID.
	written map[string]time.Time
}

// publishReports keeps this region's reports current while this node is the coordinator.
func (r *reporter) publishReports(ctx context.Context) {
	leader.Loop{Leads: r.coordinator, Schedule: loop.Sleeps(ctx, pollEvery), Timeout: jobTimeout, Reset: r.reset}.Run(ctx, r.round)
}

// reset forgets the earlier polls, which are out of date once another node has been the coordinator.
func (r *reporter) reset() { r.previous, r.stalled, r.written = nil, nil, nil }

func (r *reporter) round(ctx context.Context) {
	tables := slices.DeleteFunc(r.local.globalTables(), func(t *catalog.Table) bool { return t.Status == catalog.Deleting })
	r.previous, r.stalled = r.stalled, r.stalledRoutes(ctx, tables)
	if r.previous == nil {
		return // an earlier coordinator's reports hold until they can be confirmed
	}
	written, now := map[string]time.Time{}, time.Now()
	for _, t := range tables {
		last, next := reportOf(t.Global, r.local.self), r.reasons(t)
		written[t.Global.ID] = r.written[t.Global.ID]
		if maps.Equal(last, next) || maps.EqualFunc(last, next, sameKind) && now.Sub(written[t.Global.ID]) < rewordEvery {
			continue
		}
		written[t.Global.ID] = now
		if err := r.storeReport(ctx, t, next); err != nil {
			r.logger.Debug("globaltable: failed to report blocked replication, will retry", "table", t.Name, "error", err)
		}
	}
	r.written = written
}

// sameKind reports whether two reasons differ at most in numbers, such as durations or addresses.
func sameKind(a, b string) bool {
	numeric := func(word string) bool { return strings.ContainsAny(word, "0123456789") }
	return slices.Equal(slices.DeleteFunc(strings.Fields(a), numeric), slices.DeleteFunc(strings.Fields(b), numeric))
}

// stalledRoutes asks all nodes for their stalled senders.
func (r *reporter) stalledRoutes(ctx context.Context, tables []*catalog.Table) map[route]string {
	regions, stalled := map[string]bool{}, map[route]string{}
	for _, t := range tables {
		for _, region := range t.Global.Others(r.local.self) {
			regions[region] = true
		}
	}
	for region := range regions {
		senders, _ := r.progress(ctx, StalledTables, region) // it fails only if ctx ends
		for _, s := range senders {
			if at := (route{s.TableID, region}); s.Stalled() {
				stalled[at] = max(stalled[at], s.Trouble)
			}
		}
	}
	return stalled
}

// reasons returns what this region has to report about a table. An outage is reported only where it
// holds something up, so that it does not rewrite the records of idle tables.
func (r *reporter) reasons(t *catalog.Table) map[string]string {
	self, reasons := r.local.self, map[string]string{}
	for _, region := range t.Global.Others(self) {
		at, reason := route{t.Global.ID, region}, ""
		stalled := r.stalled[at] != "" && r.previous[at] != ""
		switch blocker, failure := r.peers.localBlocker(t, region), r.peers.exchangeFailure(region, t.Name); {
		case blocker != "" && (stalled || slices.Contains(t.Paused, region) || !t.Global.Settled(self)):
			reason = blocker
		case failure != "":
			reason = fmt.Sprintf("%s and %s cannot synchronize the table's definition: %s", self, region, failure)
		case stalled && t.Global.Members[self].Status == catalog.ReplicaActive: // others hold back their writes on purpose
			reason = fmt.Sprintf("changes from %s to %s are held up: %s", self, region, r.stalled[at])
		case t.Parting:
			reason = fmt.Sprintf("the replica in %s is disassociated once %s has all its writes", self, region)
		default:
			continue
		}
		reasons[region] = strings.ToValidUTF8(reason[:min(len(reason), maxReasonBytes)], "")
	}
	return reasons
}

// storeReport replaces this region's report. Its version is a counter that starts at the region's
// membership, so that a wrong clock cannot carry over into the versions of other settings.
func (r *reporter) storeReport(ctx context.Context, t *catalog.Table, reasons map[string]string) error {
	return r.updater.update(ctx, t, func(t *catalog.Table) error {
		name := blockedSetting + r.local.self
		last := max(t.Global.Each[name].Version.Time, t.Global.Members[r.local.self].Version.Time)
		var value []byte
		if len(reasons) > 0 {
			value = encode(reasons)
		}
		putSetting(t.Global, name, value, hlc.Version{Time: last.Next(), Region: r.local.self})
		return nil
	})
}

// reportOf returns the report of a region's current membership.
func reportOf(g *catalog.Global, region string) map[string]string {
	if g.Each[blockedSetting+region].Version.Time <= g.Members[region].Version.Time {
		return nil
	}
	return settingValue[map[string]string](g, blockedSetting+region)
}
