package integration

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const triggerTable, keys = "Orders", "abcdefgh"

// refusesVersion keeps the shards with a version of the items from finishing, and lets their children through.
func refusesVersion(v string) handler {
	return func(_ context.Context, e event) (string, error) {
		if slices.ContainsFunc(e.labels(), func(label string) bool { return label[1:] == v }) {
			return "", errFunction
		}
		return "", nil
	}
}

func TestTriggerSplitsAndLeaderChanges(t *testing.T) {
	runTriggers(t, processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 1}, func(r *triggerRig) {
		r.node.CreateTable(triggerTable, withStream)
		r.handle("a", refusesVersion("2"))
		id := r.create(triggerTable, "a", trigger.Latest, trigger.Change{BatchSize: new(3), ParallelizationFactor: new(2)})
		r.write(triggerTable, keys+keys)
		r.node.Split(triggerTable)
		r.node.Split(triggerTable) // the middle generation has no records
		r.write(triggerTable, keys)
		late := r.create(triggerTable, "b", trigger.TrimHorizon, trigger.Change{})
		r.expectAllInOrder("b")
		r.awaitResult(id, "PROBLEM")

		root, nodes := r.node.Record(triggerTable).Retired[0].Group, r.d.NodesOf("eu")
		leader := -1
		r.d.Await("a leader", func() bool {
			leader = slices.IndexFunc(nodes, func(name string) bool {
				g, ok := r.d.At(name).Node().Host().Group(root)
				return ok && g.IsLeader()
			})
			return leader >= 0
		})
		r.d.Stop(nodes[leader])
		r.node = r.d.At(nodes[(leader+1)%3])
		r.write(triggerTable, keys)
		r.handle("a", nil)
		for name, id := range map[string]string{"a": id, "b": late} {
			r.expectAllInOrder(name)
			r.awaitStatus(id, "only the open shards", func(s trigger.Status) bool { return s.Shards == 4 && s.BacklogRecords == 0 && s.LostRecords == 0 })
		}
	})
}

func TestTriggersOnGlobalAndStrongTables(t *testing.T) {
	runTriggers(t, processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}, Partitions: 1}, func(r *triggerRig) {
		eu, us := r.d.At("eu"), r.d.At("us")
		eu.CreateTable("Global")
		eu.AddReplicas("Global", "us")
		global := r.create("Global", "g", trigger.Latest, trigger.Change{}) // starts the stream
		us.Put("Global", processtest.Item{"pk": processtest.S("remote")})
		r.d.Await("the replicated write", func() bool { return r.history("g") == "remote" })
		_, err := eu.Triggers().Delete(r.Context(), global)
		must.Succeed(r.T, err)

		// The conversion drops the old partitions, so it must not run while they have a backlog.
		eu.CreateTable(triggerTable, withStream)
		r.handle("c", unreachable)
		before := r.create(triggerTable, "c", trigger.Latest, trigger.Change{})
		gone := processtest.Item{"pk": processtest.S("gone")}
		eu.Put(triggerTable, gone)
		_, err = eu.Client.DeleteItem(r.Context(), &dynamodb.DeleteItemInput{TableName: new(triggerTable), Key: gone})
		must.Succeed(r.T, err)
		r.setStream(triggerTable, false)
		_, err = eu.Client.UpdateTable(r.Context(), &dynamodb.UpdateTableInput{
			TableName: new(triggerTable), MultiRegionConsistency: types.MultiRegionConsistencyStrong,
			ReplicaUpdates: []types.ReplicationGroupUpdate{
				{Create: &types.CreateReplicationGroupMemberAction{RegionName: new("ap")}}, {Create: &types.CreateReplicationGroupMemberAction{RegionName: new("us")}},
			},
		})
		if err == nil || !strings.Contains(err.Error(), "a trigger has not handled") {
			r.Fatalf("converting a table with a backlog: %v", err)
		}
		r.handle("c", nil)
		r.expect(before, "c", "gone,gone")
		eu.MakeStrong(triggerTable, "ap", "us")
		r.setStream(triggerTable, true)
		us.AwaitActive(triggerTable)
		r.handle("a", refusesVersion("3"))
		id := r.create(triggerTable, "a", trigger.Latest, trigger.Change{BatchSize: new(3)})

		r.node = us
		r.write(triggerTable, keys)
		r.expectAllInOrder("a")
		r.create(triggerTable, "b", trigger.TrimHorizon, trigger.Change{})
		for range 2 {
			r.write(triggerTable, keys+keys)
			eu.Split(triggerTable)
		}
		r.write(triggerTable, keys)
		r.expectAllInOrder("b")

		r.node = eu
		_, err = eu.Client.UpdateTable(r.Context(), &dynamodb.UpdateTableInput{TableName: new(triggerTable), ReplicaUpdates: []types.ReplicationGroupUpdate{
			{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: new("ap")}}, {Delete: &types.DeleteReplicationGroupMemberAction{RegionName: new("us")}},
		}})
		must.Succeed(r.T, err)
		r.d.Await("the move", func() bool { return eu.Record(triggerTable).Strong == nil })
		r.write(triggerTable, keys)
		failures := r.stats(id).Failures
		r.d.Await("retries after the move", func() bool { return r.stats(id).Failures > failures+3 })
		r.handle("a", nil)
		r.expectAllInOrder("a")
		r.awaitStatus(id, "the checkpoint", func(s trigger.Status) bool { return s.BacklogRecords == 0 && s.LostRecords == 0 })
		r.create(triggerTable, "d", trigger.TrimHorizon, trigger.Change{})
		r.expectAllInOrder("d")
		var numbers []string
		for _, record := range r.getRecords(r.streamARN(triggerTable)) {
			numbers = append(numbers, *record.EventID)
		}
		for _, call := range r.invocations("a") {
			for _, record := range call.Records {
				if !slices.Contains(numbers, record.EventID) {
					r.Fatalf("GetRecords has no record %s", record.EventID)
				}
			}
		}
		r.d.Await("the old cursors to be removed", func() bool { return cursors(us) == 0 && cursors(eu) == 2*len(eu.Record(triggerTable).Partitions) })
	})
}

func TestRecordsOutliveTheRetention(t *testing.T) {
	var skipped atomic.Int64
	o := processtest.Options{Partitions: 1, Durable: true, Configure: func(c *process.Config) {
		c.Node.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
	}}
	runTriggers(t, o, func(r *triggerRig) {
		r.node.CreateTable(triggerTable, withStream)
		r.node.CreateTable("Large", withStream)
		r.handle("a", unreachable)
		id := r.create(triggerTable, "a", trigger.Latest, trigger.Change{})
		large := r.create("Large", "c", trigger.Latest, trigger.Change{Enabled: new(false)})
		r.node.CreateTable("Deleted", withStream)
		deleted := r.create("Deleted", "d", trigger.Latest, trigger.Change{Enabled: new(false)})
		r.node.Put("Deleted", processtest.Item{"pk": processtest.S("x")}, processtest.Item{"pk": processtest.S("y")})
		r.setStream("Deleted", false)
		r.write(triggerTable, keys)
		r.node.Split(triggerTable)
		r.write(triggerTable, keys)
		for _, key := range strings.Split("abcdefghijkl", "") {
			r.node.Put("Large", processtest.Item{"pk": processtest.S(key), "text": processtest.S(strings.Repeat(key, 400_000))})
		}
		time.Sleep(2 * time.Minute)
		r.node.Put("Large", processtest.Item{"pk": processtest.S("newest")})
		r.d.Stop("eu") // a running node does not follow a jump of its clock
		skipped.Add(int64(25 * time.Hour))
		r.d.Start("eu")

		arn := r.streamARN(triggerTable)
		r.d.Await("the records to expire", func() bool {
			return len(r.getRecords(arn)) == 0 && r.stats(id).HeldBytes > 0 && r.stats(large).HeldBytes > 0 && r.stats(deleted).HeldBytes > 0
		})
		_, err := r.node.Client.DeleteTable(r.Context(), &dynamodb.DeleteTableInput{TableName: new("Deleted")})
		must.Succeed(r.T, err)
		past := func() int { return len(r.node.Node().Catalog().State().Past) }
		r.d.Await("the deletion", func() bool { return r.node.Record("Deleted") == nil })
		time.Sleep(5 * time.Second)
		r.awaitStatus(deleted, "a deleted table's backlog", func(s trigger.Status) bool { return s.BacklogRecords == 2 && s.LostRecords == 0 })
		r.update(deleted, trigger.Change{Enabled: new(true)})
		r.d.Await("the deleted table to go after its delivery", func() bool { return past() == 0 })
		if got := r.history("d"); !strings.Contains(got, "x") || !strings.Contains(got, "y") {
			r.Errorf("the trigger of the deleted table has delivered %q, want x and y", got)
		}
		late := r.create(triggerTable, "b", trigger.TrimHorizon, trigger.Change{})
		r.expect(late, "b", "")
		r.awaitStatus(id, "the backlog", func(s trigger.Status) bool { return s.BacklogRecords == 16 && s.Lag > 24*time.Hour })
		r.handle("a", nil)
		r.expectAllInOrder("a")
		r.d.Await("the parent to be deleted", func() bool { return len(r.node.Record(triggerTable).Retired) == 0 })

		for _, id := range []string{id, late, deleted} {
			_, err := r.node.Triggers().Delete(r.Context(), id)
			must.Succeed(r.T, err)
		}
		// A longer retention does not protect what has already expired. Records within a minute of the
		// newest held one are spared.
		r.node.Put("Large", processtest.Item{"pk": processtest.S("unexpired")})
		table, _, _ := strings.Cut(r.streamARN("Large"), "/stream/")
		_, err = r.node.Client.TagResource(r.Context(), &dynamodb.TagResourceInput{
			ResourceArn: &table, Tags: []types.Tag{{Key: new(schema.StreamRetentionTag), Value: new("7d")}},
		})
		must.Succeed(r.T, err)
		must.Succeed(r.T, r.node.Node().Maintenance.ApplySettings(r.Context(), r.node.Record("Large")))
		// A second service on this node finds the disk low. Only its disk guard has work.
		ctx, cancel := context.WithCancel(r.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		low := func() (engine.Space, engine.SpaceState) {
			return engine.Space{Total: 1 << 30, Free: 1 << 20}, engine.Low
		}
		running.Go(func() { trigger.New(trigger.Options{Env: *r.node.Env(), Space: low}).Run(ctx) })
		r.awaitStatus(large, "the loss", func(s trigger.Status) bool { return s.LostRecords >= 12 && s.BacklogRecords == 2 })
	})
}
