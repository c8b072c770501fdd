package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cmd/operations"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
	"github.com/roundtabledb/roundtable/region/process"
)

// Goal 59: delivery to a Kafka broker that is 50 ms away keeps up with half of the maximum put rate.

const kafkaRoundTrip = 50 * time.Millisecond

func durationOfKafka(l *lab) time.Duration { return 3*l.durationOf(1)/2 + 15*time.Second }

// distantBroker is kfake behind a delay. It counts the records that it receives, and discards them.
type distantBroker struct {
	address string
	records atomic.Int64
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
		if b.address, err = wan.Lay("region", "kafka", "127.0.0.1:0", inner.Addr().String()); err != nil {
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
					b.records.Add(int64(batch.NumRecords))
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
	r, err := l.region(ctx, 3, "--kafka-cluster", "distant=kafka://"+broker.address)
	if err != nil {
		return err
	}
	e, node, path := endpointsOf(r), r.Nodes[0].Operations, "/kafka/"+table
	if err := e.createTable(ctx, table, hashed); err != nil {
		return err
	}
	rate, err := l.halfPutRate(ctx, e)
	if err != nil {
		return err
	}
	var d process.KafkaDestination
	if err := operations.Read(ctx, http.MethodPost, node, path+"/create?to=distant&source="+table+"&topic="+table, &d); err != nil {
		return err
	}
	var delivered, drains []float64
	var puts series
	for n := range l.rounds {
		l.progress.say("round %d of %d: send %.0f puts/s to Kafka", n+1, l.rounds, rate)
		var meter errgroup.Group
		var perSecond float64
		meter.Go(func() error {
			duty.Sleep(ctx, l.warmUp)
			before, began := broker.records.Load(), time.Now()
			duty.Sleep(ctx, l.duration)
			perSecond = float64(broker.records.Load()-before) / time.Since(began).Seconds()
			return nil
		})
		s, err := foreground(ctx, l, e, rate, l.duration)
		ended := time.Now()
		if err := errors.Join(err, meter.Wait()); err != nil {
			return err
		}
		err = poll(ctx, func() (bool, error) {
			d = process.KafkaDestination{}
			err := operations.Read(ctx, http.MethodGet, node, path, &d)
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
