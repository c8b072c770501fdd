package sim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// runTampered runs workloads without faults, beside a story that the run's checks must object to.
func runTampered(t *testing.T, plan Plan, story func(context.Context, *simulation) error, kinds ...*workloadKind) (rec *Record) {
	plan.Seed, plan.Shared, plan.Partitions, plan.Workloads, plan.combined = 1, plan.Regions, 1, namesOf(kinds...), true
	plan.Network = Distances{Near: 200 * time.Microsecond, Far: 10 * time.Millisecond, Sync: time.Millisecond}
	plan.Clients, plan.Pause, plan.Storm = 1, 200*time.Millisecond, 6*time.Second
	dir, err := FastDir()
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	synctest.Test(t, func(t *testing.T) {
		rec = Run(plan, dir, Twist{Checking: 15 * time.Second, Story: func(ctx context.Context, w *World) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return story(ctx, &simulation{World: w, plan: plan})
		}})
	})
	return rec
}

// expectReports requires that each pattern matches the beginning of a line of the run's verdict.
func expectReports(t *testing.T, rec *Record, patterns ...string) {
	t.Helper()
	verdict := fmt.Sprint(rec.Check())
	if missing := slices.DeleteFunc(patterns, func(p string) bool { return regexp.MustCompile(`(?m)^` + p).MatchString(verdict) }); len(missing) > 0 {
		t.Errorf("nothing matches %q in:\n%s", missing, verdict)
	}
}

// deleteOne waits for an item of the orders that a workload has written, and deletes it.
func (s *simulation) deleteOne(ctx context.Context, matches func(image) bool) error {
	return s.at(ctx, 0, func(ctx context.Context, p *Process) error {
		all, err := p.images(ctx, Orders)
		if i := slices.IndexFunc(all, matches); i >= 0 {
			_, err = p.execute(ctx, traffic.Operation{Key: traffic.Key{Table: Orders, Name: all[i].name()}, Kind: check.Delete})
			return err
		}
		return errors.Join(err, errors.New("there is no item to delete"))
	})
}

func (s *simulation) putOrder(ctx context.Context, name, attributes string) error {
	return s.request(ctx, 0, dynamoDB+"PutItem", fmt.Sprintf(`{"TableName": %q, "Item": {%s, %s}}`, Orders, s.key(name), attributes), nil)
}

// TestWorkloadsNoticeTampering shows that each workload passes the real table to its checker, and reports the result.
func TestWorkloadsNoticeTampering(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	story := func(ctx context.Context, s *simulation) error {
		named := func(prefix string) func(image) bool {
			return func(it image) bool { return strings.HasPrefix(it.name(), prefix) }
		}
		lasting := func(it image) bool {
			return named(expiringPrefix)(it) && checkExpired(map[string]image{it.name(): it}, time.Now()) == nil
		}
		return errors.Join(
			s.pause(ctx, s.plan.Storm),
			s.deleteOne(ctx, named("transfer-")), s.deleteOne(ctx, named("metered ")), s.deleteOne(ctx, named("bulk ")), s.deleteOne(ctx, lasting),
			s.putOrder(ctx, "wallet amber 0", `"cents": {"N": "1000"}`),
			// The checker takes a fraction for 0, so the index seems to have another vector.
			s.putOrder(ctx, "fraction", `"embedding": {"L": [{"N": "500.5"}, {"N": "500.5"}, {"N": "500.5"}]}`),
			// No client of the history has written this value, and no reader of the stream sees the next one.
			s.putOrder(ctx, "invented", `"v": {"S": "invented"}`),
			s.alter(ctx, source{0, Orders}, "UpdateTable", `"TableName": $TABLE, "StreamSpecification": {"StreamEnabled": false}`),
			s.putOrder(ctx, "unseen", `"n": {"N": "1"}`),
		)
	}
	rec := runTampered(t, Plan{Regions: 1, Backups: &BackupPlan{}}, story,
		transactions, ttl, vectors, throttling, exports, streamReader, triggers, kinesis, zeroETL, bulkPut)
	const invented = `.*orders/invented is "invented": no write`
	expectReports(t, rec,
		"amber: "+TotalKept, "transactions: check: .*"+AppliedOnce, "TTL: check: .*"+NoEarlyExpiry, "bulk put: check: .*"+BulkPutExact,
		"amber-.: "+ResultsValid, "vector index: check: .*"+SearchExact, "throttling: check: "+errLost.Error(),
		"Streams API: check: "+errDiffers.Error(), "triggers: check: .*"+errInvented.Error(), "Kinesis: check: .*"+errInvented.Error(),
		"restore to the latest time"+invented, "the last export"+invented, "warehouse "+invented)

	// The checkers accept any refusal, so they would not notice malformed requests.
	for _, line := range rec.Log.Lines(true) {
		if strings.Contains(line, "ValidationException") || strings.Contains(line, "SerializationException") {
			t.Error(line)
		}
	}
	for name, work := range rec.Work {
		if work == 0 {
			t.Errorf("the workload %q did nothing", name)
		}
	}
}

// TestRegionCheckersNotice has the controls of the checkers that read running nodes. Most are told
// to expect something that the regions do not have.
func TestRegionCheckersNotice(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	var found verdicts
	story := func(ctx context.Context, s *simulation) error {
		amber, m, scans := s.Regions[0], newMistakeRun(s), NewTraffic(s.World)
		p := amber.processes()[0]
		orders := p.Node.Catalog().State().Tables[Orders]
		peers, err := amber.peers(orders.Partitions[0].Group)
		if err != nil {
			return err
		}
		// migrated checks a peer against a catalog in which an index is partitioned.
		migrated := func(index uint16) error {
			table := *orders
			table.IndexTables = []*catalog.Table{{IndexOf: &catalog.IndexOf{IndexID: index, Phase: catalog.IndexActive}}}
			return checkSource(&table, newestPeer(peers))
		}
		whileEmpty := migrated(marksIndex + 1)

		for n := range 10 {
			err = errors.Join(err, s.putOrder(ctx, fmt.Sprint("read-only ", n), `"mark": {"S": "stored"}`))
		}
		err = errors.Join(err, s.deleteOne(ctx, func(it image) bool { return it.name() == "read-only 9" }), s.pause(ctx, s.plan.Storm))
		// The deletion has left a tombstone, and the plan has no tombstone GC.
		rest := func(limit time.Duration, forget bool) error {
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			return s.rest(ctx, &Record{Plan: Plan{Forget: forget}})
		}
		found = verdicts{
			"convergence":         {rest(time.Minute, false), ""},
			"tombstone remains":   {rest(time.Second, true), "remembers 1 deletions"},
			"no migration":        {checkSource(orders, newestPeer(peers)), ""},
			"consumers differ":    {whileEmpty, "the journal has the consumers"},
			"peer is not told":    {migrated(marksIndex), "is not where the catalog has it"},
			"co-located entries":  {migrated(marksIndex + 1), "co-located entries remain"},
			"watermarks are late": {watermarksPassed(s.Regions, time.Now().Add(time.Minute)), "do not advance"},
		}

		scans.preloaded = []string{"absent"}
		scans.scanner(ctx, source{0, Orders}, marksIndex)
		m.received = []ack{{op: traffic.Operation{Key: traffic.Key{Table: Orders, Name: "absent"}, Kind: check.Write}}}
		return errors.Join(err, m.checkReplica(ctx, amber),
			amber.create(ctx, Accounts), m.checkCanaries(ctx, amber, Accounts))
	}
	rec := runTampered(t, Plan{Regions: 2, Derive: true}, story, writeRegions)
	found.expect(t)
	expectReports(t, rec, "write regions: check: .*"+ReadOnlyRefuses, "amber, orders, index 1: "+check.ScanComplete, ReceivedSurvives, StrongItemsUntouched)
}
