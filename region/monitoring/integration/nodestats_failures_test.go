package integration

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin/bugreport"
	"github.com/roundtabledb/roundtable/region/monitoring/events"
	"github.com/roundtabledb/roundtable/region/monitoring/nodestats"
)

func TestFailedNodeHasEventsAndKeepsItsSamples(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: regionOfThree, Durable: true}, func(t *testing.T, d *processtest.Deployment) {
		time.Sleep(35 * time.Second)
		all := d.NodesOf("eu")
		leader := slices.IndexFunc(all, func(name string) bool {
			g, ok := d.At(name).Node().Host().Group(cluster.CatalogGroup)
			return ok && g.IsLeader()
		})
		victim, second, third := all[leader], all[(leader+1)%3], all[(leader+2)%3]
		expect := func(at, want string) {
			t.Helper()
			time.Sleep(time.Minute)
			var states []string
			for _, e := range slices.Backward(getJSON[events.Response](t, d, at, "/events").Events) {
				if e.Kind == events.NodeEvent && string(e.Node) != victim && string(e.Change.Node) != victim {
					t.Errorf("an event of a healthy node: %+v", e)
				} else if string(e.Change.Node) == victim {
					states = append(states, e.Change.State)
				}
			}
			if got := strings.Join(states, " "); got != want {
				t.Fatalf("%s lists %q, want %q", at, got, want)
			}
		}
		before := getJSON[nodestats.Response](t, d, second, "/nodes/metrics")
		if len(before.Earlier) > 0 {
			t.Errorf("a healthy region has earlier samples: %+v", before.Earlier)
		}
		expectSamples := func(at string, answering int) {
			t.Helper()
			got := getJSON[nodestats.Response](t, d, at, "/nodes/metrics")
			if len(got.Nodes) != answering || len(got.Earlier) != 1 || !slices.Equal(got.Earlier[0].Samples, before.Nodes[leader].Samples) {
				t.Errorf("at %s, %d nodes answer, and the earlier samples are %+v", at, len(got.Nodes), got.Earlier)
			}
		}

		d.Stop(victim)
		expect(second, "down")
		expectSamples(third, 2)
		d.Start(victim)
		expect(victim, "down restarted")
		expectSamples(victim, 3)
		d.Stop(victim)
		d.Start(victim)
		expect(third, "down restarted restarted")
		d.Net.Cut(victim, second)
		d.Net.Cut(victim, third)
		expect(second, "down restarted restarted down")
		d.Net.HealAll()
		expect(second, "down restarted restarted down reachable")

		d.Stop(all...)
		d.Start(second, third)
		awaitEvent(t, d, second, events.NodeEvent, "", "Node "+third+" has restarted.")
		awaitEvent(t, d, second, events.NodeEvent, "", "Node "+victim+" is down")
		d.Stop(third) // the quorum is lost
		awaitEvent(t, d, second, events.NodeEvent, "", "Node "+third+" is down")
	})
}

func TestBugReportWithoutQuorumNamesWhatIsMissing(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 5}}, func(t *testing.T, d *processtest.Deployment) {
		d.Await("the nodes", func() bool { return len(d.At("eu-1").Node().Catalog().State().Nodes) == 5 })
		d.At("eu-3").Node().Transport().Handle(transport.BugReportFile, nil) // answers with an error
		d.At("eu-4").Node().Transport().Handle(transport.BugReportFile, func(cluster.NodeID, cluster.GroupID, []byte, transport.Reply) {})
		d.Stop("eu-5")
		post := func(want int) io.ReadCloser {
			r := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPost, d.At("eu-1").OperationsURL+"/bug-report", nil))
			r.Host = "localhost"
			response := must.Get(d.HTTP.Do(r))
			if response.StatusCode != want {
				t.Fatalf("got %s, want %d", response.Status, want)
			}
			return response.Body
		}
		expect := func(body io.ReadCloser, nodes string, missing ...string) {
			t.Helper()
			defer body.Close()
			start, data := time.Now(), must.Get(io.ReadAll(body))
			archive := must.Get(zip.NewReader(bytes.NewReader(data), int64(len(data))))
			var m bugreport.Manifest
			must.Succeed(t, json.Unmarshal(must.Get(fs.ReadFile(archive, "manifest.json")), &m))
			matches := func(m bugreport.Missing, want string) bool {
				return m.Reason != "" && strings.HasPrefix(string(m.Node)+m.File+": "+m.Reason, want)
			}
			if fmt.Sprint(m.Nodes) != nodes || !slices.EqualFunc(m.Missing, missing, matches) || time.Since(start) > 15*time.Second {
				t.Errorf("after %v: %+v", time.Since(start), m)
			}
			for _, id := range m.Nodes {
				if status := must.Get(fs.ReadFile(archive, "nodes/"+string(id)+"/status.json")); !bytes.Contains(status, fmt.Appendf(nil, "\n  \"node\": %q", id)) {
					t.Errorf("the status of %s is %s", id, status)
				}
			}
		}
		first := post(http.StatusOK)
		must.Succeed(t, post(http.StatusConflict).Close())
		expect(first, "[eu-1 eu-2]", "eu-3: ", "eu-4: no answer within 10s", "eu-5: ")
		d.Stop("eu-2", "eu-3", "eu-4")
		time.Sleep(15 * time.Second)
		expect(post(http.StatusOK), "[eu-1]", "eu-2: ", "eu-3: ", "eu-4: ", "eu-5: ")
	})
}
