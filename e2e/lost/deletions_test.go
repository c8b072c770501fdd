package lost

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/replication"
)

// withFastGC runs a global table in two regions of one node. Region us has written the items "deleted" and "kept".
func withFastGC(t *testing.T, test func(*rivals)) {
	t.Parallel()
	processtest.Run(t, processtest.Options{
		Names: map[string][]string{"eu": {"eu"}, "us": {"us"}}, Partitions: 1, Durable: true,
		Configure: func(c *process.Config) {
			c.ObjectStore = objstore.Config{}
			c.Tuning.Replication = func(c *replication.Config) { c.TurnEvery = time.Second }
		},
	}, func(t *testing.T, d *processtest.Deployment) {
		r := &rivals{world: &world{t: t, Deployment: d}}
		r.At("us").CreateTable(table)
		r.At("us").AddReplicas(table, "eu")
		must.Succeed(t, r.put("us", "deleted"))
		must.Succeed(t, r.put("us", "kept"))
		r.awaitKeys("eu", "deleted", "kept")
		test(r)
	})
}

// awaitKeys waits until a host's table has exactly these keys, which must be sorted.
func (r *rivals) awaitKeys(host string, want ...string) {
	r.t.Helper()
	var got []string
	for range 120 {
		if out, err := r.At(host).Client.Scan(r.t.Context(), &dynamodb.ScanInput{TableName: aws.String(table)}); err == nil {
			got = nil
			for _, item := range out.Items {
				got = append(got, item["pk"].(*types.AttributeValueMemberS).Value)
			}
			if slices.Sort(got); slices.Equal(got, want) {
				return
			}
		}
		time.Sleep(250 * time.Millisecond)
	}
	r.t.Fatalf("%s has %q, want %q", host, got, want)
}

// logged returns the sorted keys in a region's conflict log.
func (r *rivals) logged(region string) (keys []string) {
	for n, from, more := r.At(region), "", true; more; {
		page := must.Get(n.Replicator().Conflicts(r.t.Context(), n.Record(table), region, from))
		for _, c := range page.Conflicts {
			key, _, err := c.Item.Attribute("pk")
			must.Succeed(r.t, err)
			keys = append(keys, key.Str())
		}
		from, more = page.Next, page.More
	}
	slices.Sort(keys)
	return keys
}

// deleteAndCollect deletes the item "deleted", and waits until us has collected its tombstone.
func (r *rivals) deleteAndCollect() {
	r.t.Helper()
	r.await("the deletion", func() bool {
		_, err := r.At("us").Client.DeleteItem(r.t.Context(), &dynamodb.DeleteItemInput{TableName: aws.String(table), Key: processtest.Item{"pk": processtest.S("deleted")}})
		return err == nil
	})
	r.await("tombstone GC", func() bool {
		all := r.At("us").Replicator().Progress(r.At("us").Record(table).Global.ID, "eu")
		return len(all) == 1 && all[0].Collected != 0 && all[0].Tombstones == 0
	})
}

func TestRecoveryFromAnOldDiskRevivesNothing(t *testing.T) {
	withFastGC(t, func(r *rivals) {
		restore := r.Snapshot("eu")
		r.deleteAndCollect()
		restore()
		c := node.Config{Dir: r.At("eu").Dir(), Region: "eu", Dial: r.Net.Dialer("eu"), MemoryBudget: 32 << 20}
		_, err := node.Recover(r.t.Context(), c, func(*recovery.Assessment) error { return nil })
		must.Succeed(r.t, err)
		r.Start("eu")
		r.await("a write", func() bool { return r.put("eu", "later") == nil })
		r.awaitKeys("eu", "kept", "later")
		r.awaitKeys("us", "kept", "later")
	})
}

// GC rounds with the mistaken replacement do not prove that the original's writes have arrived.
func TestAcceptedClusterKeepsItsUnsentWritesAfterTombstoneGC(t *testing.T) {
	withFastGC(t, func(r *rivals) {
		r.Net.Cut("eu", "us")
		time.Sleep(20 * time.Second)
		must.Succeed(r.t, r.put("eu", "unsent"))
		r.Stop("eu")
		r.Net.HealAll()
		dir := r.At("eu").Dir()
		must.Succeed(r.t, os.Rename(dir, dir+".original"))
		r.Start("eu")
		r.awaitKeys("eu", "deleted", "kept")
		r.deleteAndCollect()
		r.Wipe("eu")
		must.Succeed(r.t, os.Rename(dir+".original", dir))
		r.Start("eu")
		r.awaitRefusal("eu", "former cluster")

		must.Succeed(r.t, r.link(replication.LinkChange{Accept: r.idOf("eu")}))
		r.await("the backfill", func() bool { return r.membership().Status == catalog.ReplicaActive })
		r.awaitKeys("eu", "kept", "unsent")
		r.awaitKeys("us", "kept", "unsent")
	})
}

// Region us cannot tell the unsent write from one that it has received, deleted and collected.
func TestUnsentWriteOfNewerDisksIsLoggedIfOlderDisksHaveRun(t *testing.T) {
	withFastGC(t, func(r *rivals) {
		older := r.Snapshot("eu")
		r.Net.Cut("eu", "us")
		r.await("a write", func() bool { return r.put("eu", "unsent") == nil })
		newer := r.Snapshot("eu")
		older()
		r.Net.HealAll()
		r.Start("eu")
		r.deleteAndCollect()
		newer()
		r.Start("eu")
		r.awaitKeys("eu", "kept")
		r.awaitKeys("us", "kept")
		if logged := r.logged("eu"); !slices.Equal(logged, []string{"deleted", "unsent"}) {
			r.t.Errorf("eu has logged %q, want the deleted item and the unsent one", logged)
		}
	})
}
