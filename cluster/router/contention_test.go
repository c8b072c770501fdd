package router

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const roundTrip = 70 * time.Millisecond

// distant adds the delays of a strong table: the way to the leaders and back, and their round trip to a quorum.
type distant struct {
	*region
	oneWay time.Duration
}

func (d distant) ExecuteAll(ctx context.Context, writes []dispatch.Write) []dispatch.Outcome {
	time.Sleep(d.oneWay)
	defer time.Sleep(roundTrip + d.oneWay)
	return d.region.ExecuteAll(ctx, writes)
}

func (d distant) GetAll(ctx context.Context, t dispatch.Target, keys [][]byte) ([]layout.Record, error) {
	time.Sleep(d.oneWay)
	defer time.Sleep(roundTrip + d.oneWay)
	return d.region.GetAll(ctx, t, keys)
}

func (d distant) Get(ctx context.Context, t dispatch.Target, key []byte, consistent bool) (layout.Record, error) {
	time.Sleep(d.oneWay)
	defer time.Sleep(roundTrip + d.oneWay)
	return d.region.Get(ctx, t, key, consistent)
}

// contention is a load on two accounts. The clients are spread over nodes at the given distances from the leaders.
type contention struct {
	writers, readers int
	nodes            []time.Duration
}

// tally counts the outcomes of requests.
type tally struct{ ok, failed atomic.Int64 }

func (c contention) run(t *testing.T) (writes, reads *tally) {
	writes, reads = new(tally), new(tally)
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		var nodes []*Router
		for _, oneWay := range c.nodes {
			r := b.router(nil)
			r.dispatcher, r.crossRegion = distant{b.region, oneWay}, true
			defer r.Close()
			nodes = append(nodes, r)
		}
		var clients sync.WaitGroup
		end := time.Now().Add(time.Minute)
		repeat := func(client int, outcomes *tally, request func() error) {
			random := rand.New(rand.NewPCG(uint64(client), 0))
			for time.Now().Before(end) {
				time.Sleep(time.Millisecond + time.Duration(random.Int64N(int64(time.Millisecond))))
				if request() != nil {
					outcomes.failed.Add(1)
				} else if time.Now().Before(end) {
					outcomes.ok.Add(1)
				}
			}
		}
		for i := range c.writers {
			clients.Go(func() {
				repeat(i, writes, func() error {
					cmds := b.move(0, 4, 1)
					cmds[0].Command.Condition = nil
					return failure(nodes[i%len(nodes)].Transact(t.Context(), cmds, nil))
				})
			})
		}
		for i := range c.readers {
			clients.Go(func() {
				repeat(c.writers+i, reads, func() error {
					_, err := b.balances(nodes[i%len(nodes)])
					return err
				})
			})
		}
		clients.Wait()
	})
	t.Logf("%+v: %d writes, %d failed; %d reads, %d failed", c, writes.ok.Load(), writes.failed.Load(), reads.ok.Load(), reads.failed.Load())
	return writes, reads
}

var threeRegions = []time.Duration{0, roundTrip / 2, roundTrip / 2}

// The retries are random, so the bounds here are far from the usual results. The benchmark has the targets.
func TestContendedTransactionsCommit(t *testing.T) {
	for _, nodes := range [][]time.Duration{{0}, {0, 0, 0}, make([]time.Duration, 24)} {
		one, _ := contention{writers: 1, nodes: nodes}.run(t)
		if many, _ := (contention{writers: 24, nodes: nodes}).run(t); many.ok.Load() < one.ok.Load()/2 {
			t.Errorf("24 clients at %d nodes commit less than half as often as one", len(nodes))
		}
	}
}

func TestSnapshotsSucceedBesideAWriter(t *testing.T) {
	for _, readers := range []int{3, 24} {
		writes, reads := contention{writers: 1, readers: readers, nodes: threeRegions}.run(t)
		if reads.ok.Load() <= 4*reads.failed.Load() || writes.ok.Load() <= 4*writes.failed.Load() {
			t.Errorf("with %d readers, more than a fifth of the reads or writes fail", readers)
		}
	}
}

func TestRoundTripsWithoutContention(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		r.dispatcher, r.crossRegion = distant{region: b.region}, true
		for i, c := range []struct{ to, amount, trips int }{{1, 1, 1}, {1, 99, 1}, {4, 1, 2}, {4, 99, 2}} {
			began := time.Now()
			res, err := r.Transact(t.Context(), b.move(0, c.to, c.amount), &command.Txn{Token: []byte{byte(i)}, Digest: []byte("digest")})
			if took := time.Since(began); err != nil || res.Applied != (c.amount == 1) || took != time.Duration(c.trips)*roundTrip {
				t.Errorf("%+v took %v: %v, %v", c, took, err, res.Err)
			}
			time.Sleep(time.Second)
		}
		began := time.Now()
		if _, err := b.balances(r); err != nil || time.Since(began) != 2*roundTrip {
			t.Errorf("a snapshot took %v: %v", time.Since(began), err)
		}
		if len(r.queues.occupied) > 0 {
			t.Errorf("%d queues are left", len(r.queues.occupied))
		}
	})
}

func TestWaitingTransactionDoesNotBlockItsOtherItems(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		b.lockItems(r, b.move(4, 5, 1))
		var waiting sync.WaitGroup
		defer waiting.Wait()
		waiting.Go(func() {
			b.wantKind("the transfer to a locked item", failure(r.Transact(t.Context(), b.move(0, 4, 1), nil)), storage.TransactionCanceled)
		})
		synctest.Wait()
		b.must(failure(r.Transact(t.Context(), b.move(0, 2, 1), nil)))
	})
}

func TestOrderedLockingReportsEveryFailedCondition(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		cmds := []TableCommand{b.move(4, 0, 99)[0], b.move(0, 4, 99)[0]}
		x, err := r.begin(cmds, nil)
		b.must(err)
		order := newLockOrder(cmds)
		order.contended[1] = true
		res, err := x.prepare(t.Context(), r, order)
		b.must(err)
		for i := range cmds {
			b.wantKind("the reason", errorOf(&res.Results[i]), storage.ConditionalCheckFailed)
		}
	})
}

func TestReadNoticesThatItHasLostALock(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		slow := b.router(nil)
		defer slow.Close()
		slow.dispatcher = intercepted{b.region, func(c *command.Command) {
			if c.Kind == command.Check && string(c.Key) == "e" {
				time.Sleep(2 * machine.LockTimeout * time.Millisecond)
				b.recover(r)
			}
		}}
		if found, err := slow.lockedSnapshot(t.Context(), allHot(b.keys...)); found != nil || err != nil {
			t.Errorf("%d items, %v", len(found), err)
		}
		if synctest.Wait(); b.locked() {
			t.Error("the read has left locks")
		}
	})
}

func TestQueuesDelayOnlyCompetingTransactions(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		r.dispatcher, r.crossRegion = distant{region: b.region}, true
		var clients sync.WaitGroup
		start := func(n int, cmds []TableCommand, want storage.Kind) {
			for range n {
				clients.Go(func() { b.wantKind("a transfer", failure(r.Transact(t.Context(), cmds, nil)), want) })
			}
			synctest.Wait()
		}
		began := time.Now()
		start(24, []TableCommand{b.move(0, 4, 99)[0], b.move(4, 0, 99)[0]}, storage.TransactionCanceled)
		if clients.Wait(); time.Since(began) > 3*roundTrip {
			t.Errorf("24 failed conditions took %v", time.Since(began))
		}

		defer clients.Wait()
		start(8, b.move(0, 4, 1), storage.Other)
		start(1, b.move(0, 2, 1), storage.Other)
		began = time.Now()
		if b.must(failure(r.Transact(t.Context(), b.move(2, 5, 1), nil))); time.Since(began) > 2*roundTrip {
			t.Errorf("a transfer that shares an item with a waiting one took %v", time.Since(began))
		}
	})
}

func TestSnapshotOfOneChangingPartitionTakesNoLocks(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		reader := b.router(nil)
		defer reader.Close()
		reader.dispatcher = distant{region: b.region}
		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() { b.wantBalance(reader, 0, amount-1) }) // as in the second round
		time.Sleep(roundTrip / 2)
		for range amount {
			if b.locked() {
				t.Error("the read has locked an item")
			}
			b.must(failure(r.Transact(t.Context(), b.move(0, 1, 1), nil)))
			time.Sleep(roundTrip)
		}
	})
}

func TestLockingReadsLeaveMostOfTheTimeToWriters(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		r.dispatcher, r.crossRegion = distant{region: b.region}, true
		var readers sync.WaitGroup
		end := time.Now().Add(10 * time.Second)
		for _, own := range b.keys[2:] {
			readers.Go(func() {
				for time.Now().Before(end) {
					if _, err := r.lockedSnapshot(t.Context(), allHot(b.keys[0], own)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		var locked time.Duration
		for ; time.Now().Before(end); time.Sleep(time.Millisecond) {
			if b.part(2).Locked() {
				locked += time.Millisecond
			}
		}
		if readers.Wait(); locked == 0 || locked > 3*time.Second {
			t.Errorf("the item was locked for %v of 10 s", locked)
		}
	})
}

func allHot(keys ...TableKey) *snapshotRead {
	return &snapshotRead{keys: keys, hot: slices.Repeat([]bool{true}, len(keys))}
}

func TestLockingReadValidatesItsUnlockedItems(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		read := &snapshotRead{keys: b.keys, hot: []bool{0: true, 1: true, accounts - 1: false}}
		last, _, err := r.getAll(t.Context(), b.keys)
		b.must(err)
		read.observe(last)
		b.must(failure(r.Transact(t.Context(), b.move(2, 3, 1), nil)))
		if found, err := r.lockedSnapshot(t.Context(), read); found == nil || err != nil {
			t.Errorf("after a change during the wait for the locks: %d items, %v", len(found), err)
		}
		synctest.Wait()

		held := b.lockItems(r, b.move(0, 1, 0))
		b.must(failure(r.Transact(t.Context(), b.move(2, 3, 1), nil)))
		_, err = r.readUnderLocks(t.Context(), read, held.id)
		b.wantKind("a changed item", err, storage.TransactionConflict)
		b.commitOnly(r, b.move(2, 4, 1))
		for range 2 {
			_, err = r.readUnderLocks(t.Context(), read, held.id)
			b.wantKind("an unfinished commit", err, storage.TransactionConflict)
		}
	})
}
