package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// transactions: a transaction over two partitions takes less than three times as long as a put, and puts keep 90 % of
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

func transactionCosts(l *lab) *comparison {
	c := &comparison{}
	add := func(on *setup, t transaction) (alone, many *loadCase) {
		name := fmt.Sprintf("%s, %v", on.name, t)
		return c.add(name+", one client", on, l.clients(1, t.write)), c.add(name, on, l.clients(transactingClients, t.write))
	}
	region := &setup{name: "this build", create: createTables(5)}
	putAlone, putMany := add(region, single)
	alone, many := map[transaction]*loadCase{}, map[transaction]*loadCase{}
	for _, t := range transactions {
		var target judge.Target
		if t == twoApart {
			target = judge.Below(3)
		}
		alone[t], many[t] = add(region, t)
		c.figures = append(c.figures,
			figure{t.String() + ", one client: p50", "ms", series.p50, alone[t], "a put", putAlone, target},
			figure{fmt.Sprintf("%v, %d clients", t, transactingClients), "op/s", series.perSecond, many[t], "puts", putMany, judge.Target{}})
	}
	few := c.add(fmt.Sprintf("%v, among %d items", contended, 2*fewKeys), region, l.clients(transactingClients, contended.write))
	allPut := c.add("puts beside puts", region, l.putsBeside(single))
	mixed := c.add("puts, every tenth client makes transactions", region, l.putsBeside(twoApart))
	c.figures = append(c.figures,
		figure{few.name, "op/s", series.perSecond, few, "among many", many[twoApart], judge.Target{}},
		figure{mixed.name, "op/s", series.perSecond, mixed, "all put", allPut, judge.AtLeast(0.9)})
	if l.settings.previous == "" {
		return c
	}
	earlier := &setup{name: earlierRelease, previous: true, create: createTables(2)}
	for _, t := range transactions[:2] {
		earlierAlone, earlierMany := add(earlier, t)
		c.figures = append(c.figures,
			figure{t.String() + ": p50 of one client", "ms", series.p50, alone[t], earlierRelease, earlierAlone, judge.Target{}},
			figure{t.String() + ": maximum", "op/s", series.perSecond, many[t], earlierRelease, earlierMany, judge.Target{}},
			figure{t.String() + ": CPU time", "µs", series.serverCPU, many[t], earlierRelease, earlierMany, judge.Target{}})
	}
	return c
}

// createTables creates the first n tables of tableOf.
func createTables(n int) func(*endpoints, context.Context) error {
	return func(e *endpoints, ctx context.Context) (err error) {
		for i := 0; err == nil && i < n; i++ {
			err = e.createTable(ctx, tableOf(i))
		}
		return err
	}
}

func tableOf(n int) string { return fmt.Sprint(table, "-", n) }

// putsBeside measures clients that put while others do something else.
func (l *lab) putsBeside(other transaction) loadFunc {
	return func(ctx context.Context, e endpoints) (load.Sample, error) {
		var others errgroup.Group
		others.Go(func() error {
			_, err := l.clients(otherClients, other.write)(ctx, e)
			return err
		})
		s, err := l.clients(transactingClients, single.write)(ctx, e)
		return s, errors.Join(err, others.Wait())
	}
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
