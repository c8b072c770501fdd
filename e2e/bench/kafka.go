package main

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
	"github.com/roundtabledb/roundtable/region/destination/kafka"
)

// kafka: delivery to a Kafka broker that is 50 ms away keeps up with half of the maximum put rate.

const kafkaRoundTrip = 50 * time.Millisecond

// kafkaRound is long enough for many batches.
func (l *lab) kafkaRound() time.Duration { return max(l.duration, 5*time.Second) }

func durationOfKafka(l *lab) time.Duration {
	return l.durationOf(1)/2 + time.Duration(l.rounds)*(l.warmUp+l.kafkaRound()) + 10*time.Second
}

// distantBroker is kfake behind a delay. It counts the records that it receives, and discards them.
type distantBroker struct {
	address string

	mu      sync.Mutex
	batches []receivedBatch
}

type receivedBatch struct {
	at      time.Time
	records int
}

func (b *distantBroker) receive(records int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.batches = append(b.batches, receivedBatch{time.Now(), records})
}

// recordsSince also forgets all batches so far.
func (b *distantBroker) recordsSince(t time.Time) (records int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, batch := range b.batches {
		if batch.at.After(t) {
			records += batch.records
		}
	}
	b.batches = nil
	return records
}

// advertised is a listener that gives the address of its proxy as its own.
type advertised struct {
	net.Listener
	proxy net.Addr
}

func (a advertised) Addr() net.Addr { return a.proxy }

func (l *lab) startDistantBroker() (*distantBroker, error) {
	b, wan := &distantBroker{}, server.NewWAN(kafkaRoundTrip/2)
	l.keep(wan)
	listen := func(network, _ string) (net.Listener, error) {
		inner, err := net.Listen(network, "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		if b.address, err = wan.Proxy("region", "kafka", "127.0.0.1:0", inner.Addr().String()); err != nil {
			return nil, errors.Join(err, inner.Close())
		}
		proxy, err := net.ResolveTCPAddr(network, b.address)
		return advertised{inner, proxy}, err
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(8, table), kfake.ListenFn(listen), kfake.BlackholeProduce())
	if err != nil {
		return nil, err
	}
	l.keep(closer(func() error { cluster.Close(); return nil }))
	cluster.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		for _, t := range req.(*kmsg.ProduceRequest).Topics {
			for _, p := range t.Partitions {
				if batch := new(kmsg.RecordBatch); batch.ReadFrom(p.Records) == nil {
					b.receive(int(batch.NumRecords))
				}
			}
		}
		return nil, nil, false
	})
	return b, nil
}

func measureKafka(ctx context.Context, l *lab) error {
	broker, err := l.startDistantBroker()
	if err != nil {
		return err
	}
	e, err := l.start(ctx, setup{arguments: []string{"--kafka-cluster", "distant=kafka://" + broker.address}})
	if err != nil {
		return err
	}
	node := e.nodes.Nodes[0].Operations
	rate, err := l.halfPutRate(ctx, e)
	if err != nil {
		return err
	}
	d, err := operations.Post[kafka.Description]("/kafka/%[1]s/create?to=distant&source=%[1]s&topic=%[1]s", table).Send(ctx, node)
	if err != nil {
		return err
	}
	var delivered, drains []float64
	var puts series
	for n := range l.rounds {
		l.progress.say("round %d of %d: send %.0f puts/s to Kafka", n+1, l.rounds, rate)
		s, err := foreground(ctx, l, e, rate, l.kafkaRound())
		if err != nil {
			return err
		}
		// The window leaves out the items that the clients write before they begin.
		ended := time.Now()
		perSecond := float64(broker.recordsSince(ended.Add(-l.kafkaRound()))) / l.kafkaRound().Seconds()
		err = poll(ctx, func() (_ bool, err error) {
			d, err = operations.Get[kafka.Description]("/kafka/%s", table).Send(ctx, node)
			return d.Backlog != nil && d.Backlog.Bytes == 0, err
		})
		if err != nil {
			return err
		}
		if d.Gap != "" {
			return errors.New(d.Gap)
		}
		puts, delivered, drains = append(puts, s), append(delivered, 100*perSecond/s.PerSecond), append(drains, time.Since(ended).Seconds())
	}
	l.tell(
		judge.Alone(l.goal, "records that reach the broker, as a share of the puts", "%", delivered, judge.AtLeast(90)),
		judge.Alone(l.goal, "from the last put until the backlog is empty", "s", drains, judge.Below(1)),
	)
	l.tellHalfLoad(puts, rate)
	return nil
}
