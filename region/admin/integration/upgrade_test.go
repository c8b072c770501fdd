package integration

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	before = command.MinVersion
	after  = command.NewestVersion
)

// upgradeRig starts every node with the release and the flag that were last set for it.
type upgradeRig struct {
	*processtest.Deployment
	t        *testing.T
	upgraded map[string]bool
	holdFlag bool
}

func runUpgrade(t *testing.T, regions map[string]int, test func(*upgradeRig)) {
	d := &upgradeRig{upgraded: map[string]bool{}}
	o := processtest.Options{Regions: regions, Durable: true, Configure: func(c *process.Config) {
		c.Node.Level = before
		if d.upgraded[string(c.Node.ID)] {
			c.Node.Level, c.Node.HoldVersion = after, d.holdFlag
		}
	}}
	processtest.Run(t, o, func(t *testing.T, started *processtest.Deployment) {
		d.Deployment, d.t = started, t
		for region := range regions {
			d.Await("the first cluster version", func() bool { return d.At(region).Node().Level() == before })
		}
		test(d)
	})
}

// roll restarts nodes in turn with the newer or the older release, and leaves the version time to rise.
func (d *upgradeRig) roll(upgraded bool, names ...string) {
	for _, name := range names {
		d.Stop(name)
		d.upgraded[name] = upgraded
		d.Start(name)
	}
	time.Sleep(time.Minute)
}

func (d *upgradeRig) call(at, request string, status int, want string) []byte {
	d.t.Helper()
	return callOperations(d.t, d.Deployment, at, request, status, want)
}

func (d *upgradeRig) expect(at, request string, version command.ClusterVersion, held bool) (u hosted.Upgrade) {
	d.t.Helper()
	if err := json.Unmarshal(d.call(at, request, http.StatusOK, ""), &u); err != nil || u.ClusterVersion != version || u.Held != held {
		d.t.Fatalf("%s at %s: got %+v (%v), want version %d, held %v", request, at, u, err, version, held)
	}
	return u
}

func TestHoldRollBackAndFinalize(t *testing.T) {
	runUpgrade(t, map[string]int{"eu": 3}, func(d *upgradeRig) {
		nodes := d.NodesOf("eu")
		d.At("eu").CreateTable("orders")
		d.expect(nodes[0], "POST /upgrade/hold", before, true)
		d.expect(nodes[1], "POST /upgrade/hold", before, true)
		d.roll(true, nodes[0])
		d.call(nodes[0], "POST /upgrade/finalize", http.StatusConflict, "upgrade these nodes: "+nodes[1]+", "+nodes[2])
		d.roll(true, nodes[1:]...)
		for _, n := range d.expect(nodes[2], "GET /upgrade", before, true).Nodes {
			if n.MaxClusterVersion != after || !n.Reachable {
				d.t.Errorf("an upgraded node is reported as %+v", n)
			}
		}
		d.call(nodes[1], "GET /status", http.StatusOK, `"versionHeld": true`)
		d.call(nodes[1], "GET /metrics", http.StatusOK, "roundtable_cluster_version_held 1")

		// The refusal must not be one that SDKs retry.
		_, err := d.At("eu").Client.PutResourcePolicy(d.t.Context(), &dynamodb.PutResourcePolicyInput{
			ResourceArn: new("arn:aws:dynamodb:eu:000000000000:table/orders"),
			Policy: new(`{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Scan", "Resource": "*",
				"Condition": {"Null": {"aws:TokenIssueTime": false}}}}`),
		})
		if err == nil || !strings.Contains(err.Error(), "ValidationException") || !strings.Contains(err.Error(), "Run roundtable upgrade finalize.") {
			d.t.Errorf("a newer feature under the hold: %v", err)
		}

		// The stopped node's record says that it is upgraded, but it comes back with the older release.
		d.Stop(nodes[2])
		d.call(nodes[0], "POST /upgrade/finalize", http.StatusConflict, "which do not answer: "+nodes[2])
		d.upgraded[nodes[2]] = false
		d.Start(nodes[2])
		d.roll(false, nodes[:2]...)
		d.expect(nodes[0], "GET /upgrade", before, true)

		d.roll(true, nodes...)
		d.expect(nodes[0], "GET /upgrade", before, true)
		d.expect(nodes[1], "POST /upgrade/finalize", after, false)
		d.expect(nodes[2], "POST /upgrade/finalize", after, false)
		d.Await("all nodes to use the version", func() bool { return d.At(nodes[0]).Node().Level() == after })
	})
}

func TestNoAnswerWithoutAQuorum(t *testing.T) {
	runUpgrade(t, map[string]int{"eu": 3}, func(d *upgradeRig) {
		d.Stop("eu-2", "eu-3")
		for _, request := range []string{"GET /upgrade", "POST /upgrade/hold", "POST /upgrade/finalize"} {
			d.call("eu-1", request, http.StatusServiceUnavailable, "cannot reach a quorum of its region")
		}
	})
}

func TestFinalizeWithoutAnUpgradeEndsTheHold(t *testing.T) {
	runUpgrade(t, map[string]int{"eu": 1}, func(d *upgradeRig) {
		d.expect("eu", "POST /upgrade/hold", before, true)
		d.expect("eu", "POST /upgrade/finalize", before, false)
		d.roll(true, d.NodesOf("eu")...)
		d.expect("eu", "GET /upgrade", after, false)
	})
}

// All nodes stop at once, so the first one starts without a quorum and registers late.
func TestFlagHoldsAFullRestart(t *testing.T) {
	for name, count := range map[string]int{"one node": 1, "three nodes": 3} {
		t.Run(name, func(t *testing.T) {
			runUpgrade(t, map[string]int{"eu": count}, func(d *upgradeRig) {
				nodes := d.NodesOf("eu")
				d.holdFlag = true
				d.Stop(nodes...)
				for _, name := range nodes {
					d.upgraded[name] = true
					d.Start(name)
				}
				time.Sleep(time.Minute)
				d.expect("eu", "GET /upgrade", before, true)
				d.expect("eu", "POST /upgrade/finalize", after, false)
				d.roll(true, nodes...)
				d.expect("eu", "GET /upgrade", after, false)
			})
		})
	}
}

func TestFlagDoesNotHoldANewRegion(t *testing.T) {
	o := processtest.Options{Regions: map[string]int{"eu": 3}, Configure: func(c *process.Config) { c.Node.HoldVersion = true }}
	processtest.Run(t, o, func(t *testing.T, started *processtest.Deployment) {
		time.Sleep(time.Minute)
		(&upgradeRig{Deployment: started, t: t}).expect("eu", "GET /upgrade", after, false)
	})
}

func TestStrongTablesWaitForEveryRegion(t *testing.T) {
	for _, created := range []string{"before the upgrade", "under the hold"} {
		t.Run(created, func(t *testing.T) {
			runUpgrade(t, map[string]int{"eu": 1, "us": 1, "ap": 1}, func(d *upgradeRig) {
				create := func(when string) {
					if when == created {
						d.At("eu").CreateTable("strong")
						d.At("eu").MakeStrong("strong", "us", "ap")
					}
				}
				strongAt := func(want command.ClusterVersion) {
					d.t.Helper()
					if got := d.expect("eu", "GET /upgrade", after, false).StrongClusters; len(got) != 1 || got[0].ClusterVersion != want {
						d.t.Fatalf("multi-region clusters: %+v, want version %d", got, want)
					}
				}
				create("before the upgrade")
				d.expect("us", "POST /upgrade/hold", before, true)
				d.roll(true, "eu-1", "us-1", "ap-1")
				create("under the hold")
				strongAt(before)

				d.roll(false, "us-1")
				d.At("us").Put("strong", processtest.Item{"pk": processtest.S("k")})
				d.roll(true, "us-1")
				strongAt(before)
				d.expect("us", "POST /upgrade/finalize", after, false)
				time.Sleep(3 * time.Second)
				strongAt(after)
			})
		})
	}
}
