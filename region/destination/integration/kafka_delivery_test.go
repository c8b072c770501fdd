package integration

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/e2e/destinations/topic"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// stopLeader stops the node that leads the table's first partition.
func (r *kafkaRig) stopLeader() {
	r.d.Await("a leader", func() bool {
		nodes := r.d.NodesOf("eu")
		for i, name := range nodes {
			if g, ok := r.d.At(name).Node().Host().Group(r.n.Stored(table).Partitions[0].Group); ok && g.IsLeader() {
				r.n = r.d.At(nodes[(i+1)%len(nodes)])
				r.d.Stop(name)
				return true
			}
		}
		return false
	})
}

func TestKafkaDeliveryAcrossOutageSplitAndFailover(t *testing.T) {
	runKafka(t, processtest.Options{Regions: map[string]int{"eu": 3}}, func(r *kafkaRig) {
		r.create("")
		r.write()
		r.expectDelivery()

		r.net.cut()
		r.write()
		r.n.Split(table)
		r.write()
		r.awaitProblem("destination_failing", true)
		r.stopLeader()
		r.write()
		r.net.down.Store(false)
		r.write()
		r.expectDelivery()
		r.awaitProblem("destination_failing", false)

		r.write()
		if d := r.request(http.MethodPost, "/kafka/events/delete"); d.Gap != "" {
			r.t.Error(d.Gap)
		}
		must.Succeed(r.t, topic.CheckLast(r.records(), r.values()))
		awaitNoConsumer(r.t, r.d, r.n)
		if all := r.n.Record(table).Kafka; len(all) != 0 {
			r.t.Errorf("the table still has %+v", all)
		}
	})
}

// onProduce calls f with each produce request that reaches the broker.
func (r *kafkaRig) onProduce(f func(*kmsg.ProduceRequest)) {
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		f(req.(*kmsg.ProduceRequest))
		return nil, nil, false
	})
}

func TestRequestThatLandsLate(t *testing.T) {
	for name, meanwhile := range map[string]func(*kafkaRig){
		"after a timeout": func(*kafkaRig) {}, "after a split": func(r *kafkaRig) { r.n.Split(table) }, "after a failover": (*kafkaRig).stopLeader,
	} {
		t.Run(name, func(t *testing.T) {
			runKafka(t, processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 1}, func(r *kafkaRig) {
				r.create("")
				r.write()
				r.awaitIdle()
				held := r.net.take()
				for _, c := range held {
					c.held.Store(true)
				}
				r.put("k1", 0)
				time.Sleep(time.Second)
				meanwhile(r)
				r.write()
				r.awaitIdle()

				var landed atomic.Int32
				r.onProduce(func(*kmsg.ProduceRequest) { landed.Add(1) })
				for _, c := range held {
					c.release()
				}
				if landed.Load() == 0 {
					r.t.Error("no request landed late")
				}
				r.expectDelivery()
			})
		})
	}
}

// A deposed leader can open a session at any time. The leader must then open another, and claim the
// partition before it sends.
func TestLeaderThatIsFenced(t *testing.T) {
	runKafka(t, processtest.Options{Partitions: 1}, func(r *kafkaRig) {
		var id atomic.Pointer[string]
		var lastState atomic.Pointer[[]byte]
		g, _ := r.n.Node().Host().Group(r.n.Stored(table).Partitions[0].Group)
		r.onProduce(func(req *kmsg.ProduceRequest) {
			id.Store(req.TransactionID)
			lastState.Store(&g.Machine().Journal().Consumers[0].State)
		})
		r.create("")
		r.put("k1", 0)
		r.awaitIdle()
		first := *lastState.Load()

		deposed := must.Get(kgo.NewClient(r.direct(kgo.TransactionalID(*id.Load()))...))
		defer deposed.Close()
		must.Succeed(r.t, deposed.BeginTransaction())
		r.put("k1", 0)
		r.awaitIdle()
		if state := *lastState.Load(); bytes.Equal(state, first) || !bytes.Equal(state, g.Machine().Journal().Consumers[0].State) {
			r.t.Errorf("the new session sent with the state %x, and the old one with %x", state, first)
		}
		if deposed.ProduceSync(r.t.Context(), &kgo.Record{Topic: topicName}).FirstErr() == nil {
			r.t.Error("the deposed leader can still produce")
		}
		r.expectDelivery()
	})
}

func TestExistingItemsUnderWrites(t *testing.T) {
	const items = 160 // of 50 KB, in eight pages
	runKafka(t, processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 1}, func(r *kafkaRig) {
		for i := range items {
			r.put(fmt.Sprint("k", i), 50_000)
		}
		r.delete("k9")
		r.onProduce(func(*kmsg.ProduceRequest) {
			r.broker.SleepControl(func() { time.Sleep(300 * time.Millisecond) })
		})
		r.create("&existing-items=true")
		r.d.Await("a part of the items", func() bool {
			r.put(fmt.Sprint("k", r.count*7%(items/4)), 50_000)
			return r.describe().Backlog.Progress > 0.2
		})
		r.net.cut()
		r.n.Split(table)
		// This backlog needs several batches, so the next page is newer than the first of them.
		for i := range items / 2 {
			r.put(fmt.Sprint("k", i), 50_000)
		}
		r.delete("k100")
		r.d.Await("the status to show the progress", func() bool {
			d := r.n.Status(r.t.Context()).Destinations[0]
			return d.Loading && d.Progress > 0.2 && d.Progress < 1
		})
		r.net.down.Store(false)
		r.awaitBacklog()
		r.net.cut()
		if !r.describe().Loading {
			r.t.Error("the failover does not interrupt the existing items")
		}
		r.stopLeader()
		r.write()
		r.net.down.Store(false)

		existing := slices.DeleteFunc(r.expectDelivery(), func(r topic.Record) bool { return !r.Existing })
		if len(existing) > items*5/4 {
			r.t.Errorf("%d records of %d items: the sinks started over", len(existing), items)
		}
	})
}

func (r *kafkaRig) awaitBacklog() {
	r.d.Await("the changes to be sent", func() bool {
		d := r.describe()
		return d.Backlog != nil && d.Backlog.Bytes == 0
	})
}

func TestKafkaGlobalAndStrongTables(t *testing.T) {
	runKafka(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1}, func(r *kafkaRig) {
		eu, us := r.n, r.d.At("us")
		writeInUS := func() {
			r.n = us
			r.write()
			want := r.values()
			r.n = eu
			r.d.Await("replication", func() bool { return fmt.Sprint(r.values()) == fmt.Sprint(want) })
			if all := us.Record(table).Kafka; len(all) != 0 {
				r.t.Errorf("another replica has %+v", all)
			}
		}
		r.create("")
		r.write()
		for key := range r.values() {
			r.delete(key)
		}
		eu.MakeStrong(table, "us", "ap")
		r.write()
		writeInUS()
		r.expectDelivery()

		r.request(http.MethodPost, "/kafka/events/delete")
		must.Succeed(r.t, r.broker.DeleteTopic(topicName))
		must.Succeed(r.t, r.broker.CreateTopic(topicName, 2, nil))
		r.create("&existing-items=true")
		r.expectDelivery()

		r.write()
		r.makeRegional()
		r.write()
		r.expectDelivery()

		eu.AwaitActive(table)
		eu.AddReplicas(table, "us")
		writeInUS()
		r.expectDelivery()
	})
}

// makeRegional moves a strong table to new partitions, while it is written.
func (r *kafkaRig) makeRegional() {
	r.deleteOtherReplicas()
	r.awaitRegional()
}

func (r *kafkaRig) deleteOtherReplicas() {
	must.Get(r.n.Client.UpdateTable(r.t.Context(), &dynamodb.UpdateTableInput{TableName: aws.String(table), ReplicaUpdates: []types.ReplicationGroupUpdate{
		{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("us")}},
		{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("ap")}},
	}}))
}

// awaitRecord returns before virtual time passes, so that the test can act at a certain step of a move.
func (r *kafkaRig) awaitRecord(match func(*catalog.Table) bool) {
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	must.Get(r.n.Node().Catalog().Await(ctx, func(s *catalog.State) bool { return match(s.Tables[table]) }))
}

func (r *kafkaRig) awaitRegional() {
	r.d.Await("the table to be regional", func() bool {
		r.put("k0", 0)
		time.Sleep(100 * time.Millisecond)
		return r.n.Record(table).Strong == nil && r.d.At("us").Record(table) == nil
	})
}

func TestMoveDuringExistingItems(t *testing.T) {
	for name, outage := range map[string]bool{"slow broker": false, "outage": true} {
		t.Run(name, func(t *testing.T) {
			runKafka(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1}, func(r *kafkaRig) {
				r.n.MakeStrong(table, "us", "ap")
				for i := range 20 { // five pages
					r.put(fmt.Sprint("large", i), 300_000)
				}
				r.onProduce(func(*kmsg.ProduceRequest) { r.broker.SleepControl(func() { time.Sleep(400 * time.Millisecond) }) })
				r.create("&existing-items=true")
				if r.deleteOtherReplicas(); outage { // an earlier outage would delay the move
					r.awaitRecord((*catalog.Table).CuttingOver)
					r.net.cut()
					r.awaitRecord(func(t *catalog.Table) bool {
						return t.Moving() != nil && strings.Contains(t.Moving().Stalled, "--discard-backlog")
					})
				} else {
					r.awaitRegional()
				}
				if !r.describe().Loading {
					r.t.Error("the move does not interrupt the existing items")
				}
				r.net.down.Store(false)
				r.awaitRegional()
				r.write()
				r.expectDelivery()
			})
		})
	}
}

func TestMissingTopicOversizedRecordAndGaps(t *testing.T) {
	runKafka(t, processtest.Options{Partitions: 1}, func(r *kafkaRig) {
		r.create("")
		r.put("before", 0)
		r.delete("before")
		r.awaitIdle()
		must.Succeed(r.t, r.broker.DeleteTopic(topicName))
		r.write()
		r.awaitProblem("kafka_topic_missing", true)
		if r.broker.TopicInfo(topicName) != nil {
			r.t.Fatal("the topic was created")
		}
		must.Succeed(r.t, r.broker.CreateTopic(topicName, 1, map[string]string{"max.message.bytes": "20000"}))
		for i := range 20 { // more than a batch of the topic
			r.put(fmt.Sprint("medium", i), 5000)
		}
		r.expectDelivery()
		r.awaitProblem("kafka_topic_missing", false)

		r.put("large", 30_000)
		r.write()
		r.awaitProblem("kafka_record_too_large", true)
		r.request(http.MethodPost, "/kafka/events/skip?all=true")
		r.awaitIdle()
		values := r.values()
		delete(values, "large")
		must.Succeed(r.t, topic.CheckLast(r.records(), values))

		ctx, journal, consumer := r.t.Context(), r.n.Env().Feed, "kafka/"+r.n.Record(table).Kafka[0].ID
		state := must.Get(journal.Status(ctx, r.n.Record(table), consumer))[0].State
		must.Succeed(r.t, journal.Remove(ctx, r.n.Record(table), consumer))
		must.Get(journal.Register(ctx, r.n.Record(table), feed.Registration{Name: consumer, OldImages: true, MaxBacklogBytes: 10_000, State: state}))
		r.put("lost", 15_000)
		r.d.Await("the gap", func() bool { return strings.Contains(r.problems(), "backlog limit exceeded") })
		r.awaitProblem("kafka_gap", true)

		r.request(http.MethodPost, "/kafka/events/delete")
		r.awaitProblem("kafka_gap", false)
	})
}

func TestEqualKeysHaveOneForm(t *testing.T) {
	runKafka(t, processtest.Options{Partitions: 1}, func(r *kafkaRig) {
		r.n.CreateTable("numbers", func(in *dynamodb.CreateTableInput) {
			in.AttributeDefinitions = []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: "N"}, {AttributeName: aws.String("at"), AttributeType: "B"}}
			in.KeySchema = append(in.KeySchema, types.KeySchemaElement{AttributeName: aws.String("at"), KeyType: "RANGE"})
		})
		r.request(http.MethodPost, "/kafka/events/create?source=numbers&to=main&topic=changes")
		forms := []string{"10", "10.0", "1e1", "0.100E2"}
		for _, number := range forms {
			r.n.Put("numbers", processtest.Item{"pk": &types.AttributeValueMemberN{Value: number}, "at": &types.AttributeValueMemberB{Value: []byte{1, 2}}, "v": processtest.S(number)})
		}
		r.awaitIdle()
		consumer := must.Get(kgo.NewClient(r.direct(kgo.ConsumeTopics(topicName))...))
		defer consumer.Close()
		records := consumer.PollFetches(r.t.Context()).Records()
		for _, record := range records {
			if want := `{"at":{"B":"AQI="},"pk":{"N":"10"}}`; string(record.Key) != want {
				r.t.Errorf("the key is %s, want %s", record.Key, want)
			}
		}
		if len(records) != len(forms) {
			r.t.Errorf("%d records", len(records))
		}
	})
}
