package insights

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/share"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights/hotkey"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// fixture is a tracker with a catalog and a clock of its own.
type fixture struct {
	tracker
	state *catalog.State
	now   time.Time
}

func newFixture() *fixture {
	state := &catalog.State{Tables: map[string]*catalog.Table{}}
	return &fixture{tracker: tracker{samples: share.NewPool(sampleLimits)}, state: state, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
}

func (f *fixture) advance(d time.Duration) {
	f.now = f.now.Add(d)
	f.update(func() *catalog.State { return f.state }, func() time.Time { return f.now })
}

func (f *fixture) create(name string) {
	pk := schema.KeyAttribute{Name: "pk", Kind: item.S}
	f.state.Tables[name] = &catalog.Table{Status: catalog.Active, Table: schema.Table{
		Name: name, ID: "id-" + name, Partition: pk, Sort: &schema.KeyAttribute{Name: "sk", Kind: item.S},
		Indexes: []schema.Index{{Name: "gsi", ID: 1, Partition: []schema.KeyAttribute{pk}}},
	}}
}

func (f *fixture) apply(t testing.TB, c change) subject {
	t.Helper()
	s, _ := findSubject(f.state.Tables[c.table], c.index)
	setting, err := c.apply(f.state, s, f.now.UnixMilli())
	if err != nil {
		t.Fatal(err)
	}
	f.state.Tables[c.table] = withSetting(s.table, setting)
	f.advance(0)
	s, _ = findSubject(f.state.Tables[c.table], c.index)
	return s
}

func (f *fixture) enable(t testing.TB, name string) subject {
	f.create(name)
	return f.apply(t, change{table: name, enable: true})
}

func (f *fixture) access(s subject, partition, sort string, a usage.Access) {
	a.Table, a.Index, a.Key.Partition = s.table, s.index, item.AppendKey(nil, item.String(partition))
	if sort != "" {
		a.Key.Sort = item.AppendKey(nil, item.String(sort))
	}
	f.Observe(&usage.Request{Accesses: []usage.Access{a}})
}

func (f *fixture) read(r rule, s span) []window { return s.group(f.seriesOf(r.id()).windows(f.now)) }

// top describes all keys of a rule.
func (f *fixture) top(r rule) string {
	var keys []string
	for _, c := range mergeSummaries(f.read(r, span{To: math.MaxInt64})).Counters {
		keys = append(keys, fmt.Sprint(describeKey(r.decodeKey(c.Key)).Text, ":", c.Weight))
	}
	return strings.Join(keys, ", ")
}

func TestWeightsAndModes(t *testing.T) {
	f := newFixture()
	table := f.enable(t, "orders")
	f.access(table, "a", "1", usage.Access{Units: 2, Write: true})
	f.access(table, "a", "", usage.Access{Units: 4, Page: usage.Page{Query: true}})
	f.access(table, "b", "1", usage.Access{Units: 0.5, Exceeded: usage.Provisioned})
	f.access(table, "c", "1", usage.Access{Write: true, Exceeded: usage.KeyRange, Rejected: true})
	f.access(table, "c", "", usage.Access{Exceeded: usage.KeyRange, Rejected: true})
	f.access(table, "c", "1", usage.Access{Exceeded: usage.KeyRange, Rejected: true})
	f.access(subjectsOf(table.table)[1], "index", "", usage.Access{Units: 1})
	f.Observe(&usage.Request{Accesses: []usage.Access{{Table: table.table, Units: 100, Page: usage.Page{Scan: true}}}})
	want := map[kind]string{
		accessedPartitionKeys: `pk="a":10, pk="b":0.5`, accessedItems: `pk="a" sk="1":6, pk="b" sk="1":0.5`,
		throttledPartitionKeys: `pk="c":3, pk="b":1`, throttledItems: `pk="c" sk="1":2, pk="b" sk="1":1`,
	}
	check := func(s subject, rules int) {
		t.Helper()
		if len(s.rules()) != rules || len(f.mu.rules) != rules {
			t.Fatalf("%d rules and %d series, want %d", len(s.rules()), len(f.mu.rules), rules)
		}
		for _, r := range s.rules() {
			if got := f.top(r); got != want[r.kind] {
				t.Errorf("%s has %s, want %s", r.kind, got, want[r.kind])
			}
		}
	}
	check(table, 4)
	check(f.apply(t, change{table: "orders", enable: true, throttledOnly: true}), 2)
	want[accessedPartitionKeys], want[accessedItems] = "", ""
	check(f.apply(t, change{table: "orders", enable: true}), 4)
}

func TestKeysAreDiscarded(t *testing.T) {
	for name, end := range map[string]func(*fixture){
		"disabled":       func(f *fixture) { f.apply(t, change{table: "orders", index: "gsi"}) },
		"index deleted":  func(f *fixture) { f.state.Tables["orders"].DropIndex("gsi") },
		"table deleting": func(f *fixture) { f.state.Tables["orders"].Status = catalog.Deleting },
		"table deleted":  func(f *fixture) { delete(f.state.Tables, "orders") },
	} {
		f := newFixture()
		f.create("orders")
		index := f.apply(t, change{table: "orders", index: "gsi", enable: true})
		f.access(index, "a", "", usage.Access{Units: 1})
		if !f.WantsKeys(index.table) || f.top(index.rules()[0]) != `pk="a":1` {
			t.Fatal("the index is not tracked")
		}
		end(f)
		f.advance(0)
		if f.WantsKeys(index.table) || len(f.mu.rules) > 0 {
			t.Errorf("%s: the keys are still there", name)
		}
	}
}

func TestRetention(t *testing.T) {
	f := newFixture()
	table := f.enable(t, "orders")
	r := table.rules()[0]
	for range 30 * 60 {
		f.access(table, "a", "", usage.Access{Units: 1})
		f.advance(time.Minute)
	}
	last := func(d time.Duration, period int64) []window {
		return f.read(r, span{From: f.now.Add(-d).Unix(), To: f.now.Unix(), Period: period})
	}
	for _, tt := range []struct {
		reach   time.Duration
		period  int64
		periods int
		each    float64
	}{{time.Hour, 60, 60, 1}, {time.Hour, 300, 12, 5}, {24 * time.Hour, 3600, 24, 60}, {30 * time.Hour, 0, 1, 24 * 60}} {
		got := last(tt.reach, tt.period)
		if len(got) != tt.periods {
			t.Errorf("%v by %d s has %d periods, want %d", tt.reach, tt.period, len(got), tt.periods)
		}
		for _, w := range got {
			if weight := w.Summary.Counters[0].Weight; weight != tt.each {
				t.Errorf("%v by %d s has %v at %v, want %v", tt.reach, tt.period, weight, w.Start, tt.each)
			}
		}
	}
	for range 200 {
		f.access(table, "a", "", usage.Access{Units: 1})
		f.advance(-time.Hour)
	}
	if n := len(f.seriesOf(r.id()).windows(f.now)); n > minuteWindows+hourWindows {
		t.Errorf("%d windows after the clock jumped back", n)
	}
	f.advance(300 * time.Hour)
	if got := f.top(r); got != "" {
		t.Errorf("expired keys remain: %s", got)
	}
}

func heapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestMemoryIsBoundedAtTheQuota(t *testing.T) {
	f, before := newFixture(), heapBytes()
	var tables []subject
	for i := range 30 {
		tables = append(tables, f.enable(t, fmt.Sprint("table", i)))
	}
	if len(f.mu.rules) != maxRules || !tables[25].setting().Failed || tables[24].setting().Failed {
		t.Fatalf("%d rules are tracked", len(f.mu.rules))
	}
	pad := strings.Repeat("x", 1000)
	traffic := func(keys int) {
		for _, table := range tables[:25] {
			for i := range keys {
				f.access(table, fmt.Sprint(i, pad, pad), pad, usage.Access{Units: 1, Exceeded: usage.Provisioned})
			}
			f.access(table, "0"+pad+pad, pad, usage.Access{Units: 1, Exceeded: usage.Provisioned})
		}
	}
	for i := range 24 + minuteWindows {
		traffic(16)
		if i < 24 {
			f.advance(time.Hour)
		} else {
			f.advance(time.Minute)
		}
	}
	traffic(4 * sketchCounters)
	if used := heapBytes() - before; used > 48<<20 {
		t.Errorf("%d MiB are in use", used>>20)
	}
	for _, r := range tables[0].rules() {
		if got := f.top(r); !strings.HasPrefix(got, `pk="0xxx`) {
			t.Errorf("%s lost its hottest key: %.20s", r.kind, got)
		}
	}
}

func TestSamplesAreLimitedAndLeaveNothing(t *testing.T) {
	f := newFixture()
	f.create("orders")
	table := subject{table: f.state.Tables["orders"]}
	ids := appendIDs(nil, table.sampleRules())
	var stops []func()
	fill := func(member string, want int) {
		t.Helper()
		before := len(stops)
		for {
			_, stop, err := f.startSample(member, ids, f.now)
			if err != nil {
				break
			}
			stops = append(stops, stop)
		}
		if got := len(stops) - before; got != want {
			t.Errorf("account %q ran %d samples, want %d", member, got, want)
		}
	}
	fill("a", 4)
	fill("b", 4)
	fill("c", 4)
	fill("d", 0)
	fill("", 4)
	for _, stop := range stops {
		if !f.WantsKeys(table.table) {
			t.Error("keys are not wanted during a sample")
		}
		stop()
	}
	if f.WantsKeys(table.table) {
		t.Error("keys are wanted after the last sample")
	}
	fill("", 16)
}

func TestRuleNamesAreUnique(t *testing.T) {
	f := newFixture()
	long := strings.Repeat("n", 250)
	f.enable(t, long+"a")
	f.enable(t, long+"b")
	f.enable(t, "orders-gsi")
	f.create("orders")
	first := f.apply(t, change{table: "orders", index: "gsi", enable: true}).rules()[0].name()
	if want := fmt.Sprint("DynamoDBContributorInsights-PKC-orders-gsi-", f.now.UnixMilli()+3); first != want {
		t.Errorf("the rule is named %s, want %s", first, want)
	}
	f.apply(t, change{table: "orders", index: "gsi"})
	f.apply(t, change{table: "orders", index: "gsi", enable: true})
	seen := map[string]bool{first: true}
	for _, r := range allRules(f.state) {
		if seen[r.name()] || len(r.name()) > maxRuleNameLength {
			t.Errorf("the name %s is taken or too long", r.name())
		}
		seen[r.name()] = true
	}
}

func TestEnablingIsRefused(t *testing.T) {
	for want, prepare := range map[string]func(*catalog.State){
		"TableStatus must be ACTIVE": func(s *catalog.State) { s.Tables["orders"].Status = catalog.Creating },
		"IndexStatus must be ACTIVE": func(s *catalog.State) { s.Tables["orders"].Indexes[0].Building = true },
	} {
		f := newFixture()
		f.create("orders")
		prepare(f.state)
		index := subjectsOf(f.state.Tables["orders"])[1]
		if _, err := (change{enable: true}).apply(f.state, index, 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		if setting, err := (change{}).apply(f.state, index, 1); err != nil || setting != (catalog.Insights{}) {
			t.Errorf("disabling stores %+v, %v", setting, err)
		}
	}
}

func TestDescribeKey(t *testing.T) {
	attributes := []schema.KeyAttribute{{Name: "a\x1b", Kind: item.S}, {Name: "b", Kind: item.B}, {Name: "c", Kind: item.S}}
	var encoded []byte
	for _, v := range []item.Value{item.String("\x1b[2J\u009b\u202eé\x00"), item.Binary([]byte{0, 255}), item.String("z")} {
		encoded = item.AppendKey(encoded, v)
	}
	key := describeKey(decodeValues(attributes, encoded))
	if want := `"a\x1b"="\x1b[2J\u009b\u202eé\x00" b=AP8= c="z"`; key.Text != want || key.Truncated {
		t.Errorf("got %+v, want %s", key, want)
	}
	for length := range len(encoded) {
		key := describeKey(decodeValues(attributes, encoded[:length]))
		if !key.Truncated || !json.Valid(key.Key) || length >= 4 && !strings.Contains(key.Text, `="\x1b[2J`) {
			t.Errorf("cut to %d bytes: %s, %s", length, key.Text, key.Key)
		}
	}
	r := rule{subject: subject{table: &catalog.Table{Table: schema.Table{Partition: schema.KeyAttribute{Name: "n", Kind: item.N}}}}}
	if key := describeKey(r.decodeKey(hotkey.Key{Partition: []byte{0x80}})); key.Text != "n=..." {
		t.Errorf("a truncated number is %s", key.Text)
	}
}

func BenchmarkObserve(b *testing.B) {
	for _, name := range []string{"off", "on"} {
		b.Run(name, func(b *testing.B) {
			f := newFixture()
			f.enable(b, "on")
			f.create("off")
			key := usage.Key{Partition: make([]byte, 38), Sort: make([]byte, 12)}
			r := &usage.Request{Accesses: []usage.Access{{Table: f.state.Tables[name], Units: 1}}}
			for b.Loop() {
				if f.WantsKeys(r.Accesses[0].Table) {
					binary.BigEndian.PutUint64(key.Partition, rand.Uint64())
					r.Accesses[0].Key = key
				}
				f.Observe(r)
			}
		})
	}
}
