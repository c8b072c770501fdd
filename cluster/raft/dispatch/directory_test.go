package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage"
)

// directory maps each group to the node of its only peer.
type directory map[cluster.GroupID]cluster.NodeID

func (d directory) Peers(id cluster.GroupID) ([]cluster.PeerID, bool) {
	node, ok := d[id]
	return []cluster.PeerID{{Node: node}}, ok
}

// run retries a call on a node without peers. respond returns the error of each attempt.
func run(t *testing.T, target Target, respond func(*call) error) *call {
	d := &Dispatcher{self: "self", host: new(host.Host)}
	c := &call{target: target}
	d.retry(t.Context(), []*call{c}, func(c *call, done chan<- answer) { done <- answer{call: c, err: respond(c)} })
	return c
}

var errDoesNotLead = storage.Errorf(storage.NotLeader, "not the leader")

func TestCallFollowsTheDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stale := Target{Group: 2, Peers: []cluster.PeerID{{Node: "old"}}, Directory: directory{2: "new"}}
		onlyNew := func(c *call) error {
			if c.node == "new" {
				return nil
			}
			return errDoesNotLead
		}
		if err := run(t, stale, onlyNew).failure(); err != nil {
			t.Errorf("a group that has moved: %v", err)
		}
		stale.Directory = directory{}
		if err := run(t, stale, onlyNew).failure(); storage.KindOf(err) != storage.WrongPartition {
			t.Errorf("a deleted group: %v", err)
		}
		// The command may have been applied, so it must not be sent to a child. A read may be.
		c := run(t, stale, func(*call) error { return storage.Errorf(storage.Ambiguous, "no reply") })
		if storage.KindOf(c.failure()) != storage.Ambiguous || !c.misrouted() {
			t.Errorf("a deleted group that did not reply: %v", c.failure())
		}
	})
}

func TestStartingGroupIsRetriedOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, attempts := time.Now(), 0
		run(t, Target{Group: 2, Starting: true}, func(*call) error {
			if time.Since(start) < startingFor {
				attempts++
			}
			return errDoesNotLead
		})
		if least := int(startingFor / (2 * startingBackoff)); attempts < least {
			t.Errorf("%d attempts, want at least %d", attempts, least)
		}
	})
}

func TestPruneDropsDeletedGroups(t *testing.T) {
	var d Dispatcher
	d.following.behind, d.outages.groups = map[cluster.GroupID]time.Time{}, map[cluster.GroupID]*outage{}
	for _, id := range []cluster.GroupID{2, 3} {
		d.leaders.Store(id, cluster.NodeID("a"))
		d.following.behind[id], d.outages.groups[id] = time.Now(), new(outage)
		d.outages.setAged(id, true)
	}
	kept, dropped := d.windows.window(2).begin(), d.windows.window(3).begin()
	d.prune(directory{2: "a"})
	if _, ok := d.leaders.Load(cluster.GroupID(3)); ok || len(d.following.behind) != 1 || len(d.outages.groups) != 1 || len(d.outages.aged) != 1 {
		t.Error("state of the deleted group remains")
	}
	if next := d.windows.window(2).begin(); next.Session != kept.Session || next.Seq != kept.Seq+1 {
		t.Errorf("request %+v follows %+v", next, kept)
	}
	if again := d.windows.window(3).begin(); again.Seq != 1 || again.Session == dropped.Session {
		t.Errorf("request %+v follows %+v of a pruned window", again, dropped)
	}
}
