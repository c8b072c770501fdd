package process_test

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/service/status"
)

var nonzeroProblem = regexp.MustCompile(`(?m)^roundtable_problems\{.*\} [1-9]`)

// scrapeProblems returns the nodes' series that are not 0, except for notices.
func scrapeProblems(t *testing.T, d *processtest.Deployment, nodes ...string) string {
	t.Helper()
	var all []string
	for _, name := range nodes {
		began := time.Now()
		response, err := d.HTTP.Get(d.At(name).OperationsURL + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(response.Body)
		response.Body.Close()
		if took := time.Since(began); err != nil || took > 500*time.Millisecond || !strings.Contains(string(page), "\nroundtable_problems{") {
			t.Fatalf("the scrape of %s took %v (error: %v):\n%s", name, took, err, page)
		}
		all = append(all, nonzeroProblem.FindAllString(string(page), -1)...)
	}
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return strings.Contains(s, `"notice"`) }), "\n")
}

// awaitProblems waits until the messages of a node's problems, except for notices, match a pattern.
func awaitProblems(t *testing.T, d *processtest.Deployment, name, pattern string) {
	t.Helper()
	var messages []string
	for range 60 {
		messages = nil
		for _, p := range d.At(name).Status(t.Context()).Problems {
			if p.Degrades() {
				messages = append(messages, p.Message)
			}
		}
		if regexp.MustCompile("^" + pattern + "$").MatchString(strings.Join(messages, "; ")) {
			return
		}
		time.Sleep(time.Second)
	}
	t.Fatalf("%s lists %q, want %q", name, messages, pattern)
}

func awaitStatus(t *testing.T, d *processtest.Deployment, name, what string, has func(status.Status) bool) {
	t.Helper()
	var s status.Status
	for range 30 {
		if s = d.At(name).Status(t.Context()); has(s) {
			return
		}
		time.Sleep(time.Second)
	}
	t.Fatalf("the status of %s lacks %s: %+v, %+v", name, what, s.Problems, s.Replication)
}

func awaitSeries(t *testing.T, d *processtest.Deployment, nodes []string, want ...string) {
	t.Helper()
	var got string
	for range 6 {
		got = scrapeProblems(t, d, nodes...)
		if !slices.ContainsFunc(want, func(s string) bool { return !strings.Contains(got, s) }) {
			return
		}
		time.Sleep(10 * time.Second)
	}
	t.Fatalf("the gauge lacks some of %q:\n%s", want, got)
}

func TestProblemsOfAFailingRegion(t *testing.T) {
	o := processtest.Options{Names: map[string][]string{"eu": {"a", "b", "c"}, "us": {"x"}, "ap": {"y"}}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		d.At("a").CreateTable("orders")
		d.At("a").CreateTable("strong")
		d.At("a").MakeStrong("strong", "us", "ap")
		awaitProblems(t, d, "a", "")
		if got := scrapeProblems(t, d, "a", "b", "c", "x", "y"); got != "" {
			t.Errorf("a healthy deployment exports:\n%s", got)
		}
		awaitStatus(t, d, "a", "an empty list", func(s status.Status) bool { return len(s.Problems) == 0 })

		d.Net.Cut("a", "b")
		awaitProblems(t, d, "c", "the link between nodes a and b is down")
		awaitProblems(t, d, "b", "the link between nodes b and a is down")
		awaitSeries(t, d, []string{"a"}, `code="link_down",node_id="a",remote_node="b"`)
		d.Net.HealAll()
		awaitProblems(t, d, "a", "")

		d.Net.Cut("a", "x")
		awaitProblems(t, d, "b", "the link between node a and region us is down")
		awaitSeries(t, d, []string{"a"}, `code="link_down",node_id="a",remote_region="us"`)
		awaitStatus(t, d, "b", "the unlinked node", func(s status.Status) bool { return slices.Equal(s.Replication[1].Unlinked, []cluster.NodeID{"a"}) })
		d.Net.Cut("b", "x")
		d.Net.Cut("c", "x")
		awaitProblems(t, d, "b", "region us is unreachable from eu")
		awaitProblems(t, d, "y", "3 links between regions eu and us are down")
		d.Net.HealAll()
		awaitProblems(t, d, "a", "")

		d.Stop("c")
		time.Sleep(15 * time.Second)
		awaitProblems(t, d, "a", "node c is unreachable")
		awaitSeries(t, d, []string{"a", "b"}, `code="node_unreachable",node_id="c"`, `cluster_name="eu",code="single_point_of_failure",kind="node"`)

		d.Stop("b")
		awaitProblems(t, d, "a", "node b is unreachable; node c is unreachable; partitions of region eu have no leader.*")
		awaitSeries(t, d, []string{"a"}, `code="no_leader",severity="critical",table="orders"`, `code="node_not_ready"`)
	})
}
