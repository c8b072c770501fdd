package usagereport

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// memoryStore holds one space. While failing, it stores records and returns an error, as after a timeout.
type memoryStore struct {
	records map[string]systable.Record
	failing bool
}

func newStore() *memoryStore { return &memoryStore{records: map[string]systable.Record{}} }

func (s *memoryStore) All(_ context.Context, _ string, r systable.Range) iter.Seq2[systable.Record, error] {
	return func(yield func(systable.Record, error) bool) {
		for _, key := range slices.Sorted(maps.Keys(s.records)) {
			if strings.HasPrefix(key, r.Prefix) && !yield(s.records[key], nil) {
				return
			}
		}
	}
}

func (s *memoryStore) Put(_ context.Context, _ string, records ...systable.Record) error {
	for _, r := range records {
		s.records[r.Key] = r
	}
	if s.failing {
		return errors.New("timeout")
	}
	return nil
}

var march = monthOf(at(1, 0))

func at(dayOfMarch, hour int) time.Time {
	return time.Date(2027, time.March, dayOfMarch, hour, 0, 0, 0, time.UTC)
}

func expectSums(t *testing.T, s store, q query, want map[group]amounts) {
	t.Helper()
	if got := must.Get(q.sum(t.Context(), s)); !maps.Equal(got, want) {
		t.Errorf("by %s: got %v, want %v", q.by, got, want)
	}
}

func TestUsageCountsOnceUnderTheTagsOfItsDay(t *testing.T) {
	s := newStore()
	for _, use := range []struct {
		day  int
		team string
	}{{1, "typo"}, {1, "shop"}, {2, "shop"}, {3, "bank"}, {4, ""}} {
		table := &schema.Table{ID: "1", Name: "orders"}
		if use.team != "" {
			table.Tags = map[string]string{"team": use.team}
		}
		l := must.Get(loadLedger(t.Context(), s, march, "a")) // as after a restart
		l.open(table, dayOf(at(use.day, 0))).Amounts.ReadUnits++
		if s.failing = true; l.save(t.Context(), s) == nil {
			t.Fatal("the failure was not reported")
		}
		s.failing = false
		must.Succeed(t, l.save(t.Context(), s))
	}
	expectSums(t, s, query{month: march, by: "tag:team"}, map[group]amounts{
		{tagValue: "shop"}: {ReadUnits: 3}, {tagValue: "bank"}: {ReadUnits: 1}, {untagged: true}: {ReadUnits: 1},
	})
	expectSums(t, s, query{month: march, by: ByTable}, map[group]amounts{{table: "orders", tableID: "1"}: {ReadUnits: 5}})
	expectSums(t, s, query{month: march.plus(1), by: ByTable}, nil)
	for _, r := range s.records {
		if want := time.Date(2028, time.May, 1, 0, 0, 0, 0, time.UTC); !r.Expires.Equal(want) {
			t.Errorf("expires at %v, want %v", r.Expires, want)
		}
	}
}

func TestTablesBeyondTheLimitStillCountForTheirAccount(t *testing.T) {
	const shop, bank, tables = "111122223333", "444455556666", 100
	s := newStore()
	// Tags are added on the first day, and changed on the next ones.
	for i, tags := range []map[string]string{nil, {"a": strings.Repeat("x", 70<<10)}, {"b": strings.Repeat("x", 70<<10)}, {"c": strings.Repeat("x", 70<<10)}} {
		l := must.Get(loadLedger(t.Context(), s, march, "a"))
		for id := range tables {
			l.open(&schema.Table{ID: fmt.Sprint(id), Name: shop + ":scratch", Tags: tags}, day(max(i, 1))).Amounts.WriteUnits++
		}
		if !l.fits(&schema.Table{ID: "new", Name: "orders", Tags: map[string]string{"a": strings.Repeat("x", accountBytes)}}, 0) {
			t.Error("the management account has the limit of a member")
		}
		l.open(&schema.Table{ID: "own", Name: bank + ":orders", Tags: tags}, 0).Amounts.WriteUnits++
		must.Succeed(t, l.save(t.Context(), s))
	}
	bytes := 0
	for key, r := range s.records {
		if !strings.Contains(key, "own") {
			bytes += len(key) + len(r.Value)
		}
	}
	if bytes > accountBytes || bytes < accountBytes*9/10 {
		t.Errorf("the account has stored %d bytes", bytes)
	}
	expectSums(t, s, query{month: march, by: "tag:team"}, map[group]amounts{
		{member: shop, untagged: true}: {WriteUnits: 4 * tables}, {member: bank, untagged: true}: {WriteUnits: 4},
	})
	expectSums(t, s, query{month: march, by: ByTable, member: bank}, map[group]amounts{{member: bank, table: "orders", tableID: "own"}: {WriteUnits: 4}})
}

func TestSizesAreSampledAfterTheClockWasSetBack(t *testing.T) {
	s, sizes := newStore(), []size{{table: &schema.Table{ID: "1", Name: "orders"}, stored: 100}}
	for _, period := range [][2]time.Time{{at(1, 0), at(20, 0)}, {at(1, 2), at(1, 3)}, {at(1, 3), at(1, 4)}} {
		l := must.Get(loadLedger(t.Context(), s, march, sizeWriter))
		l.addSizes(sizes, period[0], period[1])
		must.Succeed(t, l.save(t.Context(), s))
	}
	expectSums(t, s, query{month: march, by: ByAccount}, map[group]amounts{{}: {StoredByteSeconds: 100 * 4 * 3600}})
	if got := (days{}).with(at(20, 0), at(1, 2)); !got.has(dayOf(at(1, 0))) || !got.has(dayOf(at(20, 0))) || got.has(dayOf(at(21, 0))) {
		t.Errorf("the days of the jump: %v", got)
	}
}

func TestAccountsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, order := &reporter{busy: make(lock, 1)}, ""
		var reports sync.WaitGroup
		for _, member := range []string{"a", "a", "a", "b"} {
			reports.Go(func() {
				_ = r.inTurn(t.Context(), member, func() error { time.Sleep(time.Second); order += member; return nil })
			})
			synctest.Wait()
		}
		if reports.Wait(); order != "abaa" {
			t.Errorf("the order was %s", order)
		}
	})
}

func TestTwoLeadersAddEachPeriodOnce(t *testing.T) {
	s, table := newStore(), &schema.Table{ID: "1", Name: "orders"}
	sizes := []size{{table: table, since: at(1, 1), stored: 100}, {table: table, since: at(1, 2), backup: 7}, {table: table, since: at(1, 3), backup: 5}}
	sample := func(from, to time.Time) *ledger {
		l := must.Get(loadLedger(t.Context(), s, march, sizeWriter))
		l.addSizes(sizes, from, to)
		return l
	}
	deposed, next := sample(at(1, 0), at(1, 2)), sample(at(1, 0), at(1, 3))
	must.Succeed(t, next.save(t.Context(), s))
	must.Succeed(t, deposed.save(t.Context(), s))
	must.Succeed(t, sample(at(1, 2), at(1, 4)).save(t.Context(), s))
	table.Tags = map[string]string{"team": "shop"}
	must.Succeed(t, sample(at(1, 2), at(2, 4)).save(t.Context(), s)) // the previous round did not store its coverage
	expectSums(t, s, query{month: march, by: ByAccount}, map[group]amounts{{}: {StoredByteSeconds: 100 * 27 * 3600, BackupByteSeconds: (7*26 + 5*25) * 3600}})
}

func TestGaps(t *testing.T) {
	now := at(20, 12)
	ran := func(from, to time.Time) days { return days{}.with(from, to) }
	healthy := coverage{Began: at(-5, 0), Through: now, Recorded: ran(at(-5, 0), now)}
	for name, c := range map[string]struct {
		other             coverage
		exists, reachable bool
		want              []Gap
	}{
		"running":     {healthy, true, true, nil},
		"stopped":     {coverage{Began: at(1, 0), Through: at(3, 0), Stopped: true}, true, false, nil},
		"unreachable": {healthy, true, false, []Gap{{"2027-03-20", "2027-03-20", lostByNode}}},
		"not storing": {coverage{Began: at(1, 0), Through: at(18, 0)}, true, true, []Gap{{"2027-03-18", "2027-03-20", lostByNode}}},
		"removed":     {coverage{Began: at(1, 0), Through: at(3, 0)}, false, false, []Gap{{"2027-03-03", "2027-03-03", lostByNode}}},
		"crashed twice": {
			coverage{Began: at(1, 0), Through: now, Lost: ran(at(4, 23), at(5, 1)).with(at(9, 0), at(9, 1))}, true, true,
			[]Gap{{"2027-03-04", "2027-03-05", lostByNode}, {"2027-03-09", "2027-03-09", lostByNode}},
		},
	} {
		nodes := map[string]bool{"a": true}
		if c.exists {
			nodes["b"] = c.reachable
		}
		got := findGaps(march, now, map[string]coverage{"a": healthy, "b": c.other, sizeWriter: healthy}, nodes)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}

	paused := coverage{Began: at(2, 9), Through: now, Recorded: ran(at(2, 9), at(6, 0)).with(at(10, 0), now)}
	got := findGaps(march, now, map[string]coverage{"a": paused, sizeWriter: {Began: at(2, 9), Through: at(19, 0)}}, map[string]bool{"a": true})
	if diff := cmp.Diff([]Gap{
		{"2027-03-01", "2027-03-02", "recording began at 2027-03-02 09:00 UTC"}, {"2027-03-07", "2027-03-09", notRecorded}, {"2027-03-19", "2027-03-20", notSampled},
	}, got); diff != "" {
		t.Error(diff)
	}
	if got := findGaps(march.plus(-1), now, nil, nil); !slices.Equal(got, []Gap{{"2027-02-01", "2027-02-28", notRecorded}}) {
		t.Errorf("without any record: %v", got)
	}
	if got := ran(at(1, 0), at(1, 0)).with(at(2, 0), at(2, 0)).with(at(500, 0), at(500, 0)); len(got) != 1 {
		t.Errorf("old days were kept: %v", got)
	}
}

func TestQueries(t *testing.T) {
	for text, valid := range map[string]bool{
		"": true, "month=2026-02&by=table": true, "month=2027-03&by=tag:a:b": true,
		"month=2026-01": false, "month=2027-04": false, "month=march": false, "by=tag:": false, "by=team": false,
	} {
		if _, err := parseQuery(httptest.NewRequest("GET", "/usage?"+text, nil), at(31, 0)); (err == nil) != valid {
			t.Errorf("%q: %v", text, err)
		}
	}
}
