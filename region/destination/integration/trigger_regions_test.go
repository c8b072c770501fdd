package integration

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

var localWrites = trigger.Change{SetTags: map[string]string{trigger.LocalWritesTag: "true"}}

// handled returns the sorted labels of all records that a function has received.
func (r *triggerRig) handled(name string) string {
	return strings.Join(slices.Sorted(strings.FieldsSeq(strings.ReplaceAll(r.history(name), ",", " "))), " ")
}

func (r *triggerRig) eventIDs(arn string) (ids []string) {
	for _, record := range r.getRecords(arn) {
		ids = append(ids, *record.EventID)
	}
	return ids
}

func (r *triggerRig) expectRefusal(c trigger.Change, text string) {
	r.Helper()
	c.Function = new("q")
	_, err := r.node.Triggers().Create(r.Context(), trigger.CreateRequest{EventSourceARN: r.streamARN(triggerTable), StartingPosition: trigger.Latest, Change: c})
	if !errors.Is(err, trigger.ErrInvalid) || !strings.Contains(err.Error(), text) {
		r.Errorf("got %v, want %q", err, text)
	}
}

func TestLocalWritesOnly(t *testing.T) {
	runTriggers(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Partitions: 1}, func(r *triggerRig) {
		r.node.CreateTable(triggerTable, withStream)
		_, err := r.node.Client.UpdateTimeToLive(r.Context(), &dynamodb.UpdateTimeToLiveInput{
			TableName: new(triggerTable), TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: new("ttl"), Enabled: new(true)},
		})
		must.Succeed(r.T, err)
		r.write(triggerTable, "x") // reaches the other region by backfill
		r.node.AddReplicas(triggerTable, "us")
		ttl := &types.AttributeValueMemberN{Value: fmt.Sprint(time.Now().Unix() + 10)}
		regions := []struct{ name, function, want, id string }{{"eu", "a", "a1 eu eu x1", ""}, {"us", "b", "b1 us us", ""}}
		for i, region := range regions {
			r.node = r.d.At(region.name)
			regions[i].id = r.create(triggerTable, region.function, trigger.TrimHorizon, localWrites)
			r.write(triggerTable, region.function)
			r.node.Put(triggerTable, processtest.Item{"pk": processtest.S(region.name), "ttl": ttl})
		}
		for _, region := range regions {
			r.node = r.d.At(region.name)
			r.d.Await("all records", func() bool { return len(r.getRecords(r.streamARN(triggerTable))) == 7 })
			if r.awaitCheckpoint(region.id); r.handled(region.function) != region.want {
				r.Fatalf("%s got %q, want %q", region.name, r.handled(region.function), region.want)
			}
			if calls := r.invocations(region.function); !strings.Contains(string(calls[len(calls)-1].payload), "userIdentity") {
				r.Errorf("the TTL deletion in %s has no userIdentity", region.name)
			}
		}
	})
}

// The node is down for longer than the maximum age, and returns upgraded.
func TestRedeliveryAfterUpgrade(t *testing.T) {
	clusterVersion := command.MinVersion
	runTriggers(t, processtest.Options{Partitions: 1, Durable: true, Configure: func(c *process.Config) { c.Node.Level = clusterVersion }}, func(r *triggerRig) {
		r.node.CreateTable(triggerTable, withStream)
		r.handle("a", throwsOn("x1"))
		id := r.create(triggerTable, "a", trigger.Latest, trigger.Change{BatchSize: new(1), MaximumRecordAgeInSeconds: new(60)})
		r.write(triggerTable, "xyz")
		r.awaitResult(id, "PROBLEM")
		arn := r.streamARN(triggerTable)
		before := r.eventIDs(arn)
		r.d.Stop("eu")
		time.Sleep(2 * time.Minute)
		r.handle("a", nil)
		clusterVersion = command.NewestVersion
		r.d.Start("eu")
		r.d.Await("the upgrade", func() bool { return r.node.Node().Level() == clusterVersion })
		r.write(triggerTable, "x")
		r.expectAllInOrder("a")
		if after := r.eventIDs(arn); !slices.Equal(after[:3], before) || len(after[3]) != 32 {
			r.Errorf("the IDs %v have become %v", before, after)
		}
		r.create(triggerTable, "b", trigger.TrimHorizon, localWrites)
		r.expectAllInOrder("b")
	})
}

// streamState describes the shards and the records of a stream.
func (r *triggerRig) streamState(arn string) (state string) {
	out, err := r.streams().DescribeStream(r.Context(), &dynamodbstreams.DescribeStreamInput{StreamArn: &arn})
	must.Succeed(r.T, err)
	for _, s := range out.StreamDescription.Shards {
		numbers := s.SequenceNumberRange
		state += fmt.Sprintln(*s.ShardId, aws.ToString(s.ParentShardId), *numbers.StartingSequenceNumber, aws.ToString(numbers.EndingSequenceNumber))
	}
	return fmt.Sprintln(state, out.StreamDescription.StreamStatus, r.eventIDs(arn))
}

func TestConversionsKeepStreamsAndTriggers(t *testing.T) {
	runTriggers(t, processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}, Partitions: 1}, func(r *triggerRig) {
		eu, us := r.node, r.d.At("us")
		churn := func() {
			r.write(triggerTable, "abcd")
			for key := range r.versions {
				_, err := r.node.Client.DeleteItem(r.Context(), &dynamodb.DeleteItemInput{TableName: new(triggerTable), Key: processtest.Item{"pk": processtest.S(key)}})
				must.Succeed(r.T, err)
			}
		}
		eu.CreateTable(triggerTable, withStream)
		churn()
		disabled := r.streamARN(triggerTable)
		r.setStream(triggerTable, false)
		r.setStream(triggerTable, true)
		arn := r.streamARN(triggerTable)
		churn()
		id := r.create(triggerTable, "a", trigger.Latest, localWrites)
		convert := func(change func()) {
			r.Helper()
			r.awaitCheckpoint(id)
			before := r.streamState(disabled) + r.streamState(arn)
			change()
			if after := r.streamState(disabled) + r.streamState(arn); after != before || r.streamARN(triggerTable) != arn {
				r.Fatalf("the streams were\n%s\nand are\n%s", before, after)
			}
		}
		strengthen := func() {
			convert(func() { eu.MakeStrong(triggerTable, "ap", "us") })
			r.node = us
			churn()
			r.expectRefusal(localWrites, "STRONG")
			there := r.streamState(r.streamARN(triggerTable))
			if r.node = eu; r.streamState(arn) != there {
				r.Fatalf("the regions have the streams\n%s\nand\n%s", r.streamState(arn), there)
			}
		}
		eu.Split(triggerTable)
		churn()
		strengthen()
		eu.Split(triggerTable)
		churn()
		convert(func() {
			_, err := eu.Client.UpdateTable(r.Context(), &dynamodb.UpdateTableInput{TableName: new(triggerTable), ReplicaUpdates: []types.ReplicationGroupUpdate{
				{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: new("ap")}}, {Delete: &types.DeleteReplicationGroupMemberAction{RegionName: new("us")}},
			}})
			must.Succeed(r.T, err)
			r.d.Await("the move", func() bool {
				return eu.Record(triggerTable).Strong == nil && len(us.Node().TableNames())+len(r.d.At("ap").Node().TableNames()) == 0
			})
		})
		strengthen()
		r.awaitStatus(id, "the checkpoint", func(s trigger.Status) bool { return s.BacklogRecords == 0 && s.LostRecords == 0 })
		if got, want := r.handled("a"), "a a a a a3 a4 a5 a6 b b b b b3 b4 b5 b6 c c c c c3 c4 c5 c6 d d d d d3 d4 d5 d6"; got != want {
			r.Errorf("the function got %q, want %q", got, want)
		}
	})
}
