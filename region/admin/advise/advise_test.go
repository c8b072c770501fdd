package advise

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/admin/advise/pricing"
)

var now = time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)

const day = 24 * 60

func steady(perSecond float64, minutes int) []float64 {
	return slices.Repeat([]float64{60 * perSecond}, minutes)
}

// healthy is a day of a global table with a stream, a global index and a local index.
func healthy() *Observation {
	resource := func(index string) Resource {
		return Resource{
			Index: index, Items: 1 << 20, Bytes: 1 << 30,
			ReadUnits: steady(70, day), WriteUnits: steady(7, day),
			Scans: Pages{10, 5000, 5000}, Queries: Pages{1000, 20000, 18000},
			Keys: &Keys{Duration: time.Hour, Accesses: 50000, Distinct: 9000, Hottest: `pk="a"`, Share: 0.065, ReadUnits: 3600, WriteUnits: 7200},
		}
	}
	return &Observation{
		Table: "orders", Region: "eu", Start: now.Add(-24 * time.Hour), End: now,
		Resources:     []Resource{resource(""), resource("gsi"), {Index: "lsi", Local: true, Queries: Pages{100, 1000, 1000}}},
		OtherReplicas: 1, Stream: true, PITR: true, StreamRetention: 24 * time.Hour,
		LocalUnits: 604800, ItemSizes: ItemSizes{Count: 1e6, MaxBytes: 4000},
		StreamReads: []StreamRead{{now.Add(-time.Minute), time.Second}},
	}
}

func analyze(t *testing.T, o *Observation) Report {
	t.Helper()
	prices, err := pricing.Parse([]byte(pricing.DefaultFile))
	if err != nil {
		t.Fatal(err)
	}
	report := Analyze(o, prices)
	if _, err := json.Marshal(report); err != nil {
		t.Fatal(err)
	}
	return report
}

func TestHealthyTrafficPasses(t *testing.T) {
	report := analyze(t, healthy())
	for _, r := range report.Checks {
		if r.Status != OK && r.label() != "scan-filter (lsi)" {
			t.Errorf("%+v", r)
		}
	}
	if text := report.Text(); !strings.Contains(text, "No findings.") {
		t.Error(text)
	}
}

func TestNewTablePassesNothing(t *testing.T) {
	report := analyze(t, &Observation{Resources: []Resource{{}, {Index: "gsi"}}, OtherReplicas: 1, Stream: true, PITR: true})
	for _, r := range report.with(OK, Finding) {
		if r.Check != "pitr" {
			t.Errorf("%+v", r)
		}
	}
	if report.Cost.Status != InsufficientData || report.Cost.Plans != nil {
		t.Errorf("%+v", report.Cost)
	}
	if text := report.Text(); !strings.Contains(text, "No findings, but 8 checks reached no result.") {
		t.Error(text)
	}
}

func TestMissingSourcesPassNothing(t *testing.T) {
	o := &Observation{Resources: []Resource{{}, {Index: "gsi"}}, OtherReplicas: 1, Stream: true}
	o.Metrics, o.Backups, o.HotKeys = Source{Denied, "No."}, Source{Denied, "No."}, Source{Denied, "No."}
	report := analyze(t, o)
	if denied := report.with(Denied); len(denied) != len(report.Checks) || report.Cost.Status != Denied {
		t.Errorf("%+v", report)
	}
}

func TestThresholds(t *testing.T) {
	table := func(o *Observation) *Resource { return &o.Resources[0] }
	gsi := func(o *Observation) *Resource { return &o.Resources[1] }
	unread := func(o *Observation, minutes int) {
		r := gsi(o)
		r.Scans, r.Queries, r.ReadUnits, r.WriteUnits = Pages{}, Pages{}, steady(0, minutes), steady(7, minutes)
	}
	behind := func(o *Observation, age, ago time.Duration) {
		o.StreamReads = slices.Insert(o.StreamReads, 0, StreamRead{now.Add(-time.Minute - ago), age})
	}
	stopped := func(o *Observation, writtenAgo time.Duration) {
		o.StreamReads[0].Minute, o.FirstUnreadWrite = now.Add(-20*time.Hour), now.Add(-writtenAgo)
	}
	for _, c := range []struct {
		label  string
		change func(*Observation)
		status Status
		says   string
	}{
		{"key-skew", func(o *Observation) { table(o).Keys.Share = 0.199 }, OK, "19.9%"},
		{"key-skew", func(o *Observation) { table(o).Keys.Share = 0.2 }, Finding, `pk="a" took 20% of the load on the table in 50,000 accesses (last 1h), averaging 1.0 read and 2.0 write`},
		{"key-skew (gsi)", func(o *Observation) { gsi(o).Keys.Share, gsi(o).Keys.WriteUnits = 0.9, 0 }, Finding, "Cache"},
		{"key-skew", func(o *Observation) { table(o).Keys.Share, table(o).Keys.Accesses = 1, 500 }, Finding, "100%"},
		{"key-skew", func(o *Observation) { table(o).Keys.Share, table(o).Keys.Accesses = 1, 499 }, InsufficientData, "needs 500"},
		{"key-skew", func(o *Observation) { table(o).Keys, table(o).PartitionThrottles = nil, 12 }, Finding, "12 accesses to the table exceeded"},
		{"key-skew", func(o *Observation) { table(o).Keys.Share, table(o).PartitionThrottles = 0.5, 12 }, Finding, "1,000. 12 accesses"},
		{"key-cardinality (gsi)", func(o *Observation) { gsi(o).Keys.Distinct = 20 }, OK, "20 distinct"},
		{"key-cardinality (gsi)", func(o *Observation) { gsi(o).Keys.Distinct = 19 }, Finding, "Only 19 partition keys of index gsi"},
		{"key-cardinality", func(o *Observation) { table(o).Keys.Distinct, table(o).Keys.Accesses = 3, 499 }, InsufficientData, "499 accesses"},

		{"scan-filter", func(o *Observation) { table(o).Scans = Pages{1, 1000, 500} }, OK, "500 of 1,000"},
		{"scan-filter", func(o *Observation) { table(o).Scans = Pages{1, 1000, 499} }, Finding, "discarded 50.1%"},
		{"scan-filter", func(o *Observation) { table(o).Scans = Pages{1, 999, 0} }, InsufficientData, "999 items"},
		{"query-filter (gsi)", func(o *Observation) { gsi(o).Queries = Pages{1, 1000, 500} }, OK, "500 of 1,000"},
		{"query-filter (lsi)", func(o *Observation) { o.Resources[2].Queries.Matched = 499 }, Finding, "Queries of index lsi read 1,000 items and kept 499"},

		{"unused-index (gsi)", func(o *Observation) { unread(o, day) }, Finding, "no reads in 24h. It stores 1 GB and consumed 604,800 write units. Run this command in the other regions"},
		{"unused-index (gsi)", func(o *Observation) { unread(o, day-1) }, InsufficientData, "23h 59m"},
		{"unused-index (gsi)", func(o *Observation) { unread(o, day); gsi(o).Scans.Count = 1 }, OK, "1 read."},
		{"unused-index (gsi)", func(o *Observation) { unread(o, day); gsi(o).Building = true }, NotApplicable, "not active"},
		{"unused-index (lsi)", func(o *Observation) { o.Resources[2].Queries = Pages{} }, Finding, "cannot be deleted"},
		{"unused-index (gsi)", func(o *Observation) {
			unread(o, day)
			table(o).ReadUnits, table(o).WriteUnits, gsi(o).WriteUnits = steady(0, day), steady(0, day), steady(0, day)
			table(o).ReadUnits[0] = 99
		}, InsufficientData, "only 99 capacity units"},

		{"item-size", func(o *Observation) { o.ItemSizes.MaxBytes = 300<<10 - 1 }, OK, "The largest"},
		{"item-size", func(o *Observation) { o.ItemSizes = ItemSizes{2, 1, 300 << 10} }, Finding, "1 of 2 items read or written had at least 300 KB"},
		{"item-size", func(o *Observation) { o.ItemSizes.Count = 100 }, OK, "100 items"},
		{"item-size", func(o *Observation) { o.ItemSizes.Count = 99 }, InsufficientData, "99 items"},
		{"item-size", func(o *Observation) { table(o).Items, table(o).Bytes = 2, 600<<10 }, Finding, "averaging 300 KB"},
		{"item-size", func(o *Observation) { table(o).Items, table(o).Bytes = 2, 600<<10-1 }, OK, "The largest"},

		{"stream-lag", func(o *Observation) { behind(o, 18*time.Hour-time.Second, time.Minute) }, OK, "17h 59m"},
		{"stream-lag", func(o *Observation) { behind(o, 18*time.Hour, 14*time.Minute) }, Finding, "18h behind"},
		{"stream-lag", func(o *Observation) { behind(o, 23*time.Hour, 15*time.Minute) }, OK, "1s behind"},
		{"stream-lag", func(o *Observation) { behind(o, 35*time.Hour, time.Minute); o.StreamRetention *= 2 }, OK, "35h"},
		{"stream-lag", func(o *Observation) { behind(o, 36*time.Hour, time.Minute); o.StreamRetention *= 2 }, Finding, "trimmed after 2d"},
		{"stream-lag", func(o *Observation) { behind(o, 18*time.Hour, time.Minute); o.Tags = Source{Denied, "No."} }, Denied, "retention is unknown"},
		{"stream-lag", func(o *Observation) { o.StreamRetention, o.Tags = 0, Source{Denied, "No."} }, OK, "1s behind"},
		{"stream-lag", func(o *Observation) { stopped(o, 18*time.Hour) }, Finding, "Nobody has read the stream since 2026-03-09 16:00 UTC"},
		{"stream-lag", func(o *Observation) { stopped(o, 17*time.Hour) }, OK, "17h behind"},
		{"stream-lag", func(o *Observation) { o.Stream = false }, NotApplicable, "no stream"},

		{"conflicts", func(o *Observation) { o.Conflicts, o.LocalUnits = 1, 2 }, Finding, "1 conflict in 2 write units"},
		{"conflicts", func(o *Observation) { o.LocalUnits, o.ReplicatedUnits = 60, 40 }, OK, "100 write units"},
		{"conflicts", func(o *Observation) { o.LocalUnits = 99 }, InsufficientData, "99 write units"},
		{"conflicts", func(o *Observation) { o.Strong = true }, NotApplicable, "Strongly"},
		{"conflicts", func(o *Observation) { o.OtherReplicas = 0 }, NotApplicable, "no other replicas"},

		{"pitr", func(o *Observation) { o.PITR = false }, Finding, "off for 1,048,576 items (1 GB)"},
	} {
		o := healthy()
		c.change(o)
		report := analyze(t, o)
		r := report.Checks[slices.IndexFunc(report.Checks, func(r Result) bool { return r.label() == c.label })]
		if r.Status != c.status || !strings.Contains(r.Summary+" "+r.Advice, c.says) {
			t.Errorf("got %+v, want %s and %q", r, c.status, c.says)
		}
		if r.Status == Finding && (r.Advice == "" || len(r.Numbers) == 0) {
			t.Errorf("a finding lacks advice or numbers: %+v", r)
		}
		for _, other := range report.with(Finding) {
			if other.label() != c.label {
				t.Errorf("%s (%s) also caused %+v", c.label, c.says, other)
			}
		}
	}
}

func TestCostNeedsFifteenMinutes(t *testing.T) {
	for minutes, want := range map[int]Status{14: InsufficientData, 15: OK} {
		o := &Observation{Resources: []Resource{{ReadUnits: steady(1, minutes), WriteUnits: steady(1, minutes)}}}
		if c := analyze(t, o).Cost; c.Status != want || len(c.Notes) != 1 {
			t.Errorf("%d minutes: %+v", minutes, c)
		}
	}
}

func TestCostIncludesReplicatedIndexWrites(t *testing.T) {
	o := healthy()
	o.LocalUnits, o.ReplicatedUnits = 100, 300
	// Two regions write 4 × 7 units per second to the index: 56 × 2.628 × 0.625.
	if got := analyze(t, o).Cost.Plans[0].Writes; math.Abs(got-91.98) > 1e-6 {
		t.Errorf("the index's writes cost %v", got)
	}
	o.LocalUnits = 0
	if notes := analyze(t, o).Cost.Notes; !strings.Contains(notes[0], "index gsi are not priced") {
		t.Errorf("without local writes: %q", notes)
	}
}

func TestText(t *testing.T) {
	o := healthy()
	o.Resources, o.OtherReplicas, o.Stream = o.Resources[:1], 0, false
	o.Resources[0].Scans, o.Resources[0].Queries = Pages{400, 2e6, 12000}, Pages{3, 40, 40}
	o.Resources[0].ReadUnits = steady(140, day)
	o.Resources[0].WriteUnits = slices.Concat(steady(70, day/2), steady(420, day/2))
	o.HotKeys = Source{Denied, "Needs the permission roundtable:ReadHotKeys."}
	report := analyze(t, o)
	const want = `Table orders in eu, since 2026-03-09 12:00 UTC (24h of complete metrics)

1 finding

  scan-filter
    Scans of the table read 2,000,000 items and kept 12,000. Filters discarded 99.4%, which still
    consumed read capacity.
    Change: Use Query on a key or an index that selects these items. A sparse index holds only the
    items that have its key.

Too little data
  query-filter: Queries read 40 items; needs 1,000.

Not checked
  key-skew, key-cardinality: Needs the permission roundtable:ReadHotKeys.

Passed
  item-size: The largest of 1,000,000 items written or read by key had 3.9 KB.
  pitr: Point-in-time recovery is on.

Cost per month on AWS, in USD (us-east-1 prices of 2026-10-28)
  PLAN             READS  WRITES  REPLICATED WRITES  STORAGE   TOTAL
  on-demand        45.99  402.41               0.00     0.27  448.68
  provisioned      18.98  165.75               0.00     0.27  185.00
  reserved-1-year   8.65  131.06               0.00     0.27  139.99
  reserved-3-year   4.34   65.48               0.00     0.27   70.09

  Auto scaling to 70% utilization would have throttled 8,400 write units of the table (0.04%), in
    1 minute.
  reserved-1-year: 200 read and 600 write units; includes 960.00 up front, spread over the term.
  reserved-3-year: 200 read and 600 write units; includes 1,152.00 up front, spread over the term.
`
	if got := report.Text(); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
