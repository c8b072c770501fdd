package integration

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

// ignore leaves the requests of a type unanswered if they match.
func (r *kafkaRig) ignore(key kmsg.Key, match func(kmsg.Request) bool) {
	r.broker.ControlKey(int16(key), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		return nil, nil, match(req)
	})
}

// Each attempt then begins with a claim that succeeds.
func TestBrokerThatAcceptsOnlySessions(t *testing.T) {
	runKafka(t, processtest.Options{Partitions: 1}, func(r *kafkaRig) {
		var healthy atomic.Bool
		r.ignore(kmsg.Produce, func(kmsg.Request) bool { return !healthy.Load() })
		r.create("")
		r.put("k", 0)
		time.Sleep(40 * time.Second)
		for range 10 {
			time.Sleep(7 * time.Second)
			d, stats := r.n.Status(r.t.Context()).Destinations[0], r.n.Env().Feed.Stats()["kafka"]
			if !d.Failing || stats.Failing != 1 {
				r.t.Fatalf("the status is %+v, and the counts are %+v", d, stats)
			}
		}
		healthy.Store(true)
		r.expectDelivery()
		r.awaitProblem("destination_failing", false)
	})
}

// withFullBudget gives seven more destinations a backlog that exceeds the node's memory for batches.
func (r *kafkaRig) withFullBudget(fault func()) {
	r.n.CreateTable("other")
	for i := range 7 {
		must.Succeed(r.t, r.broker.CreateTopic(fmt.Sprint("stuck", i), 1, nil))
		r.request(http.MethodPost, fmt.Sprintf("/kafka/stuck%d/create?source=other&to=main&topic=stuck%[1]d", i))
	}
	r.create("")
	fault()
	for i := range 24 {
		r.n.Put("other", r.item(fmt.Sprint("k", i), 300_000))
	}
}

func TestBrokerThatHangsDelaysNoOtherDestination(t *testing.T) {
	runKafka(t, processtest.Options{}, func(r *kafkaRig) {
		r.withFullBudget(func() {
			stuck := func(id *string) bool { return id != nil && strings.Contains(*id, "stuck") }
			r.ignore(kmsg.InitProducerID, func(req kmsg.Request) bool { return stuck(req.(*kmsg.InitProducerIDRequest).TransactionalID) })
		})
		time.Sleep(2 * time.Minute)
		for range 5 {
			began := time.Now()
			r.put("k", 0)
			if r.awaitIdle(); time.Since(began) > 3*time.Second {
				r.t.Fatalf("a change took %v", time.Since(began))
			}
			time.Sleep(7 * time.Second)
		}
	})
}

func TestKafkaLagIncludesTheWaitForMemory(t *testing.T) {
	runKafka(t, processtest.Options{}, func(r *kafkaRig) {
		r.withFullBudget(func() {
			r.ignore(kmsg.Produce, func(req kmsg.Request) bool {
				return strings.Contains(*req.(*kmsg.ProduceRequest).TransactionID, "stuck")
			})
		})
		// Transactions time out after 30 seconds and free their memory. This is halfway through the second attempt.
		time.Sleep(45 * time.Second)
		r.put("k", 0)
		time.Sleep(5 * time.Second)
		if r.describe().Backlog.Bytes == 0 {
			r.t.Fatal("the change did not wait")
		}
		for _, d := range r.n.Status(r.t.Context()).Destinations {
			if d.Lag < 4*time.Second {
				r.t.Errorf("the status is %+v", d)
			}
		}
	})
}

// A session that claimed the partition back would not fence the other claimant, whose records could
// then land after a final batch that sends nothing.
func TestOnlyANewSessionClaims(t *testing.T) {
	runKafka(t, processtest.Options{Partitions: 1}, func(r *kafkaRig) {
		var id atomic.Pointer[string]
		r.onProduce(func(req *kmsg.ProduceRequest) { id.Store(req.TransactionID) })
		r.create("")
		r.put("k", 0)
		r.awaitIdle()

		other := must.Get(kgo.NewClient(r.direct(kgo.TransactionalID(*id.Load()))...))
		defer other.Close()
		must.Succeed(r.t, other.BeginTransaction())
		g, _ := r.n.Node().Host().Group(r.n.Stored(table).Partitions[0].Group)
		journal := g.Machine().Journal()
		c := journal.Consumers[0]
		must.Get(r.n.Node().GroupClient(g.ID()).Execute(r.t.Context(), &command.Command{Kind: command.Journal, Journal: &command.JournalRequest{
			Op: command.JournalAdvance, Region: c.Region, Name: c.Name, Revision: c.Revision, Cursor: c.Cursor,
			Epoch: journal.Position(c.Cursor.Seq).Epoch, Millis: c.Resolved, State: []byte("\x01\x00claimant"),
		}}))
		r.put("k", 0)
		r.expectDelivery()
		if n := r.n.Env().Feed.Stats()["kafka"].Failures; n > 0 {
			r.t.Errorf("a fenced session claimed the partition, and failed %d times", n)
		}
	})
}

// The problem is listed for a day from the end of the gap, however old the record is.
func TestOversizedRecordAfterAnOutage(t *testing.T) {
	runKafka(t, processtest.Options{Partitions: 1}, func(r *kafkaRig) {
		must.Succeed(r.t, r.broker.CreateTopic("small", 1, map[string]string{"max.message.bytes": "20000"}))
		r.request(http.MethodPost, strings.Replace(createPath, topicName, "small", 1))
		r.net.cut()
		r.put("large", 30_000)
		time.Sleep(3 * time.Minute)
		back := r.n.Node().Now()
		r.net.down.Store(false)
		r.request(http.MethodPost, "/kafka/events/skip?all=true")
		r.awaitIdle()
		if gap := r.n.Record(table).Kafka[0].Gap; gap.UntilMillis < back.UnixMilli() {
			r.t.Errorf("the gap is %+v, but the record was left out after %d", gap, back.UnixMilli())
		}
	})
}

func TestKafkaEndedSinkReportsNoFailure(t *testing.T) {
	runKafka(t, processtest.Options{Partitions: 1}, func(r *kafkaRig) {
		r.create("")
		r.net.cut()
		r.put("k", 0)
		r.awaitProblem("destination_failing", true)
		// This ends the sink, as the loss of leadership does.
		must.Succeed(r.t, r.n.Env().Feed.Remove(r.t.Context(), r.n.Record(table), "kafka/"+r.n.Record(table).Kafka[0].ID))
		time.Sleep(12 * time.Second)
		if d := r.n.Status(r.t.Context()).Destinations[0]; d.Failing || d.Lag > 0 {
			r.t.Errorf("the status is %+v", d)
		}
	})
}

// lastFailure keeps the log's last line about a failed delivery.
type lastFailure struct{ atomic.Value }

func (l *lastFailure) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "delivery failed") {
		l.Store(string(line))
	}
	return len(line), nil
}

func TestRetriedErrorIsNamed(t *testing.T) {
	var logged lastFailure
	configure := func(c *process.Config) { c.Logger = slog.New(slog.NewTextHandler(&logged, nil)) }
	runKafka(t, processtest.Options{Partitions: 1, Configure: configure}, func(r *kafkaRig) {
		var reply atomic.Pointer[kerr.Error]
		r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			e, response := reply.Load(), req.ResponseKind().(*kmsg.ProduceResponse)
			if e == nil {
				return nil, nil, false
			}
			for _, t := range req.(*kmsg.ProduceRequest).Topics {
				refused := kmsg.ProduceResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
				for _, p := range t.Partitions {
					partition := kmsg.NewProduceResponseTopicPartition()
					partition.Partition, partition.ErrorCode, partition.BaseOffset = p.Partition, e.Code, -1
					refused.Partitions = append(refused.Partitions, partition)
				}
				response.Topics = append(response.Topics, refused)
			}
			return response, nil, true
		})
		r.create("")
		for _, e := range []*kerr.Error{kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend} {
			reply.Store(e)
			r.put("k", 0)
			time.Sleep(35 * time.Second)
			if line := fmt.Sprint(logged.Load()); !strings.Contains(line, e.Message+`"`) {
				r.t.Errorf("the log does not name %s: %s", e.Message, line)
			}
			reply.Store(nil)
			r.expectDelivery()
		}
	})
}

func TestEveryBootstrapAddressIsTried(t *testing.T) {
	configure := func(c *process.Config) {
		dead := "kafka://127.0.0.1:1?broker=127.0.0.1:2"
		for port := 3; port <= 12; port++ {
			dead += fmt.Sprint("&broker=127.0.0.1:", port)
		}
		k, dial := &c.Destinations.Kafka, c.Destinations.Kafka.Dial
		k.URLs = []string{"main=" + dead + "&broker=" + address, "dead=" + dead}
		k.Dial = func(ctx context.Context, network, to string) (net.Conn, error) {
			switch to {
			case address:
				return dial(ctx, network, to)
			case "127.0.0.1:2":
				return nil, syscall.ECONNREFUSED
			case "127.0.0.1:3": // it accepts the connection, and never answers
				conn, _ := net.Pipe()
				return conn, nil
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
	}
	runKafka(t, processtest.Options{Partitions: 2, Configure: configure}, func(r *kafkaRig) {
		r.expectRefusal(strings.Replace(createPath, "main", "dead", 1), "cannot send")
		r.create("")
		r.write()
		r.expectDelivery()
		if n := r.n.Env().Feed.Stats()["kafka"].Failures; n > 0 {
			r.t.Errorf("%d deliveries failed", n)
		}
	})
}
