package strong

import (
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func streamed(in *dynamodb.CreateTableInput) {
	in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeKeysOnly}
}

func expiring(name string, after time.Duration) processtest.Item {
	return processtest.Item{"pk": processtest.S(name), "expires": number(time.Now().Add(after).Unix())}
}

// wantExpiries checks the number of TTL's deletions in a region's stream.
func (w *world) wantExpiries(region, table string, want int) {
	w.t.Helper()
	ctx, o, arn := w.t.Context(), w.At(region).Client.Options(), w.describe(region, table).LatestStreamArn
	reader := dynamodbstreams.New(dynamodbstreams.Options{Region: o.Region, BaseEndpoint: o.BaseEndpoint, Credentials: o.Credentials, HTTPClient: o.HTTPClient})
	got := 0
	for _, shard := range must.Get(reader.DescribeStream(ctx, &dynamodbstreams.DescribeStreamInput{StreamArn: arn})).StreamDescription.Shards {
		it := must.Get(reader.GetShardIterator(ctx, &dynamodbstreams.GetShardIteratorInput{StreamArn: arn, ShardId: shard.ShardId, ShardIteratorType: "TRIM_HORIZON"}))
		for _, r := range must.Get(reader.GetRecords(ctx, &dynamodbstreams.GetRecordsInput{ShardIterator: it.ShardIterator})).Records {
			if r.EventName == "REMOVE" && r.UserIdentity != nil {
				got++
			}
		}
	}
	if got != want {
		w.t.Errorf("the stream in %s has %d expiries, want %d", region, got, want)
	}
}

func TestItemsExpireOnce(t *testing.T) {
	inWorld(t, processtest.Options{}, func(w *world) {
		w.At("ap").CreateTable("sessions", tagged, streamed)
		w.must(w.setTTL("ap", "sessions", true))
		w.At("ap").MakeStrong("sessions", "eu", "us")
		w.At("eu").Put("sessions", expiring("soon", 2*time.Second), expiring("later", time.Hour))
		time.Sleep(10 * time.Second)
		for _, region := range regions {
			w.wantExpiries(region, "sessions", 1)
		}

		w.must(w.setTTL("us", "sessions", false))
		w.At("eu").Put("sessions", expiring("overdue", -time.Minute))
		time.Sleep(5 * time.Second)
		w.wantExpiries("ap", "sessions", 1)
		w.must(w.setTTL("eu", "sessions", true))

		const duringMove = 40
		for i := range duringMove {
			w.At("ap").Put("sessions", expiring(fmt.Sprint(i), time.Duration(i)*time.Second/4))
		}
		w.startMove("sessions")
		w.awaitRegional("sessions")
		w.Await("the items to expire", func() bool { return len(w.At("ap").Scan("sessions")) == 1 })
		w.wantExpiries("ap", "sessions", 2+duringMove)
	})
}

// A region restarts with a wrong clock while it is cut off, so it adopts that time. Then it leads, and
// only one other region can contradict it.
func TestWrongClockExpiresNothingEarly(t *testing.T) {
	inWorld(t, processtest.Options{Durable: true}, func(w *world) {
		w.createStrong("sessions", tagged)
		w.must(w.setTTL("ap", "sessions", true))
		c := w.counters("sessions", "c")
		w.At("ap").Put("sessions", expiring(c[0].name, time.Hour), expiring(c[1].name, time.Hour))
		w.Stop("eu")
		w.ahead.Store("eu", 48*time.Hour)
		w.Net.Cut("eu-1", "ap-1")
		w.Net.Cut("eu-1", "us-1")
		w.Start("eu")
		time.Sleep(10 * time.Second)
		w.Net.Heal("eu-1", "ap-1")
		w.Net.Cut("us-1", "ap-1")
		time.Sleep(20 * time.Second)
		if ahead := time.Until(w.At("eu").Node().Now()); ahead < time.Hour {
			t.Fatalf("eu is only %v ahead", ahead)
		}
		w.At("ap").Put("sessions", expiring("soon", 2*time.Second))
		for range 10 {
			w.leadFrom("eu", c...)
			time.Sleep(time.Second)
		}
		if left := w.At("ap").Scan("sessions"); len(left) != 2 {
			t.Errorf("%d items are left, want 2", len(left))
		}
		w.must(w.increment("ap", "afterwards", c...))
	})
}
