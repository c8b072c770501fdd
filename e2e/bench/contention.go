package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// contention: 24 clients that write the same two items commit at least 0.8 of one client's rate. While one client
// writes them, 90% of the TransactGetItems of those items succeed.

const (
	contendingClients   = 24
	contentionRoundTrip = 70 * time.Millisecond
	// minContentionTime is several times as long as a transaction may wait for locks.
	minContentionTime = 10 * time.Second
)

func contentionTime(l *lab) time.Duration { return max(l.duration, minContentionTime) }

func durationOfContention(l *lab) time.Duration {
	return 25*time.Second + time.Duration(l.rounds)*(8*contentionTime(l)+5*attractTime)
}

func measureContention(ctx context.Context, l *lab) error {
	r, err := l.region(ctx, 3)
	if err != nil {
		return err
	}
	e := endpointsOf(r)
	for n := range strongTables {
		if err := e.createTable(ctx, tableOf(n), hashed); err != nil {
			return err
		}
	}
	regional := hotItems{l, "regional", []*dynamodb.Client{e.client(0), e.client(1), e.client(2)}, func(_ context.Context, f func() error) error { return f() }}
	if err := errors.Join(regional.commitRates(ctx), regional.reads(ctx), r.Kill()); err != nil {
		return err
	}
	w, err := startTransactionWorld(ctx, l, contentionRoundTrip)
	if err != nil {
		return err
	}
	near := hotItems{l, "strong, leaders' region", []*dynamodb.Client{w.coordinator}, w.whileLeading}
	all := hotItems{l, "strong, all regions", []*dynamodb.Client{w.coordinator, w.survivor, w.ends[2].client(0)}, w.whileLeading}
	return errors.Join(near.commitRates(ctx), all.commitRates(ctx), all.reads(ctx))
}

// hotItems measures clients that use the same two items, in two partitions.
type hotItems struct {
	*lab
	name  string
	nodes []*dynamodb.Client
	// steadily runs a measurement with the leaders in their places.
	steadily func(context.Context, func() error) error
}

// hotClient repeats a request through its nodes in turn.
type hotClient struct {
	request func(context.Context, *dynamodb.Client, []tableItem) error
	nodes   []*dynamodb.Client
	counts  *hotCounts
}

type hotCounts struct{ ok, canceled atomic.Int64 }

func (c *hotCounts) percentOK() float64 {
	return 100 * float64(c.ok.Load()) / float64(c.ok.Load()+c.canceled.Load())
}

// run counts the responses that arrive within contentionTime.
func (h hotItems) run(ctx context.Context, clients ...hotClient) error {
	return h.steadily(ctx, func() error {
		end := time.Now().Add(contentionTime(h.lab))
		return errors.Join(duty.Map(clients, func(c hotClient) error {
			for n := 0; ; n++ {
				switch err := c.request(ctx, c.nodes[n%len(c.nodes)], itemPair("hot", 2)); {
				case time.Now().After(end):
					return nil
				case err == nil:
					c.counts.ok.Add(1)
				case errors.As(err, new(*types.TransactionCanceledException)):
					c.counts.canceled.Add(1)
				default:
					return err
				}
			}
		})...)
	})
}

// atEachNode returns a copy of a client for each node.
func (h hotItems) atEachNode(c hotClient) (clients []hotClient) {
	for c.nodes = range slices.Chunk(h.nodes, 1) {
		clients = append(clients, c)
	}
	return clients
}

// commitRates compares clients at all nodes with one that uses the same nodes in turn.
func (h hotItems) commitRates(ctx context.Context) error {
	name := fmt.Sprintf("%s: commits of %d clients", h.name, contendingClients)
	var alone, together, percent []float64
	for n := range h.rounds {
		h.progress.say("round %d of %d: %s", n+1, h.rounds, name)
		var one, many hotCounts
		crowd := slices.Repeat(h.atEachNode(hotClient{request: writeItems, counts: &many}), contendingClients/len(h.nodes))
		if err := errors.Join(h.run(ctx, hotClient{writeItems, h.nodes, &one}), h.run(ctx, crowd...)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		seconds := contentionTime(h.lab).Seconds()
		alone, together = append(alone, float64(one.ok.Load())/seconds), append(together, float64(many.ok.Load())/seconds)
		percent = append(percent, many.percentOK())
	}
	h.tell(judge.Beside(h.goal, name, "op/s", together, "one client", alone, judge.AtLeast(0.8)).With("%.0f%% of the requests commit", judge.Median(percent)))
	return nil
}

func (h hotItems) reads(ctx context.Context) error {
	name := h.name + ": reads that succeed beside one writer"
	var percent, commits []float64
	for n := range h.rounds {
		h.progress.say("round %d of %d: %s", n+1, h.rounds, name)
		var writes, reads hotCounts
		clients := append(h.atEachNode(hotClient{request: readItems, counts: &reads}), hotClient{writeItems, h.nodes[:1], &writes})
		if err := h.run(ctx, clients...); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		percent, commits = append(percent, reads.percentOK()), append(commits, float64(writes.ok.Load())/contentionTime(h.lab).Seconds())
	}
	h.tell(judge.Alone(h.goal, name, "%", percent, judge.AtLeast(90)).With("the writer commits %.1f times a second", judge.Median(commits)))
	return nil
}
