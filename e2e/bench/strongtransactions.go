package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// strong-transactions: in the leaders' region, a transaction on strong tables takes at most 1.3 round trips (p50)
// within one partition, and 2.5 across two. Items that a lost region had locked are writable again within 10 s.

const (
	// strongTables have one partition each, so an item's table determines its partition.
	strongTables          = 2
	strongTransactionRate = 10
	// Leaders follow clients that send attractRate requests a second for attractTime.
	attractRate = 100
	attractTime = 7 * time.Second
	// lockingClients run transactions for lockingTime before their region is killed.
	lockingClients = 32
	lockingTime    = time.Second
)

func durationOfStrongTransactions(l *lab) time.Duration {
	return 15*time.Second + time.Duration(l.rounds)*(4*(attractTime+l.duration)+15*time.Second)
}

// transactionWorld is three regions with strong tables. The first coordinates the transactions, and leads.
type transactionWorld struct {
	*world
	coordinator, survivor *dynamodb.Client
}

func startTransactionWorld(ctx context.Context, l *lab, roundTrip time.Duration) (*transactionWorld, error) {
	regions, err := l.startWorld(ctx, roundTrip/2, worldRegions, "--partitions", "1", noLoadSplits)
	if err != nil {
		return nil, err
	}
	w := &transactionWorld{regions, regions.ends[0].client(0), regions.ends[1].client(0)}
	tag := types.Tag{Key: aws.String(catalog.StrongExtensionsTag), Value: aws.String(catalog.ExtensionsEnabled)}
	for n := range strongTables {
		if _, err := w.createStrongTable(ctx, tableOf(n), false, tag); err != nil {
			return nil, err
		}
	}
	return w, nil
}

func measureStrongTransactions(ctx context.Context, l *lab) error {
	w, err := startTransactionWorld(ctx, l, strongRoundTrip)
	if err != nil {
		return err
	}
	if err := w.latencies(ctx, l); err != nil {
		return err
	}
	return w.lockRecoveries(ctx, l)
}

// tableItem identifies an item.
type tableItem struct{ table, pk string }

// itemPair returns two items, in one partition or in two.
func itemPair(name string, partitions int) []tableItem {
	return []tableItem{{tableOf(0), name + "-a"}, {tableOf(partitions - 1), name + "-b"}}
}

func (i tableItem) key() map[string]types.AttributeValue {
	return map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: i.pk}}
}

// changed returns the item with a new value.
func (i tableItem) changed() map[string]types.AttributeValue {
	it := i.key()
	it["v"] = &types.AttributeValueMemberS{Value: time.Now().String()}
	return it
}

func (i tableItem) put(ctx context.Context, c *dynamodb.Client) error {
	_, err := c.PutItem(ctx, &dynamodb.PutItemInput{TableName: &i.table, Item: i.changed()}, once)
	return err
}

func writeItems(ctx context.Context, c *dynamodb.Client, items []tableItem) error {
	var in dynamodb.TransactWriteItemsInput
	for _, i := range items {
		in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Put: &types.Put{TableName: &i.table, Item: i.changed()}})
	}
	_, err := c.TransactWriteItems(ctx, &in, once)
	return err
}

func readItems(ctx context.Context, c *dynamodb.Client, items []tableItem) error {
	var in dynamodb.TransactGetItemsInput
	for _, i := range items {
		in.TransactItems = append(in.TransactItems, types.TransactGetItem{Get: &types.Get{TableName: &i.table, Key: i.key()}})
	}
	out, err := c.TransactGetItems(ctx, &in, once)
	if err == nil && slices.ContainsFunc(out.Responses, func(r types.ItemResponse) bool { return len(r.Item) == 0 }) {
		return fmt.Errorf("one of the items %v is missing", items)
	}
	return err
}

// terms returns the Raft term of each partition. It fails unless each table has one, which the first region leads.
func (w *transactionWorld) terms(ctx context.Context) (map[cluster.GroupID]uint64, error) {
	s, err := w.regions[0].Nodes[0].Status(ctx)
	if err != nil {
		return nil, err
	}
	terms := map[cluster.GroupID]uint64{}
	for _, t := range s.Tables {
		if len(t.Partitions) != 1 {
			return nil, fmt.Errorf("table %s has %d partitions instead of one", t.Name, len(t.Partitions))
		}
		p := t.Partitions[0]
		if !strings.HasSuffix(string(p.Leader), "@"+s.Region) || p.Term == 0 {
			return nil, fmt.Errorf("%s does not lead table %s: its leader is %q, in term %d", s.Region, t.Name, p.Leader, p.Term)
		}
		terms[p.Group] = p.Term
	}
	if len(terms) != strongTables {
		return nil, fmt.Errorf("the tables have %d partitions instead of %d", len(terms), strongTables)
	}
	return terms, nil
}

// whileLeading makes all leaders move to the first region, calls f, and fails unless they have stayed there.
func (w *transactionWorld) whileLeading(ctx context.Context, f func() error) error {
	var before map[cluster.GroupID]uint64
	err := retry(ctx, func() error {
		_, err := openLoop(ctx, attractRate, attractTime, func(key string) error {
			return cmp.Or(loop.Map(itemPair("attract-"+key, strongTables), func(i tableItem) error { return i.put(ctx, w.coordinator) })...)
		})
		if err == nil {
			before, err = w.terms(ctx)
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	after, err := w.terms(ctx)
	if err == nil && !maps.Equal(before, after) {
		return errors.New("a partition held an election during the measurement")
	}
	return err
}

func (w *transactionWorld) latencies(ctx context.Context, l *lab) error {
	for _, m := range []struct {
		name       string
		request    func(context.Context, *dynamodb.Client, []tableItem) error
		partitions int
		target     judge.Target
	}{
		{"TransactWriteItems within one partition", writeItems, 1, judge.AtMost(1.3)},
		{"TransactWriteItems across two partitions", writeItems, 2, judge.AtMost(2.5)},
		{"TransactGetItems within one partition", readItems, 1, judge.Target{}},
		{"TransactGetItems across two partitions", readItems, 2, judge.Target{}},
	} {
		var medians, trips []float64
		for n := range l.rounds {
			l.progress.say("round %d of %d: %s", n+1, l.rounds, m.name)
			err := w.whileLeading(ctx, func() error {
				trip, err := w.wan.RoundTrip()
				if err != nil {
					return err
				}
				median, err := openLoop(ctx, strongTransactionRate, l.duration, func(key string) error { return m.request(ctx, w.coordinator, itemPair(key, m.partitions)) })
				medians, trips = append(medians, median), append(trips, trip.Seconds()*1e3)
				return err
			})
			if err != nil {
				return fmt.Errorf("%s: %w", m.name, err)
			}
		}
		l.tell(judge.Beside(l.goal, m.name+": p50", "ms", medians, "round trip", trips, m.target))
	}
	return nil
}

// lockRecoveries judges the slowest trial, because the goal is a bound.
func (w *transactionWorld) lockRecoveries(ctx context.Context, l *lab) error {
	const name = "locked items are writable: the leaders' region killed"
	var seconds []float64
	var locks []int64
	for n := range l.rounds {
		l.progress.say("trial %d of %d: %s", n+1, l.rounds, name)
		items, killed, err := w.killCoordinator(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		locked, err := w.overwrite(ctx, items)
		seconds, locks = append(seconds, time.Since(killed).Seconds()), append(locks, locked)
		if err == nil && locked == 0 {
			err = errors.New("no put met a lock")
		}
		if err := errors.Join(err, w.regions[0].Start(ctx)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	l.tell(judge.Alone(l.goal, name, "s", []float64{slices.Max(seconds)}, judge.AtMost(10)).With("slowest of %.2f, with %d items found locked", seconds, locks))
	return nil
}

// killCoordinator kills the first region while it leads and has transactions in flight. It returns their items.
func (w *transactionWorld) killCoordinator(ctx context.Context) (items []tableItem, killed time.Time, err error) {
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err = w.whileLeading(ctx, func() error {
		for n := range lockingClients {
			pair := itemPair(strconv.Itoa(n), strongTables)
			items = append(items, pair...)
			clients.Go(func() {
				for ctx.Err() == nil {
					_ = writeItems(ctx, w.coordinator, pair) // only the locks matter, and overwrite counts them
				}
			})
			// Staggered clients are in different phases of their commits.
			loop.Sleep(ctx, lockingTime/lockingClients)
		}
		return nil
	})
	if err != nil {
		return nil, killed, err
	}
	killed = time.Now()
	return items, killed, w.regions[0].Kill()
}

// overwrite puts items in a surviving region until all are acknowledged. It returns how many were refused for a
// lock, which only the lost region can have left.
func (w *transactionWorld) overwrite(ctx context.Context, items []tableItem) (int64, error) {
	var locked atomic.Int64
	errs := loop.Map(items, func(i tableItem) error {
		count := sync.OnceFunc(func() { locked.Add(1) })
		return retry(ctx, func() error {
			err := i.put(ctx, w.survivor)
			if errors.As(err, new(*types.TransactionConflictException)) {
				count()
			}
			return err
		})
	})
	return locked.Load(), cmp.Or(errs...)
}
