package process

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/problem"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// fillWith gives every list and map in v one element, and sets every string to text.
func fillWith(v reflect.Value, text string, depth int) {
	if !v.CanSet() || depth == 0 || v.Type() == reflect.TypeFor[json.RawMessage]() {
		return
	}
	switch t := v.Type(); v.Kind() {
	case reflect.String:
		v.SetString(text)
	case reflect.Interface:
		v.Set(reflect.ValueOf(text))
	case reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		fillWith(v.Elem(), text, depth-1)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(t, 1, 1))
		fillWith(v.Index(0), text, depth-1)
	case reflect.Map:
		key, value := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		fillWith(key, text, depth-1)
		fillWith(value, text, depth-1)
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(key, value)
	case reflect.Struct:
		for _, field := range v.Fields() {
			fillWith(field, text, depth-1)
		}
	}
}

// pathsWith lists the places in decoded JSON where a key or a value is text.
func pathsWith(v any, text, path string) (paths []string) {
	switch v := v.(type) {
	case map[string]any:
		for key, value := range v {
			if key == text {
				key, paths = "*", append(paths, path)
			}
			paths = append(paths, pathsWith(value, text, path+"."+key)...)
		}
	case []any:
		for _, value := range v {
			paths = append(paths, pathsWith(value, text, path)...)
		}
	case string:
		if v == text {
			paths = append(paths, path)
		}
	}
	return paths
}

// neverTables matches the fields that hold names of nodes, regions and other things than tables.
var neverTables = regexp.MustCompile(`(\.(` + strings.Join(strings.Fields(`
	id node remoteNode from to leader peers voters live unlinked region regions remoteRegion remotes servedBy movingTo takenFrom cluster zone address version plain leaving
	code severity manual kind state room disk\.key notReady objectStore exhausted exhausted\.\* jobs
	strongClusters\.name critical(Nodes|Zones)\.name`), "|") + `))$`)

func TestRestrictedStatusHasNoFieldThatNamesAHiddenTable(t *testing.T) {
	const table = "layoffs"
	var s regionstatus.Status
	fillWith(reflect.ValueOf(&s).Elem(), table, 12)
	s.Problems[0].Subject.Cluster = ""
	for p := s.Problems; len(p) > 0; p = p[0].Effects {
		p[0].Code = "some_code" // a withheld message is worded from it
	}
	before := string(must.Get(json.Marshal(s)))
	paths := func(allowed bool) []string {
		var shown any
		must.Succeed(t, json.Unmarshal(must.Get(json.Marshal(regionstatus.Restrict(s, func(string) bool { return allowed }))), &shown))
		return pathsWith(shown, table, "")
	}
	if leaks := slices.DeleteFunc(paths(false), neverTables.MatchString); len(leaks) > 0 {
		t.Errorf("filter these fields in restrict, or list them in neverTables: %v", leaks)
	}
	for _, want := range []string{".tables.name", ".problems.tables", ".problems.detail", ".destinations.table", ".replication.paused", ".watermarks.table"} {
		if !slices.Contains(paths(true), want) {
			t.Errorf("a caller who may describe the table does not see %s", want)
		}
	}
	if string(must.Get(json.Marshal(s))) != before {
		t.Error("the original has changed")
	}
	s.Tables, s.DeletedTables, s.StrongClusters[0].Redundancy = nil, nil, status.Redundancy{}
	if leaks := slices.DeleteFunc(paths(true), neverTables.MatchString); len(leaks) > 0 {
		t.Errorf("these fields pass a text that names no known table: %v", leaks)
	}
}

func TestRestrictedStatusKeepsEveryProblem(t *testing.T) {
	s := regionstatus.Status{Tables: []regionstatus.TableStatus{{Name: "orders"}, {Name: "layoffs"}}, Problems: []problem.Problem{
		{Severity: "critical", Message: "table layoffs has diverged", Tables: []string{"layoffs"}},
		{Severity: "warning", Message: "replication is paused", Detail: "since noon", Tables: []string{"layoffs", "orders"}},
		{Severity: "warning", Message: "no room for layoffs."},
		{Severity: "warning", Message: "backup of table deleted is damaged", Tables: []string{"deleted"}},
		{Severity: "warning", Code: "node_unreachable", Subject: subject{Node: "a", Index: "deleted"}, Message: "deleted", Detail: "deleted", Remedy: "deleted"},
		{Severity: "warning", Message: "table orders has diverged", Tables: []string{"orders"}},
		{Severity: "warning", Message: "the partition of deleted has diverged", Tables: []string{""}},
	}}
	got := regionstatus.Restrict(s, func(table string) bool { return table != "layoffs" }).Problems
	text := string(must.Get(json.Marshal(got)))
	if len(got) != len(s.Problems) || got[0].Severity != "critical" || strings.Contains(text, "layoffs") || strings.Contains(text, "deleted") ||
		got[4].Message != "node unreachable (a)" || got[4].Remedy == "" || !reflect.DeepEqual(got[5], s.Problems[5]) {
		t.Errorf("problems: %s", text)
	}
}

func TestRestrictedStatusHidesTablesThatTheRegionLacks(t *testing.T) {
	leaderless := status.Partitions{Count: 1, First: []status.Partition{{Group: 2, Table: "witnessed"}}}
	s := regionstatus.Status{
		Tables:         []regionstatus.TableStatus{{Name: "orders"}},
		StrongClusters: []status.Cluster{{Redundancy: status.Redundancy{Leaderless: leaderless}}},
		Nodes:          []status.Node{{ID: "a", Reachable: true, PeerLimitWait: "the new replica of table layoffs waits: no room"}},
	}
	s.Nodes[0].PeerLimit.Reached = true
	s.Problems = append(findProblems(&s, nil, time.Time{}), problem.Problem{Message: "no leader", Subject: subject{Cluster: "strong"}, Detail: partitionNames(leaderless), Tables: []string{"orders"}})
	all, shown := string(must.Get(json.Marshal(s.Problems))), string(must.Get(json.Marshal(regionstatus.Restrict(s, func(string) bool { return true }))))
	for text, want := range map[string]bool{"layoffs": false, "witnessed": false, "orders": true, "partition_limit": true} {
		if !strings.Contains(all, text) || strings.Contains(shown, text) != want {
			t.Errorf("%q should be shown: %v\nall: %s\nshown: %s", text, want, all, shown)
		}
	}
}
