package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// Goal 11: a transaction over two partitions takes less than three times as long as a put, and puts keep 90 % of
// their throughput when every tenth client runs transactions.

// transaction describes how many items a transaction puts, and into how many tables. Each table has one partition.
type transaction struct {
	items, tables int
	// keys is the size of the key space in each table.
	keys int
}

const (
	manyKeys = 1_000_000
	// fewKeys makes one in three transactions conflict, with 64 clients.
	fewKeys = 200
)

var (
	twoApart     = transaction{2, 2, manyKeys}
	transactions = []transaction{{2, 1, manyKeys}, twoApart, {10, 1, manyKeys}, {10, 5, manyKeys}}
	contended    = transaction{2, 2, fewKeys}
	// single is a put, made by the same client.
	single = transaction{1, 1, manyKeys}
)

func (t transaction) String() string {
	if t == single {
		return "a put"
	}
	where := "one partition"
	if t.tables > 1 {
		where = fmt.Sprintf("%d partitions", t.tables)
	}
	return fmt.Sprintf("transaction of %d items in %s", t.items, where)
}

const (
	transactingClients = 64
	// otherClients are a tenth of all.
	otherClients = 7
)

func durationOfTransactions(l *lab) time.Duration { return 10*time.Second + l.durationOf(13) }

func measureTransactions(ctx context.Context, l *lab) error {
	r, err := l.region(ctx, 3)
	if err != nil {
		return err
	}
	e := endpointsOf(r)
	for n := range 5 {
		if err := e.createTable(ctx, tableOf(n)); err != nil {
			return err
		}
	}
	cpu := processorOf(e.processes)
	var all []measurement
	for _, t := range append([]transaction{single}, transactions...) {
		for _, clients := range []int{1, transactingClients} {
			all = append(all, l.one(t.with(clients), clients, cpu, e.transact(t)))
		}
	}
	all = append(all, l.one(contended.with(fewKeys), transactingClients, cpu, e.transact(contended)),
		l.putsBeside(&e, single), l.putsBeside(&e, twoApart))
	earlier, err := l.earlierTransactions(ctx)
	if err != nil {
		return err
	}
	taken, err := l.inRounds(ctx, append(all, earlier...))
	if err != nil {
		return err
	}
	if earlier != nil {
		l.compareTransactions(taken)
	}
	for _, t := range transactions {
		var target judge.Target
		if t == twoApart {
			target = judge.Below(3)
		}
		l.beside(t.String()+", one client: p50", "ms", taken[t.with(1)], "a put", taken[single.with(1)], nil, series.p50, target)
		l.beside(fmt.Sprintf("%v, %d clients", t, transactingClients), "op/s", taken[t.with(transactingClients)],
			"puts", taken[single.with(transactingClients)], nil, series.perSecond, judge.Target{})
	}
	l.beside(fmt.Sprintf("%v, among %d items", contended, 2*fewKeys), "op/s", taken[contended.with(fewKeys)],
		"among many", taken[twoApart.with(transactingClients)], nil, series.perSecond, judge.Target{})
	l.beside("puts, every tenth client makes transactions", "op/s", taken[besides(twoApart)],
		"all put", taken[besides(single)], nil, series.perSecond, judge.AtLeast(0.9))
	return nil
}

// earlierTransactions returns the measurements of the binary that -previous names, if any.
func (l *lab) earlierTransactions(ctx context.Context) (all []measurement, _ error) {
	if l.settings.previous == "" {
		return nil, nil
	}
	r, err := l.previousRegion(ctx)
	if err != nil {
		return nil, err
	}
	e := endpointsOf(r)
	if err := errors.Join(e.createTable(ctx, tableOf(0)), e.createTable(ctx, tableOf(1))); err != nil {
		return nil, err
	}
	for _, t := range transactions[:2] {
		for _, clients := range []int{1, transactingClients} {
			all = append(all, l.one(earlierRelease+t.with(clients), clients, processorOf(e.processes), e.transact(t)))
		}
	}
	return all, nil
}

func (l *lab) compareTransactions(taken map[string]series) {
	for _, t := range transactions[:2] {
		compare := func(what, unit string, clients int, value func(series) []float64) {
			l.beside(t.String()+what, unit, taken[t.with(clients)], earlierRelease, taken[earlierRelease+t.with(clients)], nil, value, judge.Target{})
		}
		compare(": p50 of one client", "ms", 1, series.p50)
		compare(": maximum", "op/s", transactingClients, series.perSecond)
		compare(": CPU time", "µs", transactingClients, series.serverCPU)
	}
}

func (t transaction) with(clients int) string { return fmt.Sprintf("%v, %d", t, clients) }

func besides(t transaction) string { return "puts beside: " + t.String() }

func tableOf(n int) string { return fmt.Sprint(table, "-", n) }

// putsBeside measures clients that put while others do something else.
func (l *lab) putsBeside(e *endpoints, other transaction) measurement {
	m := l.one(besides(other), transactingClients, load.Options{}, e.transact(single))
	puts, others := m.measure, l.one("", otherClients, load.Options{}, e.transact(other)).measure
	m.measure = func(ctx context.Context) ([]load.Sample, error) {
		failed := make(chan error, 1)
		go func() {
			_, err := others(ctx)
			failed <- err
		}()
		samples, err := puts(ctx)
		return samples, errors.Join(err, <-failed)
	}
	return m
}

// transact returns clients that run transactions, or puts, in a closed loop.
func (e *endpoints) transact(t transaction) func(n int) (load.Client, error) {
	return e.callers(t.write)
}

// write builds a request, for different items than the previous one.
func (t transaction) write(c *caller) (target string, check func([]byte) error) {
	first := c.random.IntN(t.keys)
	if t == single {
		c.put(tableOf(0), peer.Key(uint64(first)))
		return "PutItem", anything
	}
	// SDKs send a token, too.
	fmt.Fprintf(&c.body, `{"ClientRequestToken":"%016x%016x","TransactItems":[`, rand.Uint64(), rand.Uint64())
	for i := range t.items {
		if i > 0 {
			c.body.WriteByte(',')
		}
		c.body.WriteString(`{"Put":`)
		c.put(tableOf(i%t.tables), peer.Key(uint64((first+i*(i+1))%t.keys)))
		c.body.WriteByte('}')
	}
	c.body.WriteString(`]}`)
	return "TransactWriteItems", anything
}
