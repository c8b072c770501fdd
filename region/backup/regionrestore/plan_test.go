package regionrestore

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The times of these tests are in seconds. A table's ID is its name, with an optional suffix "#N".
func entry(id, dir string, from, to int64) archive.Entry {
	name, _, _ := strings.Cut(id, "#")
	m := &archive.Manifest{
		Dir: archive.Dir{Region: "eu", RegionID: "1", TableID: id, Name: fmt.Sprintf("%s-%06d", dir, from)}, Earliest: from * 1000, Resolved: to * 1000,
		Schemas:   []archive.Schema{{Table: schema.Table{Name: name, ID: id, CreatedMillis: 1}}},
		Snapshots: []archive.Snapshot{{Start: from * 1000, End: from * 1000}},
	}
	return archive.Entry{Dir: m.Dir, Manifest: m}
}

func pitr(id string, from, to int64) archive.Entry { return entry(id, "pitr", from, to) }

func userBackup(id string, at int64) archive.Entry {
	e := entry(id, "backup", at, at)
	e.Manifest.Backup = &archive.Backup{Name: "b", Type: "USER", Time: at * 1000}
	return e
}

func with(e archive.Entry, change func(*archive.Entry, *archive.Manifest)) archive.Entry {
	change(&e, e.Manifest)
	return e
}

func damaged(e *archive.Entry, _ *archive.Manifest) {
	e.Manifest, e.Err = nil, &archive.ObjectError{Key: e.Dir.Name, Err: archive.ErrDamaged}
}

func marked(e *archive.Entry, _ *archive.Manifest)     { e.Deleted = true }
func unfinished(_ *archive.Entry, m *archive.Manifest) { m.Snapshots = nil }
func young(_ *archive.Entry, m *archive.Manifest)      { m.Schemas[0].Table.CreatedMillis = m.Earliest }

func system(_ *archive.Entry, m *archive.Manifest) {
	m.Backup = &archive.Backup{Type: "SYSTEM", Time: m.Resolved}
}

func gap(from, to int64) func(*archive.Entry, *archive.Manifest) {
	return func(_ *archive.Entry, m *archive.Manifest) {
		m.Gaps = []archive.Gap{{From: from * 1000, To: to * 1000}}
		m.Snapshots = append(m.Snapshots, archive.Snapshot{Start: to * 1000, End: to * 1000})
	}
}

func lostAfter(from int64) func(*archive.Entry, *archive.Manifest) {
	return func(_ *archive.Entry, m *archive.Manifest) {
		m.Damage = archive.Damage{{From: from * 1000, To: from*1000 + 1}}
	}
}

// summarize writes a planned table as NAME@TIME, with "!" if it is not at the common time.
func summarize(p *Plan) string {
	var parts []string
	for _, t := range p.Tables {
		switch {
		case t.State != Pending:
			parts = append(parts, cmp.Or(t.Name, t.ID)+":"+string(t.State))
		case slices.Contains(p.Outliers(), t.Name):
			parts = append(parts, fmt.Sprintf("%s@%d!", t.Name, t.Time.Unix()))
		default:
			parts = append(parts, fmt.Sprintf("%s@%d", t.Name, t.Time.Unix()))
		}
	}
	return strings.Join(parts, " ") + strings.Repeat(" warning", len(p.Warnings))
}

func TestPlan(t *testing.T) {
	type entries = []archive.Entry
	at := func(seconds int64) Request { return Request{Time: time.Unix(seconds, 0)} }
	a, b := pitr("a", 10, 1000), pitr("b", 10, 950)
	deletedAndLost := with(with(pitr("c", 10, 900), system), lostAfter(600))
	for name, c := range map[string]struct {
		entries entries
		request Request
		want    string
	}{
		"common time":            {entries{a, b}, Request{}, "a@950 b@950"},
		"one table, same time":   {entries{a, b}, Request{Tables: []string{"a"}}, "a@950"},
		"latest":                 {entries{a, b}, Request{Latest: true}, "a@1000! b@950!"},
		"stalled archive":        {entries{a, b, pitr("c", 10, 500)}, Request{}, "a@950 b@950 c@500!"},
		"stalled, newer backup":  {entries{a, userBackup("c", 700), pitr("c", 10, 500)}, Request{}, "a@1000 c@700!"},
		"common beats backup":    {entries{userBackup("a", 990), a, b}, Request{}, "a@950 b@950"},
		"enabled at the end":     {entries{a, b, pitr("c", 10, 950), pitr("d", 960, 970)}, Request{}, "a@950 b@950 c@950 d@970!"},
		"newest backup":          {entries{a, userBackup("c", 100), userBackup("c", 200)}, Request{}, "a@1000 c@200!"},
		"no snapshot yet":        {entries{with(pitr("a", 10, 20), unfinished)}, Request{}, "a:FAILED"},
		"no snapshot, a backup":  {entries{userBackup("a", 5), with(pitr("a", 10, 20), unfinished)}, Request{}, "a@5!"},
		"deleted":                {entries{a, with(userBackup("c", 100), marked)}, Request{}, "a@1000 c:SKIPPED"},
		"deleted, marker lost":   {entries{a, userBackup("c", 100), with(pitr("c", 10, 900), system)}, Request{}, "a@1000 c:SKIPPED"},
		"deleted after the time": {entries{a, with(pitr("c", 10, 900), system)}, at(500), "a@500 c@500"},
		"deletion undone":        {entries{with(with(pitr("a", 1, 5), system), marked), a}, Request{}, "a@1000"},
		"name reused":            {entries{with(userBackup("a#1", 90), young), userBackup("a#2", 50)}, Request{}, "a:SKIPPED a@90!"},
		"reuse undone":           {entries{pitr("a#1", 10, 1000), with(pitr("a#2", 100, 200), young)}, Request{}, "a@1000 a:SKIPPED"},
		"time":                   {entries{a, userBackup("c", 100), userBackup("c", 200)}, at(150), "a@150 c@100!"},
		"time in a gap":          {entries{a, with(pitr("b", 10, 1000), gap(100, 200))}, at(150), "a@150 b@100!"},
		"time before the window": {entries{a, pitr("b", 200, 1000), with(pitr("c", 200, 1000), young)}, at(150), "a@150 b:FAILED c:SKIPPED"},
		"damaged PITR":           {entries{userBackup("a", 5), with(a, damaged), b}, Request{}, "a:FAILED b@950"},
		"damaged newest backup":  {entries{userBackup("a", 5), with(userBackup("a", 6), damaged)}, Request{}, "a:FAILED"},
		"damaged older backup":   {entries{with(userBackup("a", 5), damaged), a}, Request{}, "a@1000 warning"},
		"lost changes":           {entries{with(pitr("a", 10, 1000), lostAfter(900)), b}, Request{}, "a:FAILED b@950"},
		"lost changes, accepted": {entries{with(pitr("a", 10, 1000), lostAfter(900)), b}, Request{AcceptInexact: true}, "a@900! b@950"},
		"deleted, lost later":    {entries{a, deletedAndLost}, at(500), "a@500 c@500"},
		"deleted, lost earlier":  {entries{a, deletedAndLost}, at(700), "a@700 c:FAILED"},
		"deleted, accepted":      {entries{a, deletedAndLost}, Request{Time: time.Unix(700, 0), AcceptInexact: true}, "a@700 c@600!"},
		"deleted, in a gap":      {entries{a, with(with(pitr("c", 10, 900), gap(100, 200)), system)}, at(150), "a@150 c@100!"},
		"lost archive":           {entries{deletedAndLost}, Request{Archive: "x"}, "c:FAILED"},
		"lost archive, accepted": {entries{deletedAndLost}, Request{Archive: "x", AcceptInexact: true}, "c@600"},
		"reuse undone, lost":     {entries{with(pitr("a#1", 10, 1000), lostAfter(50)), with(pitr("a#2", 100, 200), young)}, Request{}, "a:FAILED a:SKIPPED"},
		"nothing readable":       {entries{with(a, damaged), with(b, damaged)}, Request{}, "a:FAILED b:FAILED"},
		"time after the end":     {entries{a, b}, at(1001), "the archive ends before"},
		"unknown table":          {entries{a}, Request{Tables: []string{"x"}}, `no readable backup of table "x"`},
		"time and latest":        {entries{a}, Request{Time: time.Unix(20, 0), Latest: true}, "not both"},
	} {
		p, err := newPlan(archive.Dir{Region: "eu"}, c.entries, nil, c.request)
		if err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		} else if err == nil && summarize(p) != c.want {
			t.Errorf("%s: got %q, want %q", name, summarize(p), c.want)
		}
	}
}

func TestChooseRegion(t *testing.T) {
	dirs := []archive.Dir{{Region: "eu", RegionID: "1"}, {Region: "eu", RegionID: "1", TableID: "t"}, {Region: "eu", RegionID: "2"}, {Region: "us", RegionID: "3"}}
	for _, c := range []struct {
		target, own, linked string
		request             Request
		want                string
	}{
		{"eu", "2", "us", Request{}, "1"},
		{"eu", "2 3", "", Request{}, "1"},
		{"eu", "4", "us", Request{Region: "us"}, "3"},
		{"us", "4", "", Request{RegionID: "2"}, "2"},
		{"eu", "2", "", Request{}, ""},     // us may have succeeded eu
		{"eu", "1 2", "", Request{}, ""},   // us may be running
		{"eu", "1 2", "us", Request{}, ""}, // us is linked
		{"eu", "4", "us", Request{}, ""},
		{"eu", "4", "", Request{Region: "eu"}, ""},
		{"ap", "2", "", Request{}, ""},
		{"eu", "2", "", Request{RegionID: "2"}, ""},
		{"eu", "1 2 3", "", Request{}, ""},
	} {
		got, err := chooseRegion(otherRegions(dirs, strings.Fields(c.own)), c.request, c.target, strings.Fields(c.linked))
		if got.RegionID != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}

func TestQueriesRoundTrip(t *testing.T) {
	request := Request{Region: "e&u", RegionID: "1", Time: timeOf(1234), Latest: true, Tables: []string{"a", "b"}, SkipPolicies: true, ReplicasLost: true}
	request.AcceptInexact, request.SkipResources, request.Archive, request.TargetTable = true, true, "x", "y"
	q, _ := url.ParseQuery(request.Query())
	if got, err := ParseRequest(q); err != nil || !reflect.DeepEqual(got, request) {
		t.Errorf("got %+v, %v", got, err)
	}
	source := Source{Dir: pitr("a", 1, 2).Dir, Time: 1234, Settings: "s", Table: "y", SkipPolicies: true, SkipTTL: true}
	q, _ = url.ParseQuery(source.Query())
	if got, err := ParseSource(q); err != nil || got != source {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, text := range []string{"", "2026-03-01 14:30:00", "2026-03-01T14:30:00", "0001-01-01T00:00:00Z"} {
		if _, err := ParseTime(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestInexactTables(t *testing.T) {
	markedAt := func(seconds int64) func(*archive.Entry, *archive.Manifest) {
		return func(e *archive.Entry, _ *archive.Manifest) { e.Deleted, e.Marked = true, seconds*1000 }
	}
	repeated := func(_ *archive.Entry, m *archive.Manifest) {
		m.WriterState = []byte(`{"repeated":[{"from":400000,"to":600000}]}`)
	}
	for name, c := range map[string]struct {
		entries []archive.Entry
		want    string
		inexact int
	}{
		"in the window":      {[]archive.Entry{pitr("a", 10, 1000)}, "a@500", 0},
		"backup of the time": {[]archive.Entry{userBackup("a", 500)}, "a@500", 0},
		"older backup":       {[]archive.Entry{userBackup("a", 5), pitr("a", 600, 1000)}, "a@5!", 1},
		"no state":           {[]archive.Entry{pitr("a", 600, 1000)}, "a:SKIPPED", 1},
		"created later":      {[]archive.Entry{with(pitr("a", 600, 1000), young)}, "a:SKIPPED", 0},
		"deleted earlier":    {[]archive.Entry{with(userBackup("a", 5), markedAt(400))}, "a:SKIPPED", 0},
		"perhaps deleted":    {[]archive.Entry{with(userBackup("a", 5), markedAt(600))}, "a:SKIPPED", 1},
		"name reused later":  {[]archive.Entry{with(pitr("a#1", 10, 550), system), with(pitr("a#2", 600, 1000), young)}, "a@500 a:SKIPPED", 0},
		"clock set back":     {[]archive.Entry{with(pitr("a", 10, 1000), repeated)}, "a:FAILED", 1},
	} {
		r := Request{Time: time.Unix(500, 0), AcceptInexact: true}
		if p, err := newPlan(archive.Dir{}, c.entries, nil, r); err != nil || summarize(p) != c.want || len(p.Inexact(r.Time)) != c.inexact {
			t.Errorf("%s: got %+v, %v", name, p, err)
		}
	}
}

func TestCutsSeparateServedTimes(t *testing.T) {
	random, times := rand.New(rand.NewPCG(1, 1)), make([]archive.Time, 40)
	for i := range times {
		times[i] = archive.Time(i)
	}
	for range 2000 {
		m := &archive.Manifest{Earliest: random.Int64N(10), Resolved: 20 + random.Int64N(20)}
		for range 2 {
			start, from := random.Int64N(30), random.Int64N(40)
			m.Snapshots = append(m.Snapshots, archive.Snapshot{Start: start, End: start + random.Int64N(4), Undo: random.IntN(2) == 0})
			m.Gaps = append(m.Gaps, archive.Gap{From: from, To: (from + 3) * random.Int64N(2)})
		}
		lost := random.Int64N(40)
		m.Damage = archive.Damage{{From: lost, To: lost + 2}}
		table := &lostTable{manifests: []*archive.Manifest{m}}
		cuts := table.cuts(times)
		for i, at := range times {
			if !slices.Contains(cuts, i) && table.serves(at) != table.serves(at-1) {
				t.Fatalf("no cut at %d in %+v", at, m)
			}
		}
	}
}

// Manifest.At allocates, so allocations count the work.
func TestPlanningIsLinear(t *testing.T) {
	work := func(tables int64) float64 {
		entries := []archive.Entry{pitr("stalled", 10, 20)}
		for i := range tables {
			entries = append(entries, with(pitr(fmt.Sprint(i), 10, 1000), func(_ *archive.Entry, m *archive.Manifest) { m.Resolved += i }))
		}
		return testing.AllocsPerRun(1, func() { _, _ = newPlan(archive.Dir{}, entries, nil, Request{}) })
	}
	if small, large := work(100), work(1000); large > 12*small {
		t.Errorf("%v allocations for 100 tables, and %v for 1000", small, large)
	}
}
