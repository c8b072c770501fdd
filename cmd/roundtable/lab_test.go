package main

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/lab"
)

// replay replays a scenario as the program does, and returns what it says.
func replay(t *testing.T, s *labSettings, scenario string) (string, error) {
	t.Helper()
	s.logLevel = "error"
	var said strings.Builder
	err := s.run(t.Context(), []string{scenario}, &said)
	return said.String(), err
}

func written(t *testing.T, scenario string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "scenario.yaml")
	if err := os.WriteFile(file, []byte(scenario), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// Each built-in scenario meets its expectations, and first shows a write that is lost or counts twice.
func TestShippedScenarios(t *testing.T) {
	for _, name := range lab.Builtin() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			said, err := replay(t, &labSettings{}, name)
			harm := "LOST"
			if name == "retry" {
				harm = "{owner: ann, balance: 40}"
			}
			if err != nil || !strings.Contains(said, harm) || !strings.Contains(said, "What survives") {
				t.Errorf("%v\n%s", err, said)
			}
			checkMerges(t, name, said)
			if name == "checkout" {
				checkSales(t, said)
			}
		})
	}
}

// checkSales checks that the lamp is reported as sold twice on the global tables, and once on the strong ones.
func checkSales(t *testing.T, said string) {
	t.Helper()
	const everywhere = "us-east-1, eu-west-1, ap-northeast-1: "
	for text, want := range map[string]int{
		everywhere + "orders {":        2,
		everywhere + "strong_orders {": 1,
		"LOST":                         1,
		"[ConditionalCheckFailed, ":    1,
		" eu-west-1: strong_":          0, // it cannot be read during the cut
	} {
		if got := strings.Count(said, text); got != want {
			t.Errorf("it says %q %d times, want %d:\n%s", text, got, want, said)
		}
	}
}

// A region without a quorum meets no expectation about a strong table. Its items expire like others.
func TestStrongTableWithoutQuorum(t *testing.T) {
	t.Parallel()
	file := written(t, `title: A strong table with TTL
regions: [a, b, c]
tables:
  notes:
    key: {id: S}
    consistency: strong
    tags: {"roundtable:strong-extensions": enabled}
    expires: ends
    items: [{id: x, ends: $start+1h}]
steps:
  - cut: c
  - expect: {notes: [{id: x, ends: $start+1h}]}
  - heal: c
  - wait: 2h
  - expect: {notes: []}
`)
	said, err := replay(t, &labSettings{}, file)
	if !errors.Is(err, lab.ErrFailed) || strings.Count(said, "FAILED") != 1 || !strings.Contains(said, "line 12: c: notes cannot be read without a quorum") {
		t.Errorf("%v\n%s", err, said)
	}
	_, err = replay(t, &labSettings{endpoints: []string{"a=http://127.0.0.1:1"}}, file)
	if err == nil || !strings.Contains(err.Error(), "strong tables are only for regions that the lab starts itself") {
		t.Errorf("in existing regions: %v", err)
	}
}

// checkMerges compares what a scenario reports about its tables with attribute-level merge.
func checkMerges(t *testing.T, scenario, said string) {
	t.Helper()
	want := map[string][]string{
		"likes": {"merged: merged_posts {id: hello, likes: 400}", "merged: merged_posts {id: hello, likes: -200}"},
		"profile": {
			`merged: merged_profiles {user: ann, city: Oslo, phone: "555"}`,
			`merged: merged_profiles {user: ann, city: Paris, lang: es, phone: "555"}`,
			`LOST: city of us-east-1's merged_profiles {user: ann, city: Lima, lang: es, phone: "555"}, replaced by a concurrent write`,
		},
	}[scenario]
	if got := regexp.MustCompile(`(merged|won|LOST): .*merged_.*`).FindAllString(said, -1); !slices.Equal(got, want) {
		t.Errorf("%s reports %q, want %q:\n%s", scenario, got, want, said)
	}
}

// The page about scenarios shows one that works.
func TestScenarioOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../docs/regions/conflicts.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "```yaml\n")
	text, _, _ = strings.Cut(text, "```")
	if said, err := replay(t, &labSettings{}, written(t, text)); err != nil {
		t.Errorf("%v\n%s", err, said)
	}
}

// Everything that no built-in scenario does. The last expectation is wrong.
const threeRegions = `title: Three regions
regions: [a, b, c]
tables:
  things:
    key: {id: S, n: N}
    items: [{id: x, n: 1}]
steps:
  - clock: {c: +1s}
  - cut: c
  - in: a
    PutItem: {TableName: things, Item: {id: {S: x}, n: {N: 1}, by: {S: a}}}
  - in: c
    PutItem: {TableName: things, Item: {id: {S: x}, n: {N: 1}, by: {S: c}}}
  - stop: c
  - heal: c
  - expect: {things: [{id: x, n: 1, by: a}]}
  - start: c
  - expect: {things: [{id: x, n: 1, by: c}]}
  - in: b
    expect: {things: []}
`

func TestScenarioThatFails(t *testing.T) {
	said, err := replay(t, &labSettings{}, written(t, threeRegions))
	if !errors.Is(err, lab.ErrFailed) {
		t.Errorf("%v\n%s", err, said)
	}
	for _, want := range []string{
		"a, b: things {id: x, n: 1, by: a}\n      c: things {id: x, n: 1}\n",
		"LOST: a's things {id: x, n: 1, by: a}",
		"FAILED, line 19: b: things has {id: x, n: 1, by: c}; expected was nothing",
	} {
		if !strings.Contains(said, want) {
			t.Errorf("it does not say %q:\n%s", want, said)
		}
	}
	if strings.Count(said, "FAILED") != 1 {
		t.Errorf("more failed than should:\n%s", said)
	}
}

// running starts regions for a test, and says how the lab finds them.
func running(t *testing.T, names ...string) (*labRegions, labSettings) {
	t.Helper()
	failed := func(err error) { t.Errorf("a region cannot go on: %v", err) }
	regions, err := startLabRegions(t.Context(), names, failed, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := regions.close(); err != nil {
			t.Error(err)
		}
	})
	s := labSettings{accessKey: "any", secret: "any"}
	for name, e := range regions.endpoints() {
		s.endpoints = append(s.endpoints, name+"="+e.URL)
	}
	return regions, s
}

// Existing regions are isolated by pausing replication, however low the latency between them.
func TestConflictsInRunningRegions(t *testing.T) {
	t.Parallel()
	regions, s := running(t, "us-east-1", "eu-west-1")
	s.operations = s.endpoints
	for _, name := range []string{"cart", "inventory", "likes", "profile"} {
		said, err := replay(t, &s, name)
		if err != nil || !strings.Contains(said, "LOST") {
			t.Errorf("%s: %v\n%s", name, err, said)
		}
		checkMerges(t, name, said)
	}
	us := regions.endpoints()["us-east-1"].URL
	for want, ports := range map[string][]string{
		"--operations does not name": {"us-east-1=" + us},
		"is a node of us-east-1":     {"us-east-1=" + us, "eu-west-1=" + us},
	} {
		s.operations = ports
		if said, err := replay(t, &s, "cart"); err == nil || said != "" || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v\n%s", ports, err, said)
		}
	}
}

// A region stays cut off when another one is healed, and after requests that came together.
func TestCutOutlastsOthers(t *testing.T) {
	t.Parallel()
	said, err := replay(t, &labSettings{}, written(t, `title: Two cuts
regions: [a, b, c]
tables:
  notes: {key: {id: S}, items: [{id: x, v: 1}]}
steps:
  - cut: [b, c]
  - heal: b
  - together:
      - {in: a, statement: UPDATE notes SET v = 2 WHERE id = 'x'}
      - {in: b, statement: UPDATE notes SET v = 3 WHERE id = 'x'}
  - {in: b, statement: UPDATE notes SET v = 4 WHERE id = 'x'}
  - {in: c, expect: {notes: [{id: x, v: 1}]}}
  - heal: c
  - expect: {notes: [{id: x, v: 4}]}
`))
	if err != nil {
		t.Errorf("%v\n%s", err, said)
	}
}

// Existing regions have the scenario's tables only while it runs. Their other tables are not touched.
func TestScenarioInRunningRegions(t *testing.T) {
	ctx := t.Context()
	regions, s := running(t, "us", "eu")
	const scenario = `title: Two writes
regions: [us, eu]
tables:
  notes: {key: {id: S}, items: [{id: a, v: 1}]}
steps:
  - {in: us, statement: UPDATE notes SET v = 2 WHERE id = 'a'}
  - {in: eu, statement: DELETE FROM notes WHERE id = 'a'}
  - expect: {notes: []}
`
	for range 2 { // the second finds no tables of the first
		if said, err := replay(t, &s, written(t, scenario)); err != nil || !strings.Contains(said, "us, eu: notes {id: a} (deleted)") {
			t.Errorf("%v\n%s", err, said)
		}
	}
	for step, want := range map[string]string{
		"cut: eu":  `line 9: "cut" pauses replication in existing regions: set --operations`,
		"stop: eu": `line 9: "stop" is only for regions that the lab starts itself`,
	} {
		if said, err := replay(t, &s, written(t, scenario+"  - "+step+"\n")); err == nil || said != "" || !strings.Contains(err.Error(), want) {
			t.Errorf("%v\n%s", err, said)
		}
	}

	eu := regions.endpoints()["eu"]
	call := func(operation, body string) string {
		_, response, err := eu.Call(ctx, "DynamoDB_20120810."+operation, body)
		if err != nil {
			t.Fatal(err)
		}
		return string(response)
	}
	call("CreateTable", `{"TableName":"notes","BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"own","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"own","AttributeType":"S"}]}`)
	if said, err := replay(t, &s, written(t, scenario)); err == nil || said != "" || !strings.Contains(err.Error(), "eu has a table notes already") {
		t.Errorf("%v\n%s", err, said)
	}
	if tables := call("ListTables", "{}"); tables != `{"TableNames":["notes"]}` {
		t.Errorf("the table that was there is not: %s", tables)
	}
}

func TestLabRefuses(t *testing.T) {
	for scenario, s := range map[string]*labSettings{
		"carts":     {},
		"none.yaml": {show: true},
		"cart":      {endpoints: []string{"us-east-1=127.0.0.1:8001"}},
		"counter":   {endpoints: []string{"us-east-1=http://127.0.0.1:1"}},
		"name":      {endpoints: []string{"us-east-1=http://127.0.0.1:1", "us-east-1=http://127.0.0.1:2"}},
	} {
		if said, err := replay(t, s, scenario); err == nil || said != "" {
			t.Errorf("lab %s with %+v: %v\n%s", scenario, s, err, said)
		}
	}
	if err := (&labSettings{}).run(t.Context(), nil, io.Discard); err == nil {
		t.Error("it replays no scenario at all")
	}
}
