package lost

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// rivals is region eu, some others, and the host "rival", which runs with the configuration of eu.
type rivals struct {
	*world
	// unreachable makes connections to eu fail. Those that it opens itself still work.
	unreachable atomic.Bool
	// redirected makes new connections to eu reach the rival, as a load balancer might.
	redirected atomic.Bool
	// inbound is the InboundRemotes of the nodes that start from now on.
	inbound []string
}

func withRival(t *testing.T, others map[string][]string, test func(*rivals)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, hosts := &rivals{world: &world{t: t}}, []string{"eu"}
		names := map[string][]string{"eu": {"eu"}, "rival": {"rival"}}
		for region, nodes := range others {
			names[region], hosts = nodes, append(hosts, nodes...)
		}
		r.Deployment = processtest.New(t, processtest.Options{Names: names, Partitions: 1, Durable: true, Configure: r.configure})
		r.Start(hosts...)
		time.Sleep(5 * time.Second)
		r.At("eu").CreateTable(table)
		test(r)
	})
}

func (r *rivals) configure(c *process.Config) {
	if c.Node.ID == "rival" {
		c.Node.ID, c.Node.Region = "eu", "eu"
	}
	delete(c.Remotes, "rival")
	delete(c.Remotes, c.Node.Region)
	c.InboundRemotes = r.inbound
	dial := c.DialRemote
	c.ObjectStore, c.CompareEvery = objstore.Config{}, -1
	c.DialRemote = func(ctx context.Context, region, address string) (net.Conn, error) {
		if region == "eu" && r.unreachable.Load() {
			return nil, net.ErrClosed
		}
		if region == "eu" && r.redirected.Load() {
			address = "rival:1"
		}
		return dial(ctx, region, address)
	}
}

func withGlobalRival(t *testing.T, test func(*rivals)) {
	withRival(t, map[string][]string{"us": {"us"}}, func(r *rivals) {
		r.At("eu").AddReplicas(table, "us")
		r.replicates("eu", "us", 1)
		test(r)
	})
}

// replicates writes the table's nth item, and waits until another host has them all.
func (r *rivals) replicates(from, to string, n int) {
	r.t.Helper()
	r.await("a write at "+from, func() bool { return r.put(from, fmt.Sprint(from, n)) == nil })
	r.await(fmt.Sprint(n, " items at ", to), func() bool {
		out, err := r.At(to).Client.Scan(r.t.Context(), &dynamodb.ScanInput{TableName: aws.String(table)})
		return err == nil && int(out.Count) == n
	})
}

// copyDisk leaves eu stopped.
func (r *rivals) copyDisk() {
	r.Stop("eu")
	must.Succeed(r.t, exec.Command("cp", "-R", r.At("eu").Dir(), r.At("rival").Dir()).Run())
}

func (r *rivals) remote(host, region string) status.RemoteStatus {
	all := r.At(host).Status(r.t.Context()).Replication
	return all[slices.IndexFunc(all, func(s status.RemoteStatus) bool { return s.Region == region })]
}

// awaitRefusal waits until both sides report it.
func (r *rivals) awaitRefusal(host, reason string) {
	r.t.Helper()
	r.await("the refusal: "+reason, func() bool {
		for _, c := range r.remote("us", "eu").Claimants {
			if c.Address == host && strings.Contains(c.Reason, reason) {
				return strings.Contains(r.remote(host, "us").LinkProblem, reason)
			}
		}
		return false
	})
}

func (r *rivals) link(change replication.LinkChange) error {
	return r.At("us").Replicator().LinkRegion(r.t.Context(), "eu", change)
}

func (r *rivals) idOf(host string) string { return r.At(host).Node().Catalog().State().Region.ID }

func (r *rivals) membership() catalog.Member { return r.At("us").Record(table).Global.Members["eu"] }

func TestCopyOfARegionIsRefused(t *testing.T) {
	withGlobalRival(t, func(r *rivals) {
		before := r.membership()
		r.copyDisk()
		r.Start("rival")
		must.Succeed(r.t, r.put("rival", "staged"))
		r.awaitRefusal("rival", "cannot confirm node eu")
		r.Start("eu")
		r.awaitRefusal("rival", "another cluster answers")
		r.Stop("us")
		r.Start("us")
		r.replicates("eu", "us", 2)
		r.awaitRefusal("rival", "another cluster answers")
		r.holds("us", 2)
		r.Stop("rival")
		r.await("the claimant to be forgotten", func() bool { return len(r.remote("us", "eu").Claimants) == 0 })
		if r.membership().Version != before.Version {
			r.t.Error("the original was backfilled")
		}
	})
}

func TestRelinkingChoosesTheCopy(t *testing.T) {
	withGlobalRival(t, func(r *rivals) {
		r.copyDisk()
		r.Start("eu", "rival")
		r.replicates("eu", "us", 2)
		must.Succeed(r.t, r.link(replication.LinkChange{Addresses: []string{"rival:1"}}))
		r.awaitRefusal("eu", "another cluster answers")
		must.Succeed(r.t, r.put("eu", "refused"))
		r.replicates("us", "rival", 3)
		r.replicates("rival", "us", 4)
	})
}

func TestNewcomerDoesNotDisplaceALiveRegion(t *testing.T) {
	withGlobalRival(t, func(r *rivals) {
		r.Start("rival")
		r.awaitRefusal("rival", "another cluster answers")
		r.Stop("eu")
		r.awaitRefusal("rival", "cannot confirm node eu")
		r.Start("eu")
		r.replicates("eu", "us", 2)
		if err := r.link(replication.LinkChange{Accept: r.idOf("rival")}); storage.KindOf(err) != storage.Validation {
			r.t.Errorf("accepting a cluster that is not at the addresses: %v", err)
		}

		must.Succeed(r.t, r.link(replication.LinkChange{Addresses: []string{"rival:1", "eu:1"}}))
		r.awaitRefusal("rival", "is still running")
		r.replicates("us", "eu", 3)
		if r.At("rival").Record(table) != nil {
			r.t.Error("the newcomer has a replica")
		}

		must.Succeed(r.t, r.link(replication.LinkChange{Accept: r.idOf("rival")}))
		r.replicates("us", "rival", 4)
		r.awaitRefusal("eu", "--accept "+r.idOf("eu"))
	})
}

func TestNewcomerBehindALoadBalancerIsRefused(t *testing.T) {
	withGlobalRival(t, func(r *rivals) {
		r.redirected.Store(true)
		r.Start("rival")
		time.Sleep(30 * time.Second)
		r.awaitRefusal("rival", "is still running")
		r.replicates("eu", "us", 2)
	})
}

// Until ap follows, it sends its part of the backfill to the old cluster.
func TestReplacementIsIncompleteUntilAllRegionsAcceptIt(t *testing.T) {
	withRival(t, map[string][]string{"us": {"us"}, "ap": {"ap"}}, func(r *rivals) {
		r.At("eu").AddReplicas(table, "us", "ap")
		r.replicates("ap", "eu", 1)
		r.Start("rival")
		operate(r.t, r.Deployment, "us", "/regions/eu/link?addresses=rival:1")
		active := func() bool { t := r.At("rival").Record(table); return t != nil && t.Status == catalog.Active }
		if time.Sleep(30 * time.Second); active() {
			r.t.Fatal("the replica is ACTIVE without the items of ap")
		}
		operate(r.t, r.Deployment, "ap", "/regions/eu/link?addresses=rival:1")
		r.Await("the backfill", active)
		r.holds("rival", 1)
	})
}

// An empty node at the address of a stopped region cannot be told from its replacement.
func TestReplacedRegionIsAcceptedAgain(t *testing.T) {
	withGlobalRival(t, func(r *rivals) {
		r.Net.Cut("eu", "us")
		time.Sleep(20 * time.Second)
		must.Succeed(r.t, r.put("eu", "unsent"))
		r.Stop("eu")
		r.Net.HealAll()
		dir := r.At("eu").Dir()
		must.Succeed(r.t, os.Rename(dir, dir+".original"))
		r.Start("eu")
		r.replicates("us", "eu", 2)
		r.replicates("eu", "us", 3)
		r.Wipe("eu")
		must.Succeed(r.t, os.Rename(dir+".original", dir))
		r.Start("eu")
		r.awaitRefusal("eu", "former cluster")

		operate(r.t, r.Deployment, "us", "/regions/eu/link?accept="+r.idOf("eu"))
		r.replicates("us", "eu", 5)
		r.replicates("eu", "us", 6)
		before := r.membership()
		must.Succeed(r.t, r.link(replication.LinkChange{Accept: r.idOf("eu")}))
		if r.membership().Version != before.Version {
			r.t.Error("repeating the command starts another backfill")
		}
	})
}

func TestAcceptedClusterIsFilledWhileTheOldOneRuns(t *testing.T) {
	withRival(t, map[string][]string{"us": {"us"}, "ap": {"ap"}}, func(r *rivals) {
		r.At("eu").AddReplicas(table, "us", "ap")
		r.replicates("ap", "us", 1)
		r.Start("rival")
		operate(r.t, r.Deployment, "us", "/regions/eu/link?addresses=eu:1,rival:1")
		r.awaitRefusal("rival", "is still running")
		r.Net.SetDelay("us", "rival", 200*time.Millisecond, 0)
		operate(r.t, r.Deployment, "us", "/regions/eu/link?accept="+r.idOf("rival"))
		time.Sleep(20 * time.Second)
		r.replicates("ap", "us", 2)
		_, err := r.At("ap").Client.DeleteTable(r.t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String(table)})
		must.Succeed(r.t, err)
		r.Await("the backfill", func() bool { t := r.At("rival").Record(table); return t != nil && t.Status == catalog.Active })
		r.holds("rival", 2)
	})
}

// An application creates its table on the empty node, which therefore declines the replica.
func TestAcceptedRegionKeepsAReplicaThatAnotherGaveUp(t *testing.T) {
	withGlobalRival(t, func(r *rivals) {
		r.Start("rival")
		r.At("rival").CreateTable(table)
		operate(r.t, r.Deployment, "us", "/regions/eu/link?addresses=rival:1")
		r.await("the removal", func() bool { return !r.membership().Present })
		must.Succeed(r.t, r.put("eu", "unsent"))
		operate(r.t, r.Deployment, "us", "/regions/eu/link?use-remotes")
		operate(r.t, r.Deployment, "us", "/regions/eu/link?accept="+r.idOf("eu"))
		time.Sleep(90 * time.Second)
		if r.holds("eu", 2); r.At("eu").Record(table).Global.Shared("eu") {
			r.t.Error("the table is still global")
		}
	})
}

func TestRemovalByAnotherClusterArrivesThroughAThirdRegion(t *testing.T) {
	withRival(t, map[string][]string{"us": {"us"}, "ap": {"ap"}}, func(r *rivals) {
		r.At("eu").AddReplicas(table, "us", "ap")
		r.replicates("eu", "us", 1)
		r.Start("rival")
		r.At("rival").CreateTable(table)
		operate(r.t, r.Deployment, "us", "/regions/eu/link?addresses=rival:1")
		r.await("the removal", func() bool { t := r.At("eu").Record(table); return t == nil || !t.Global.Shared("eu") })
		r.holds("eu", 1)
	})
}

func TestConfirmedRegionOutlastsAOneWayOutage(t *testing.T) {
	withGlobalRival(t, func(r *rivals) {
		r.unreachable.Store(true)
		time.Sleep(15 * time.Second)
		r.Net.Reset("eu", "us")
		r.replicates("eu", "us", 2)
	})
}

func TestOneAddressConfirmsAllNodes(t *testing.T) {
	withRival(t, map[string][]string{"us": abc}, func(r *rivals) {
		must.Succeed(r.t, r.At("eu").Replicator().LinkRegion(r.t.Context(), "us", replication.LinkChange{Addresses: []string{"a:1"}}))
		r.Stop("c")
		r.Start("c")
		r.await("all links", func() bool { return r.remote("a", "eu").Linked == len(abc) })
	})
}

func TestCopyTakesNoPartInStrongTables(t *testing.T) {
	withRival(t, map[string][]string{"us": {"us"}, "ap": {"ap"}}, func(r *rivals) {
		r.At("eu").MakeStrong(table, "us", "ap")
		r.replicates("eu", "us", 1)
		r.copyDisk()
		r.Start("rival")
		r.awaitRefusal("rival", "cannot confirm node eu")
		if r.put("rival", "staged") == nil {
			r.t.Error("the copy writes to the strong table")
		}
		r.Start("eu")
		r.replicates("eu", "us", 2)
	})
}

func TestAcceptedRegionRejoinsStrongTables(t *testing.T) {
	withRival(t, map[string][]string{"us": {"us"}, "ap": {"ap"}}, func(r *rivals) {
		r.At("eu").MakeStrong(table, "us", "ap")
		r.replicates("eu", "us", 1)
		r.Stop("eu")
		dir := r.At("eu").Dir()
		must.Succeed(r.t, os.Rename(dir, dir+".original"))
		r.Start("eu")
		r.replicates("eu", "us", 2)
		r.Wipe("eu")
		must.Succeed(r.t, os.Rename(dir+".original", dir))
		r.Start("eu")
		for _, region := range []string{"us", "ap"} {
			operate(r.t, r.Deployment, region, "/regions/eu/link?accept="+r.idOf("eu"))
		}
		r.replicates("eu", "us", 3)
		r.replicates("us", "eu", 4)
	})
}
