package lost

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// slowRegion is a region that shares a table with "mid", and will be restored with a clock that is behind.
type slowRegion struct {
	*rivals
	name   string
	behind *atomic.Int64
	// want has the keys that must survive.
	want []string
}

func (s *slowRegion) isolate() {
	for _, node := range s.NodesOf(s.name) {
		s.Net.Cut(node, "mid-1")
	}
}

func (s *slowRegion) restart(nodes ...string) { s.Stop(nodes...); s.Start(nodes...) }

// write uses UpdateItem, which records attributes if the table merges them.
func (s *slowRegion) write(keys ...string) {
	for _, key := range keys {
		s.Await("the write of "+key, func() bool {
			_, err := s.At(s.name).Client.UpdateItem(s.t.Context(), &dynamodb.UpdateItemInput{
				TableName: new(table), Key: processtest.Item{"pk": processtest.S(key)},
				AttributeUpdates: map[string]types.AttributeValueUpdate{"note": {Value: processtest.S("yes")}},
			})
			return err == nil
		})
	}
}

// create writes items that must survive. There are enough for both halves of a split.
func (s *slowRegion) create(prefix string) {
	for _, suffix := range "abcdef" {
		s.want = append(s.want, prefix+string(suffix))
		s.write(prefix + string(suffix))
	}
	slices.Sort(s.want)
}

// copyAndDelete copies the disks, and deletes all their items for good. The region has written them after two mere
// restarts, of which the second is still unconfirmed in the copy.
func (s *slowRegion) copyAndDelete() (restore func(), copied time.Time) {
	keys := []string{"long ago", "last second"}
	for _, key := range keys {
		s.Net.HealAll()
		time.Sleep(10 * time.Second)
		s.isolate()
		s.restart(s.NodesOf(s.name)...)
		s.write(key)
	}
	copied, restore = time.Now(), s.Snapshot(s.name)
	s.Net.HealAll()
	s.awaitKeys("mid", "last second", "long ago")
	time.Sleep(30 * time.Second)
	for _, key := range keys {
		must.Get(s.At("mid").Client.DeleteItem(s.t.Context(), &dynamodb.DeleteItemInput{TableName: new(table), Key: processtest.Item{"pk": processtest.S(key)}}))
	}
	s.Await("tombstone GC", func() bool {
		all := s.At("mid").Replicator().Progress(s.At("mid").Record(table).Global.ID, s.name)
		return len(all) == 1 && all[0].Collected != 0 && all[0].Tombstones == 0
	})
	return restore, copied
}

// restartLeaders restarts each node in turn, and so changes the partition's leader.
func (s *slowRegion) restartLeaders() {
	for _, node := range s.NodesOf(s.name) {
		s.Stop(node)
		time.Sleep(5 * time.Second)
		s.Start(node)
		s.create(node)
	}
}

func (s *slowRegion) split() { s.At(s.name).Split(table) }

// correctClock waits until the region has accepted the jump.
func (s *slowRegion) correctClock() { s.behind.Store(0); time.Sleep(6 * time.Minute) }

// slowSearch delays the search for missed deletions until the rollback check has long passed.
type slowSearch struct{ replication.Cluster }

func (c slowSearch) Digest(ctx context.Context, p *catalog.Partition, q machine.DigestRequest) (machine.Digest, error) {
	loop.Sleep(ctx, 20*time.Second)
	return c.Cluster.Digest(ctx, p, q)
}

type slowRestore struct {
	region string
	nodes  int
	merge  bool
	// clock is the restored region's time, relative to that of the copy. staysWrong keeps it so after the isolation.
	clock      time.Duration
	staysWrong bool
	slowSearch bool
	midway     func(*slowRegion)
}

func TestRestoredRegionWithASlowClockKeepsItsNewWrites(t *testing.T) {
	for name, c := range map[string]slowRestore{
		"behind the present":  {region: "eu", nodes: 1, clock: time.Second, staysWrong: true},
		"behind the copy":     {region: "us", nodes: 1, clock: -time.Hour},
		"corrected midway":    {region: "eu", nodes: 1, clock: -time.Hour, midway: (*slowRegion).correctClock},
		"a slow search":       {region: "eu", nodes: 1, clock: time.Second, slowSearch: true},
		"merge":               {region: "us", nodes: 1, clock: time.Second, merge: true},
		"merge and a split":   {region: "eu", nodes: 1, clock: -time.Hour, merge: true, midway: (*slowRegion).split},
		"leaders and restart": {region: "us", nodes: 3, clock: -time.Hour, midway: (*slowRegion).restartLeaders},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			behind := new(atomic.Int64)
			processtest.Run(t, processtest.Options{
				Regions: map[string]int{c.region: c.nodes, "mid": 1}, Partitions: 1, Durable: true,
				Configure: func(config *process.Config) {
					config.ObjectStore = objstore.Config{}
					config.Tuning.Replication = func(r *replication.Config) {
						if r.TurnEvery = time.Second; c.slowSearch {
							r.Cluster = slowSearch{r.Cluster}
						}
					}
					if config.Node.Region == c.region {
						config.Node.Now = func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
					}
				},
			}, func(t *testing.T, d *processtest.Deployment) {
				c.run(&slowRegion{rivals: &rivals{world: &world{t: t, Deployment: d}}, name: c.region, behind: behind})
			})
		})
	}
}

func (c slowRestore) run(s *slowRegion) {
	s.At("mid").CreateTable(table, func(in *dynamodb.CreateTableInput) {
		if c.merge {
			in.Tags = []types.Tag{{Key: new(catalog.ConflictResolutionTag), Value: new(catalog.ResolveByAttribute)}}
		}
	})
	s.At("mid").AddReplicas(table, s.name)
	restore, copied := s.copyAndDelete()
	restore()
	s.isolate()
	s.behind.Store(int64(time.Since(copied) - c.clock))
	s.Start(s.NodesOf(s.name)...)
	s.create("first ")
	if c.midway != nil {
		c.midway(s)
		s.create("second ")
	}
	if !c.staysWrong {
		s.behind.Store(0)
	}
	s.Net.HealAll()
	s.Await("the backfill", func() bool {
		self := s.At(s.name).Record(table).Global.Members[s.name]
		return self.Again && self.Status == catalog.ReplicaActive
	})
	s.awaitKeys(s.name, s.want...)
	s.awaitKeys("mid", s.want...)
	if got := s.logged(s.name); !slices.Equal(got, []string{"last second", "long ago"}) {
		s.t.Errorf("the conflict log has %q, want the deleted items", got)
	}
}
