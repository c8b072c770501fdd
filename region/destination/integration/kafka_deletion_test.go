package integration

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/destinations/topic"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

const deletePath = "/kafka/events/delete"

func (r *kafkaRig) deleteTable() {
	must.Get(r.n.Client.DeleteTable(r.t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String(table)}))
	r.d.Await("the table's name to be free", func() bool { return r.n.Record(table) == nil })
}

// awaitReleased waits until no destination is listed, and no deleted table is kept.
func (r *kafkaRig) awaitReleased() {
	r.t.Helper()
	r.d.Await("the deleted table to be released", func() bool {
		_, body := r.requestAs("key", http.MethodGet, "/kafka")
		return body == "[]\n" && len(r.n.Node().Catalog().State().Past) == 0
	})
	r.awaitProblem("kafka_deletion_waiting", false)
}

func TestKafkaDeleteWaitsForTheBacklog(t *testing.T) {
	runKafka(t, processtest.Options{Partitions: 2}, func(r *kafkaRig) {
		r.write()
		r.create("&existing-items=true")
		r.net.cut()
		r.write()
		if status, body := r.requestAs("key", http.MethodPost, deletePath); status == http.StatusOK || !strings.Contains(body, "--discard-backlog") {
			r.t.Fatalf("%d %s", status, body)
		}
		r.awaitProblem("kafka_deletion_waiting", true)
		r.net.down.Store(false)
		if d := r.request(http.MethodPost, deletePath); d.Gap != "" || d.Loading {
			r.t.Errorf("the result is %+v", d)
		}
		must.Succeed(r.t, topic.CheckLast(r.records(), r.values()))
		r.awaitReleased()
		awaitNoConsumer(r.t, r.d, r.n)
	})
}

func TestKafkaDeletedTableSendsItsBacklog(t *testing.T) {
	runKafka(t, processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 1}, func(r *kafkaRig) {
		r.create("")
		r.net.cut()
		r.write()
		r.n.Split(table)
		r.write()
		values := r.values()
		r.deleteTable()
		r.awaitProblem("kafka_deletion_waiting", true)

		r.n.CreateTable(table)
		r.expectRefusal(createPath, "still sending the backlog")
		r.expectRefusal(strings.Replace(createPath, "events", "other", 1), "still sending the backlog")
		r.stopLeader()
		time.Sleep(70 * time.Second) // longer than an unwanted consumer is kept
		r.net.down.Store(false)
		r.awaitReleased()
		must.Succeed(r.t, topic.CheckLast(r.records(), values))

		r.create("")
		r.put("k1", 0)
		values["k1"] = fmt.Sprint(r.count)
		began := time.Now()
		if r.deleteTable(); time.Since(began) > 3*time.Second {
			r.t.Errorf("with a healthy broker, the deletion took %v", time.Since(began))
		}
		must.Succeed(r.t, topic.CheckLast(r.records(), values))
	})
}

func TestDeletedReplicaOfAStrongTableSendsItsBacklog(t *testing.T) {
	runKafka(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1}, func(r *kafkaRig) {
		r.n.MakeStrong(table, "us", "ap")
		r.create("")
		r.net.cut()
		r.write()
		values := r.values()
		r.d.Await("the hold", func() bool { return r.n.Stored(table).HeldBy("eu") })
		remove := func(region string) types.ReplicationGroupUpdate {
			return types.ReplicationGroupUpdate{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: &region}}
		}
		must.Get(r.d.At("us").Client.UpdateTable(r.t.Context(), &dynamodb.UpdateTableInput{
			TableName: aws.String(table), ReplicaUpdates: []types.ReplicationGroupUpdate{remove("eu"), remove("ap")},
		}))
		time.Sleep(70 * time.Second)
		r.awaitProblem("kafka_deletion_waiting", true)
		r.net.down.Store(false)
		r.awaitReleased()
		must.Succeed(r.t, topic.CheckLast(r.records(), values))
		r.d.Await("the table to be regional", func() bool { return r.d.At("us").Record(table).Strong == nil })
	})
}

// A strong table cannot be deleted before it has moved into its last region.
func TestKafkaMoveWaitsForTheBacklog(t *testing.T) {
	for name, c := range map[string]struct{ duringCopy, discard bool }{"sent": {duringCopy: true}, "discarded": {discard: true}} {
		t.Run(name, func(t *testing.T) {
			runKafka(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1}, func(r *kafkaRig) {
				r.n.MakeStrong(table, "us", "ap")
				r.create("")
				if c.duringCopy {
					for _, other := range []string{"us-1", "ap-1"} { // so that the copy takes longer than a write
						r.d.Net.SetDelay("eu-1", other, 10*time.Millisecond, 0)
					}
					r.deleteOtherReplicas()
					r.awaitRecord(func(t *catalog.Table) bool { return t.Moving() != nil && t.Moving().Attempt > 0 })
				}
				r.net.cut()
				if r.write(); !c.duringCopy {
					r.deleteOtherReplicas()
				}
				r.d.Await("the move to wait", func() bool {
					m := r.n.Record(table).Moving()
					return m != nil && strings.Contains(m.Stalled, "--discard-backlog")
				})
				if c.discard {
					r.request(http.MethodPost, deletePath+"?discard-backlog=true")
					r.awaitRegional()
					return
				}
				time.Sleep(11 * time.Minute) // longer than a move waits for backups
				r.net.down.Store(false)
				r.awaitRegional()
				r.expectDelivery()
			})
		})
	}
}

func TestKafkaOutageAtTheCutOverOfAMove(t *testing.T) {
	for name, discard := range map[string]bool{"sent": false, "discarded": true} {
		t.Run(name, func(t *testing.T) {
			runKafka(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1}, func(r *kafkaRig) {
				r.n.MakeStrong(table, "us", "ap")
				r.create("")
				r.write()
				for _, other := range []string{"us-1", "ap-1"} {
					r.d.Net.SetDelay("eu-1", other, 10*time.Millisecond, 0)
				}
				r.deleteOtherReplicas()
				var writer sync.WaitGroup
				writer.Go(func() {
					for !r.net.down.Load() { // so that some change is on its way at the cut-over
						r.put("k0", 0)
					}
				})
				r.awaitRecord((*catalog.Table).CuttingOver)
				r.net.cut()
				writer.Wait()
				r.write()
				time.Sleep(10 * time.Second)
				if m := r.n.Record(table).Moving(); m == nil || m.Attempt != 2 || !strings.Contains(m.Stalled, "--discard-backlog") {
					r.t.Fatalf("the move is %+v", m)
				}
				if discard {
					r.request(http.MethodPost, deletePath+"?discard-backlog=true")
					r.awaitRegional()
					return
				}
				r.net.down.Store(false)
				r.awaitRegional()
				r.expectDelivery()
			})
		})
	}
}

func TestBacklogOfADeletedReplicaOutlastsTheMove(t *testing.T) {
	runKafka(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1}, func(r *kafkaRig) {
		us := r.d.At("us")
		r.n.MakeStrong(table, "us", "ap")
		r.create("")
		r.net.cut()
		r.write()
		values := r.values()
		r.d.Await("the hold", func() bool { return r.n.Stored(table).HeldBy("eu") })
		must.Get(us.Client.UpdateTable(r.t.Context(), &dynamodb.UpdateTableInput{TableName: aws.String(table), ReplicaUpdates: []types.ReplicationGroupUpdate{
			{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("eu")}},
			{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("ap")}},
		}}))
		time.Sleep(10 * time.Minute) // as long as a move waits for other regions
		r.d.Await("the table to be regional", func() bool { return us.Record(table).Strong == nil })
		time.Sleep(70 * time.Second) // longer than an unwanted consumer is kept
		r.net.down.Store(false)
		r.awaitReleased()
		must.Succeed(r.t, topic.CheckLast(r.records(), values))
	})
}

func TestKafkaDiscardBacklog(t *testing.T) {
	for name, deleted := range map[string]bool{"table": false, "deleted table": true} {
		t.Run(name, func(t *testing.T) {
			runKafka(t, processtest.Options{Partitions: 1}, func(r *kafkaRig) {
				r.create("")
				r.net.cut()
				if r.write(); deleted {
					r.deleteTable()
				}
				r.expectRefusal(deletePath+"?discard-backlog=yes", "true or false")
				if d := r.request(http.MethodPost, deletePath+"?discard-backlog=true"); d.Backlog == nil || d.Backlog.Bytes == 0 {
					r.t.Errorf("the result is %+v", d)
				}
				r.awaitReleased()
				awaitNoConsumer(r.t, r.d, r.n)
			})
		})
	}
}
