package partial

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// window is a node that misbehaves between two seconds of the fault.
type window struct {
	node     string
	from, to int
}

// fake is two regions of three nodes, which share one copy of a table.
type fake struct {
	// A node refuses writes, fails its traffic check, returns empty items or scans, forgets writes, or leads.
	refuses, withdrawn, stale, behind, forgets, leads []window

	mu    sync.Mutex
	began time.Time
	items map[string][]string
}

func (f *fake) in(windows []window, node string) bool {
	at := int(time.Since(f.began) / time.Second)
	return slices.ContainsFunc(windows, func(w window) bool { return w.node == node && w.from <= at && at < w.to })
}

func (f *fake) Restore([]Link) error { return nil }

func (f *fake) Drop([]Link, bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.began.IsZero() {
		f.began = time.Now()
	}
	return nil
}

func (f *fake) call(node, operation, body string, out any) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var in struct{ Key, ExpressionAttributeValues storedItem }
	if err := json.Unmarshal([]byte(body), &in); err != nil {
		return err
	}
	var items []storedItem
	var found storedItem
	switch key := in.Key["id"].S; {
	case operation == "check" && f.in(f.withdrawn, node), operation == "UpdateItem" && f.in(f.refuses, node):
		return errors.New("unavailable")
	case operation == "UpdateItem" && !f.in(f.forgets, node):
		f.items[key] = append(f.items[key], in.ExpressionAttributeValues[":s"].NS...)
	case operation == "GetItem" && !f.in(f.stale, node):
		found = storedItem{"serials": {NS: f.items[key]}}
	case operation == "Scan" && !f.in(f.behind, node):
		for key, serials := range f.items {
			items = append(items, storedItem{"id": {S: key}, "serials": {NS: serials}})
		}
	}
	return json.Unmarshal(must.Get(json.Marshal(map[string]any{"Item": found, "Items": items})), &out)
}

func (f *fake) test() *Test {
	f.items = map[string][]string{}
	table := Table{Name: "t", Key: "id", Partitions: 1, Regions: []string{"a", "b"}}
	t := &Test{Tables: []Table{table}, Network: f, Timeout: 3 * time.Second}
	for _, name := range []string{"a1", "a2", "a3", "b1", "b2", "b3"} {
		t.Nodes = append(t.Nodes, &Node{
			Name: name, Region: name[:1],
			Call: func(_ context.Context, operation, body string, out any) error {
				return f.call(name, operation, body, out)
			},
			Serving: func(context.Context) error { return f.call(name, "check", "{}", nil) },
		})
	}
	t.Leaders = func(context.Context, []*Node) map[string]Leader {
		f.mu.Lock()
		defer f.mu.Unlock()
		leader := Leader{"a1", 1}
		for i, w := range f.leads {
			if f.in([]window{w}, w.node) {
				leader = Leader{w.node, uint64(i + 2)}
			}
		}
		if leader.Node == "nobody" {
			return nil
		}
		return map[string]Leader{table.Partition("a", 0): leader, table.Partition("b", 0): {"b1", 1}}
	}
	return t
}

// In each case, a1 loses its WAN.
func TestRule(t *testing.T) {
	type w = []window
	for _, tt := range []struct {
		name string
		mode Mode
		fake *fake
		want string
	}{
		{"recovery in time", Down, &fake{refuses: w{{"a2", 0, 14}}, behind: w{{"b1", 0, 14}}, withdrawn: w{{"a3", 0, 14}}}, ""},
		{"late requests", Down, &fake{refuses: w{{"a2", 0, 16}}}, requestsRecover},
		{"second outage", Down, &fake{refuses: w{{"a1", 25, 30}}}, requestsRecover},
		{"target withdraws", Down, &fake{refuses: w{{"a1", 0, 99}}, withdrawn: w{{"a1", 14, 99}}}, ""},
		{"target withdraws late", Down, &fake{refuses: w{{"a1", 0, 99}}, withdrawn: w{{"a1", 16, 99}}}, requestsRecover},
		{"target returns early", Down, &fake{refuses: w{{"a1", 0, 99}}, withdrawn: w{{"a1", 5, 25}}}, requestsRecover},
		{"another node withdraws", Down, &fake{withdrawn: w{{"a2", 5, 25}}}, nodesGetTraffic},
		{"late replication", Down, &fake{behind: w{{"b1", 0, 16}}}, replicationRecovers},
		{"stale read", Down, &fake{stale: w{{"a1", 1, 3}}, withdrawn: w{{"a1", 0, 99}}}, readsAreCurrent},
		{"lost write", Down, &fake{forgets: w{{"a1", 1, 2}}}, "after healing: in a, " + errMissingWrite.Error()},
		{"no healing", Down, &fake{withdrawn: w{{"a1", 0, 999}}}, "after healing"},
		{"one late move", Down, &fake{leads: w{{"a2", 5, 99}, {"a3", 25, 99}}}, ""},
		{"two late moves", Down, &fake{leads: w{{"a2", 20, 99}, {"a3", 25, 99}}}, leadersStay},
		{"leader returns", Flap, &fake{leads: w{{"a2", 5, 99}, {"a1", 40, 99}}}, leadersStay},
		{"unknown leader", Down, &fake{leads: w{{"nobody", 5, 99}}}, leadersStay},
		{"target fails at each flap", Flap, &fake{refuses: w{{"a1", 14, 24}, {"a1", 40, 45}}}, ""},
		{"target fails for a long flap", Flap, &fake{refuses: w{{"a1", 14, 34}}}, requestsRecover},
		{"another node fails at a late flap", Flap, &fake{refuses: w{{"a2", 40, 45}}}, requestsRecover},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test := tt.fake.test()
				must.Succeed(t, test.Prepare(t.Context()))
				_, err := test.Run(t.Context(), Fault{Scope: NoWAN, Mode: tt.mode, Node: test.Node("a1"), Hold: 20 * time.Second})
				if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want %q", err, tt.want)
				}
			})
		})
	}
}

// A scan of a strong table takes round trips between regions for each partition.
func TestComparisonMayTakeLongerThanARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		test := new(fake).test()
		for _, n := range test.Nodes {
			call := n.Call
			n.Call = func(ctx context.Context, operation, body string, out any) error {
				if operation == "Scan" && out != nil && !loop.Sleep(ctx, 2*test.Timeout) {
					return ctx.Err()
				}
				return call(ctx, operation, body, out)
			}
		}
		must.Succeed(t, test.Prepare(t.Context()))
	})
}

func TestLinks(t *testing.T) {
	test := new(fake).test()
	for _, tt := range []struct {
		scope       Scope
		mode        Mode
		other, want string
	}{
		{LAN, Down, "a3", "a1>a3 a3>a1"},
		{NoLAN, Large, "", "a1>a2 a1>a3 a2>a1 a3>a1"},
		{NoWAN, OneWay, "", "a1>b1 a1>b2 a1>b3"},
		{WAN, OneWay, "b1", "a1>b1 a1>b2 a1>b3 a2>b1 a2>b2 a2>b3 a3>b1 a3>b2 a3>b3"},
	} {
		f := Fault{Scope: tt.scope, Mode: tt.mode, Node: test.Node("a1"), Other: test.Node(tt.other)}
		var got []string
		for _, l := range f.links(test.Nodes) {
			got = append(got, l.From+">"+l.To)
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%v: got %v, want %s", f, got, tt.want)
		}
	}
}
