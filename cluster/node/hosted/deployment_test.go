package hosted_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/e2e/sim/simregion"
)

const replaceAfter = 20 * time.Second

// deployment runs on virtual time. Nodes with an @ in their name form a multi-region cluster, and
// the others form region eu.
type deployment struct {
	*simregion.Region
	t      *testing.T
	faults node.Faults
}

func run(t *testing.T, test func(*deployment)) {
	synctest.Test(t, func(t *testing.T) {
		d := &deployment{Region: simregion.New(t), t: t}
		d.Configure = func(c *node.Config) {
			c.Expect, c.ReplaceAfter, c.Faults = 2, replaceAfter, d.faults
			if _, c.Zone, c.Lent = strings.Cut(string(c.ID), "@"); c.Lent {
				c.Region, c.Expect, c.Gossip.Seeds = "strong", 3, []string{d.GossipAddress("a@us")}
			}
		}
		test(d)
	})
}

func (d *deployment) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *deployment) stop(ids ...cluster.NodeID) {
	for _, id := range ids {
		d.Stop(id)
	}
}

func (d *deployment) await(what string, done func() bool) {
	d.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(end) {
			d.t.Fatalf("timed out waiting for %s; members: %s", what, d.members())
		}
	}
}

// members is the configuration of the multi-region catalog at its leader. A ? marks a nonvoter.
func (d *deployment) members() string {
	var c group.Configuration
	for _, n := range d.Nodes {
		if g, ok := n.Host().Group(cluster.CatalogGroup); ok && n.Region() == "strong" && g.IsLeader() {
			c, _ = g.Configuration()
		}
	}
	var names []string
	for _, m := range c.Members {
		names = append(names, string(m.Peer.Node)+map[bool]string{false: "?"}[m.Voter])
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func (d *deployment) awaitMembers(want string) {
	d.t.Helper()
	d.await("members "+want, func() bool { return d.members() == want })
}

// clusters is the list of a process in region eu.
func (d *deployment) clusters(host cluster.NodeID) hosted.List {
	return hosted.List{hosted.Regional(d.Nodes[host]), embedded{hosted.Regional(d.Nodes[host+"@eu"])}}
}

type embedded struct{ hosted.Cluster }

func (embedded) MemberID(host cluster.NodeID) cluster.NodeID { return host + "@eu" }
func (embedded) Table(*catalog.Table) *catalog.Table         { return nil }
