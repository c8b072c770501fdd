package process_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/process"
)

// linkOperator calls the operations ports as a local operator.
type linkOperator struct {
	*processtest.Deployment
	t *testing.T
}

func (o linkOperator) call(method, node, path string) (int, string) {
	o.t.Helper()
	r, err := http.NewRequestWithContext(o.t.Context(), method, o.At(node).OperationsURL+path, nil)
	if err != nil {
		o.t.Fatal(err)
	}
	r.Host = "localhost"
	response, err := o.HTTP.Do(r)
	if err != nil {
		o.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		o.t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

func (o linkOperator) change(node, path string) {
	o.t.Helper()
	if code, body := o.call(http.MethodPost, node, "/regions/"+path); code != http.StatusNoContent {
		o.t.Fatalf("%s at %s: %d %s", path, node, code, body)
	}
}

func (o linkOperator) refused(node, path, want string) {
	o.t.Helper()
	if code, body := o.call(http.MethodPost, node, "/regions/"+path); code != http.StatusConflict || !strings.Contains(body, want) {
		o.t.Errorf("%.100s at %s: %d %s, want a refusal with %q", path, node, code, body, want)
	}
}

// link returns the listed link to a region, or the zero value.
func (o linkOperator) link(node, region string) (link admin.LinkStatus) {
	o.t.Helper()
	var list []admin.LinkStatus
	if _, body := o.call(http.MethodGet, node, "/regions"); json.Unmarshal([]byte(body), &list) != nil {
		o.t.Fatalf("list at %s: %s", node, body)
	}
	if i := slices.IndexFunc(list, func(l admin.LinkStatus) bool { return l.Region == region }); i >= 0 {
		link = list[i]
	}
	return link
}

func (o linkOperator) awaitState(node, region, state string) admin.LinkStatus {
	o.t.Helper()
	o.Await(fmt.Sprintf("the link from %s to %s to be %q", node, region, state), func() bool { return o.link(node, region).State == state })
	return o.link(node, region)
}

// replicates writes new keys in one region, and waits for them in another.
func (o linkOperator) replicates(table, from, to string) {
	o.t.Helper()
	want := len(o.At(from).Scan(table))
	for range 8 {
		o.At(from).Put(table, processtest.Item{"pk": processtest.S(rand.Text())})
		want++
	}
	o.Await("the writes of "+from+" to reach "+to, func() bool { return len(o.At(to).Scan(table)) == want })
}

// listTables sends a request that is signed for a region to a node's routing endpoint.
func (o linkOperator) listTables(node, region string) []string {
	o.t.Helper()
	out, err := o.At(node).Client.ListTables(o.t.Context(), nil, func(c *dynamodb.Options) {
		c.Region, c.BaseEndpoint = region, aws.String("http://"+o.At(node).RoutingAddress())
	})
	if err != nil {
		o.t.Fatal(err)
	}
	return out.TableNames
}

func TestLinkRegionsWithoutRemotes(t *testing.T) {
	audit := filepath.Join(t.TempDir(), "audit")
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3, "us": 1}, Routing: true, Configure: func(c *process.Config) {
		c.Remotes, c.Console = nil, true
		if c.Node.ID == "eu-1" {
			c.AuditLog = audit
		}
	}}, func(t *testing.T, d *processtest.Deployment) {
		o := linkOperator{d, t}
		d.At("us").CreateTable("local")
		o.change("eu-1", "us/link?addresses=us-1:1")
		time.Sleep(time.Second)
		if l := o.link("eu-2", "us"); l.State != admin.LinkDown || l.Source != admin.SourceCatalog || len(l.Nodes) != 3 || !strings.Contains(l.Nodes[2].Reason, "eu") {
			t.Errorf("a link on one side only: %+v", l)
		}
		o.change("us", "eu/link?addresses=eu-1:1,eu-2:1,eu-3:1")
		o.awaitState("eu-3", "us", admin.LinkUp)
		o.awaitState("us", "eu", admin.LinkUp)

		d.At("eu").CreateTable("orders")
		d.At("eu").AddReplicas("orders", "us")
		o.replicates("orders", "eu", "us")
		o.replicates("orders", "us", "eu")
		if tables := o.listTables("eu-2", "us"); !slices.Contains(tables, "local") {
			t.Errorf("a request signed for us was not forwarded: %v", tables)
		}
		for path, want := range map[string]string{"/console/config": `"regions":["eu","us"]`, "/status": `"linked": 3`, "/metrics": `remote_region="us"`} {
			if _, body := o.call(http.MethodGet, "eu-2", path); !strings.Contains(body, want) {
				t.Errorf("%s lacks %s", path, want)
			}
		}
		d.Await("a comparison", func() bool {
			_, body := o.call(http.MethodPost, "eu-2", "/replication/orders/verify")
			return strings.Contains(body, `"done":true`) && !strings.Contains(body, "trouble")
		})

		// Senders and the metadata exchange must move to a replaced link.
		o.change("eu-2", "us/link?addresses=nowhere:1")
		o.awaitState("eu-1", "us", admin.LinkDown)
		o.change("eu-2", "us/link?addresses=us-1:1")
		o.replicates("orders", "eu", "us")
		d.At("eu").CreateTable("users")
		d.At("eu").AddReplicas("users", "us")

		o.refused("eu-1", "us/unlink", "region us still has replicas of orders, users")
		o.change("eu-1", "us/unlink?force")
		o.awaitState("eu-3", "us", "")
		o.awaitState("us", "eu", admin.LinkDown)
		if tables := o.listTables("eu-2", "us"); slices.Contains(tables, "local") {
			t.Error("a request was forwarded to an unlinked region")
		}
		d.At("eu").Put("orders", processtest.Item{"pk": processtest.S("while unlinked")})
		o.change("eu-3", "us/link?addresses=us-1:1")
		o.replicates("orders", "eu", "us")
		o.replicates("orders", "us", "eu")

		d.Stop("eu-3")
		if l := o.awaitState("eu-1", "us", admin.LinkPartial); l.Nodes[2].Reason != "the node does not answer" {
			t.Errorf("with a node down: %+v", l)
		}
	})
	const event = `"operation":"POST /regions/us/link?addresses=us-1:1","resource":"arn:aws:roundtable:eu:000000000000:link/us"`
	if events, err := os.ReadFile(audit); err != nil || !strings.Contains(string(events), event) {
		t.Errorf("the audit log lacks %s: %v", event, err)
	}
}

func TestCatalogOverridesRemotes(t *testing.T) {
	inRemotes := true
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Durable: true, Configure: func(c *process.Config) {
		if !inRemotes {
			c.Remotes = nil
		}
	}}, func(t *testing.T, d *processtest.Deployment) {
		o := linkOperator{d, t}
		check := func(state, want string) {
			t.Helper()
			if l := o.awaitState("eu", "us", state); fmt.Sprintln(l.Source, l.Addresses, l.Bandwidth, l.InRemotes) != want+"\n" {
				t.Errorf("got %+v, want %s", l, want)
			}
		}
		restart := func() { d.Stop("eu"); d.Start("eu") }
		check(admin.LinkUp, "remotes [us-1:1] 0 true")
		o.change("eu", "us/link?bandwidth=50000")
		o.change("eu", "us/link?addresses=nowhere:1")
		restart()
		check(admin.LinkDown, "catalog [nowhere:1] 50000 true")
		o.change("eu", "us/link?use-remotes")
		check(admin.LinkUp, "remotes [us-1:1] 50000 true")

		o.change("eu", "us/unlink")
		restart()
		check(admin.LinkUnlinked, "catalog [] 0 true")
		time.Sleep(10 * time.Second)
		if l := o.link("us", "eu"); l.State != admin.LinkDown {
			t.Errorf("an unlinked region is connected: %+v", l)
		}
		o.change("eu", "us/link")
		check(admin.LinkUp, "remotes [us-1:1] 0 true")
		o.awaitState("us", "eu", admin.LinkUp)

		// The override can be removed once no node has the region in its configuration.
		o.change("eu", "us/unlink")
		inRemotes = false
		restart()
		o.change("eu", "us/unlink")
		if links := d.At("eu").Node().Catalog().State().Links; len(links) > 0 {
			t.Errorf("the catalog keeps %v", links)
		}
	})
}

func TestBandwidthCapSlowsReplication(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		o, eu := linkOperator{d, t}, d.At("eu")
		eu.CreateTable("orders")
		eu.AddReplicas("orders", "us")
		// replicate returns how long 2 MB of incompressible items take.
		replicate := func(meanwhile func()) time.Duration {
			start := time.Now()
			for range 40 {
				value := make([]byte, 50_000)
				_, _ = rand.Read(value)
				eu.Put("orders", processtest.Item{"pk": processtest.S(rand.Text()), "v": &types.AttributeValueMemberB{Value: value}})
			}
			meanwhile()
			d.Await("the backlog to drain", func() bool { return eu.Status(t.Context()).Replication[0].Pending == 0 })
			return time.Since(start)
		}
		o.change("eu", "us/link?bandwidth=100000")
		if got := eu.Status(t.Context()).Replication[0].Bandwidth; got != 100_000 {
			t.Errorf("status shows a cap of %d", got)
		}
		bothSidesShowIt := func() {
			const reason = "changes from eu to us are held up: the link has reached its bandwidth cap"
			awaitReason(t, d, eu, "us", reason)
			awaitReason(t, d, d.At("us"), "eu", reason)
			if _, metrics := o.call(http.MethodGet, "eu", "/metrics"); !regexp.MustCompile(`link_throttled_seconds_total{remote_region="us"} [1-9]`).MatchString(metrics) {
				t.Error("the wait for the cap is not counted")
			}
		}
		// The last batch is sent on credit.
		if took := replicate(bothSidesShowIt); took < 8*time.Second || took > 25*time.Second {
			t.Errorf("2 MB took %v at 100 KB/s", took)
		}
		o.change("eu", "us/link?bandwidth=0")
		if took := replicate(func() {}); took > 4*time.Second {
			t.Errorf("2 MB took %v without a cap", took)
		}
		d.Await("the wait to end", func() bool { return len(d.At("us").Status(t.Context()).Tables[0].Waits) == 0 })
	})
}

func TestStrongTableOverCatalogLinks(t *testing.T) {
	regions := map[string]int{"ap": 1, "eu": 1, "us": 1}
	processtest.Run(t, processtest.Options{Regions: regions, Configure: func(c *process.Config) { c.Remotes = nil }}, func(t *testing.T, d *processtest.Deployment) {
		o := linkOperator{d, t}
		for from := range regions {
			for to := range regions {
				if from != to {
					o.change(from, to+"/link?addresses="+to+"-1:1")
				}
			}
		}
		o.awaitState("eu", "ap", admin.LinkUp)
		o.awaitState("eu", "us", admin.LinkUp)
		d.At("eu").CreateTable("accounts")
		update := func(in *dynamodb.UpdateTableInput) {
			in.TableName = aws.String("accounts")
			if _, err := d.At("eu").Client.UpdateTable(t.Context(), in); err != nil {
				t.Fatal(err)
			}
		}
		update(&dynamodb.UpdateTableInput{
			MultiRegionConsistency:    types.MultiRegionConsistencyStrong,
			ReplicaUpdates:            []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("us")}}},
			GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: aws.String("ap")}}},
		})
		d.At("us").AwaitActive("accounts")
		d.At("eu").AwaitActive("accounts")
		o.replicates("accounts", "eu", "us")
		o.refused("eu", "us/unlink", "region us still stores the strong tables accounts")
		o.refused("eu", "ap/unlink", "region ap still stores the strong tables accounts")
		o.refused("ap", "us/unlink", "region us still ")

		o.change("eu", "us/unlink?force")
		o.change("us", "eu/unlink?force")
		time.Sleep(2 * time.Second)
		if n := d.Net.Conns("eu-1", "us-1"); n > 0 {
			t.Errorf("unlinked regions keep %d connections", n)
		}

		o.change("eu", "us/link?addresses=us-1:1")
		o.change("us", "eu/link?addresses=eu-1:1")
		o.replicates("accounts", "us", "eu")
		update(&dynamodb.UpdateTableInput{
			ReplicaUpdates:            []types.ReplicationGroupUpdate{{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("us")}}},
			GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Delete: &types.DeleteGlobalTableWitnessGroupMemberAction{RegionName: aws.String("ap")}}},
		})
		d.Await("the region to be free to unlink", func() bool {
			code, _ := o.call(http.MethodPost, "eu", "/regions/us/unlink")
			return code == http.StatusNoContent
		})
		if n := len(d.At("eu").Scan("accounts")); n != 16 {
			t.Errorf("the table has %d items after unlinking, want 16", n)
		}
	})
}

func TestInvalidLinkChangesAreRefused(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		o := linkOperator{d, t}
		for path, want := range map[string]string{
			"eu/link?addresses=a:1":    "region of this node",
			"eu/unlink":                "region of this node",
			"u%20s/link?addresses=a:1": "invalid region name",
			strings.Repeat("x", 64) + "/link?addresses=a:1": "invalid region name",
			"us/link":                                          "specify the peer addresses",
			"us/link?bandwidth=50000":                          "specify the peer addresses",
			"us/link?addresses=":                               "expected host:port",
			"us/link?addresses=a":                              "expected host:port",
			"us/link?addresses=:1":                             "expected host:port",
			"us/link?addresses=http://a":                       "expected host:port",
			"us/link?addresses=a:0":                            "the port",
			"us/link?addresses=a:65536":                        "the port",
			"us/link?addresses=10.0.0.256:1":                   "neither an IP address nor a DNS name",
			"us/link?addresses=a%20b:1":                        "neither an IP address nor a DNS name",
			"us/link?addresses=0.0.0.0:1":                      "one machine",
			"us/link?addresses=a:1,a:1":                        "listed twice",
			"us/link?addresses=a:1&addresses=b:1":              "more than once",
			"us/link?addresses=a:1&use-remotes":                "either",
			"us/link?addresses=a:1&bandwidth=10":               "between",
			"us/link?addresses=a:1&bandwidth=-50000":           "between",
			"us/link?addresses=a:1&bandwidth=10MB":             "number of bytes",
			"us/link?address=a:1":                              "unknown parameter",
			"us/unlink":                                        "is not linked",
			"us/unlink?force=false":                            "takes no value",
			"us/link?addresses=" + strings.Repeat("a:1,", 128): "at most 128 addresses",
		} {
			o.refused("eu", path, want)
		}
		if _, body := o.call(http.MethodGet, "eu", "/regions"); body != "[]\n" {
			t.Errorf("after the refusals: %s", body)
		}
		o.change("eu", "us/link?addresses=[::1]:1,node_1.us.svc.:1,127.0.0.1:1")
	})
}
