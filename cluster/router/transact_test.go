package router

import (
	"cmp"
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// bank holds accounts in three partitions, with equal opening balances.
type bank struct {
	*region
	table *catalog.Table
	keys  []TableKey
}

const (
	accounts = 6
	amount   = 10
)

func newBank(t *testing.T) *bank {
	b := &bank{region: newRegion(t)}
	b.record(&catalog.Partition{Group: 2, Hi: []byte("c")}, &catalog.Partition{Group: 3, Lo: []byte("c"), Hi: []byte("e")}, &catalog.Partition{Group: 4, Lo: []byte("e")})
	b.hold(2, "", "c")
	b.hold(3, "c", "e")
	b.hold(4, "e", "")
	r := b.router(nil)
	b.table, _ = r.Table("t")
	for i := range accounts {
		key := []byte{'a' + byte(i)}
		b.keys = append(b.keys, TableKey{Table: b.table, Key: key})
		it := item.Encode(item.NewItem(item.Attribute{Name: "n", Value: item.Num(item.NumberFromInt(amount))}))
		if res, err := r.Execute(t.Context(), b.table, &command.Command{Kind: command.Put, Key: key, Item: it}); err != nil || res.Err != nil {
			t.Fatal(err, res.Err)
		}
	}
	return b
}

// router returns a router whose commands may be lost.
func (b *bank) router(lose func() (before, after bool)) *Router {
	now := func() (time.Time, error) { return time.Now(), nil }
	return &Router{catalog: b.catalog, dispatcher: lossy{b.region, lose}, now: now}
}

// lossy drops some commands or their replies.
type lossy struct {
	*region
	lose func() (before, after bool)
}

func (l lossy) ExecuteAll(ctx context.Context, writes []dispatch.Write) []dispatch.Outcome {
	outcomes := make([]dispatch.Outcome, len(writes))
	for i := range writes {
		var before, after bool
		if l.lose != nil {
			before, after = l.lose()
		}
		if !before {
			outcomes[i] = l.region.ExecuteAll(ctx, writes[i:i+1])[0]
		}
		if before || after {
			outcomes[i] = dispatch.Outcome{Err: storage.Errorf(storage.Ambiguous, "lost")}
		}
	}
	return outcomes
}

// move is a transfer of an amount from one account to another.
func (b *bank) move(from, to, n int) []TableCommand {
	add := func(at, n int) TableCommand {
		values := &expr.Bindings{Values: map[string]item.Value{":n": item.Num(item.NumberFromInt(int64(n))), ":least": item.Num(item.NumberFromInt(int64(-n)))}}
		u, err := expr.ParseUpdate("ADD n :n", values)
		if err != nil {
			b.t.Fatal(err)
		}
		c, err := expr.ParseCondition("n >= :least", values)
		if err != nil {
			b.t.Fatal(err)
		}
		return TableCommand{Table: b.table, Command: &command.Command{Kind: command.Update, Key: b.keys[at].Key, Update: u, Condition: c}}
	}
	return []TableCommand{add(from, -n), add(to, n)}
}

// balances reads a snapshot of all accounts.
func (b *bank) balances(r *Router) ([]int, error) {
	found, err := r.GetAll(context.Background(), b.keys)
	if err != nil {
		return nil, err
	}
	all := make([]int, len(found))
	total := 0
	for i, s := range found {
		v, _, err := s.Item.Attribute("n")
		if err != nil {
			return nil, err
		}
		if all[i], err = strconv.Atoi(v.Number().String()); err != nil {
			return nil, err
		}
		total += all[i]
	}
	if total != accounts*amount {
		b.t.Errorf("the accounts hold %v: %d in all", all, total)
	}
	return all, nil
}

// recover runs the periodic transaction recovery of the partition leaders.
func (b *bank) recover(r *Router) {
	for id := cluster.GroupID(2); id <= 4; id++ {
		held, decided, err := b.part(id).Abandoned(time.Now().Add(-5 * time.Second).UnixMilli())
		if err != nil {
			b.t.Error(err)
		}
		if err := r.Recover(context.Background(), b.table, held, decided); err != nil {
			b.t.Error(err)
		}
	}
}

func (b *bank) locked() bool {
	return b.part(2).Locked() || b.part(3).Locked() || b.part(4).Locked()
}

// TestCoordinatorDies crashes a coordinator before and after each step. The transfer is
// atomic, readers see a single outcome throughout, and no lock remains.
func TestCoordinatorDies(t *testing.T) {
	moved := 0
	for steps := range 9 {
		for _, answered := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				b := newBank(t)
				defer b.close()
				var taken atomic.Int64
				mortal := b.router(func() (before, after bool) {
					n := int(taken.Add(1))
					return n > steps && (answered || n > steps+1), n > steps
				})
				healthy := b.router(nil)
				_, _ = mortal.Transact(t.Context(), b.move(0, 4, 7), nil)
				mortal.Close()
				first, err := b.balances(healthy)
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(6 * time.Second)
				b.recover(healthy)
				last, err := b.balances(healthy)
				if err != nil || b.locked() {
					t.Errorf("after %d steps: %v, locked %v", steps, err, b.locked())
				}
				if first[0] == amount-7 {
					moved++
					if last[0] != first[0] {
						t.Errorf("after %d steps: %v has become %v", steps, first, last)
					}
				}
			})
		}
	}
	if moved == 0 || moved == 18 {
		t.Errorf("the money was moved %d times of 18", moved)
	}
}

// TestBank runs concurrent transfers and reads across partitions, with delayed and lost commands.
func TestBank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		var wg sync.WaitGroup
		var mu sync.Mutex
		done, reads := 0, 0
		for node := range 4 {
			random := rand.New(rand.NewPCG(uint64(node), 1))
			var lock sync.Mutex
			r := b.router(func() (before, after bool) {
				lock.Lock()
				n, wait := random.IntN(100), time.Duration(random.IntN(3000))*time.Microsecond
				lock.Unlock()
				time.Sleep(wait)
				return n == 0, n == 1
			})
			wg.Go(func() {
				defer r.Close()
				for range 100 {
					lock.Lock()
					from, to, n := random.IntN(accounts), random.IntN(accounts), random.IntN(5)
					lock.Unlock()
					if from == to {
						continue
					}
					res, err := r.Transact(t.Context(), b.move(from, to, n), nil)
					mu.Lock()
					if err == nil && res.Err == nil {
						done++
					}
					mu.Unlock()
					_, err = b.balances(r)
					mu.Lock()
					if err == nil {
						reads++
					}
					mu.Unlock()
				}
			})
		}
		wg.Wait()
		time.Sleep(6 * time.Second)
		healthy := b.router(nil)
		b.recover(healthy)
		if _, err := b.balances(healthy); err != nil || b.locked() {
			t.Errorf("in the end: %v, locked %v", err, b.locked())
		}
		if done < 50 || reads < 50 {
			t.Errorf("%d transactions and %d reads were done", done, reads)
		}
		t.Logf("%d transactions, %d reads", done, reads)
	})
}

// TestTransactionsByToken submits one token from several nodes at once. It is applied once.
func TestTransactionsByToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		token := &command.Txn{Token: []byte("token"), Digest: []byte("digest")}
		var wg sync.WaitGroup
		var mu sync.Mutex
		applied := 0
		for node := range 4 {
			r := b.router(func() (before, after bool) {
				time.Sleep(time.Duration(node+1) * time.Millisecond)
				return false, false
			})
			wg.Go(func() {
				defer r.Close()
				res, err := r.Transact(t.Context(), b.move(0, 4, 7), token)
				if err != nil || res.Err != nil || len(res.Results) != 2 || res.Results[1].NewSize == 0 {
					t.Errorf("%+v, %v", res, err)
				}
				mu.Lock()
				defer mu.Unlock()
				if res.Applied {
					applied++
				}
			})
		}
		wg.Wait()
		r := b.router(nil)
		if all, err := b.balances(r); err != nil || applied != 1 || all[0] != amount-7 {
			t.Errorf("applied %d times: %v, %v", applied, all, err)
		}
		token.Digest = []byte("other")
		for _, other := range [][]TableCommand{b.move(0, 4, 7), b.move(4, 0, 7), b.move(2, 0, 1), b.move(0, 1, 1)} {
			if res, err := r.Transact(t.Context(), other, token); storage.KindOf(cmp.Or(err, errorOf(&res))) != storage.IdempotentParameterMismatch {
				t.Errorf("the token of something else: %v", err)
			}
		}
	})
}

// A retry succeeds while another transaction has locked the item with its token, whether or not its conditions still hold.
func TestRetryMeetsALockedPrimary(t *testing.T) {
	for _, moved := range []int{1, amount} {
		synctest.Test(t, func(t *testing.T) {
			b := newBank(t)
			defer b.close()
			b.update(func(x *catalog.Txn) {
				region := b.catalog.State().Region
				region.Level = command.MinVersion
				x.PutRegion(&region)
			})
			r, token := b.router(nil), &command.Txn{Token: []byte("token"), Digest: []byte("digest")}
			defer r.Close()
			res, err := r.Transact(t.Context(), b.move(4, 0, moved), token)
			b.must(cmp.Or(err, errorOf(&res)))
			time.Sleep(2 * releaseDelay)
			b.lockItems(r, b.move(0, 2, 1))

			if res, err := r.Transact(t.Context(), b.move(4, 0, moved), token); err != nil || res.Err != nil || res.Applied {
				t.Errorf("the retry of a transfer of %d: %v, %v, applied: %t", moved, err, res.Err, res.Applied)
			}
			token.Token = []byte("unused")
			if res, err := r.Transact(t.Context(), b.move(4, 0, moved), token); err != nil || storage.KindOf(errorOf(&res)) != storage.TransactionCanceled {
				t.Errorf("a new transfer of %d: %v, %v", moved, err, res.Err)
			}
		})
	}
}

// Reads and writes resolve the locks of a committed transaction whose coordinator has died.
func TestReadsAndWritesMeetATransaction(t *testing.T) {
	for name, meet := range map[string]func(*bank, *Router) error{
		"get": func(b *bank, r *Router) error {
			s, err := r.Stored(context.Background(), b.table, b.keys[4].Key, true)
			if v, _, _ := s.Item.Attribute("n"); v.Number().String() != "17" {
				b.t.Errorf("the item has %v", v.Number())
			}
			return err
		},
		"page": func(b *bank, r *Router) error {
			p, err := r.Page(context.Background(), b.table, machine.PageRequest{Lo: b.keys[4].Key}, true)
			if v, _, _ := p.Items[0].Attribute("n"); v.Number().String() != "17" {
				b.t.Errorf("the page has %v", v.Number())
			}
			return err
		},
		"write": func(b *bank, r *Router) error {
			res, err := r.Execute(context.Background(), b.table, b.move(4, 0, 17)[0].Command)
			if res.Err != nil {
				b.t.Error(res.Err)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBank(t)
				defer b.close()
				var taken atomic.Int64 // two locks and the decision, and no more
				mortal := b.router(func() (before, after bool) { return taken.Add(1) > 3, false })
				if res, err := mortal.Transact(t.Context(), b.move(0, 4, 7), nil); err != nil || res.Err != nil {
					t.Fatal(res.Err, err)
				}
				mortal.Close()
				if err := meet(b, b.router(nil)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// TestTransactByAnOldCatalog routes transactions with a catalog that predates a partition split.
func TestTransactByAnOldCatalog(t *testing.T) {
	for name, others := range map[string]int{"together": 3, "apart": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBank(t)
				defer b.close()
				apart := []*catalog.Partition{{Group: 2, Hi: []byte("c")}, {Group: 3, Lo: []byte("c"), Hi: []byte("e")}, {Group: 4, Lo: []byte("e")}}
				b.record(&catalog.Partition{Group: 2}, &catalog.Partition{Group: 3, Lo: []byte("x"), Hi: []byte("y")}, &catalog.Partition{Group: 4, Lo: []byte("y")})
				refused := false
				b.refused = func() {
					refused = true
					go b.record(apart...)
				}
				r := b.router(nil)
				defer r.Close()
				if res, err := r.Transact(t.Context(), b.move(others, 2, 1), nil); err != nil || res.Err != nil || !refused {
					t.Errorf("%+v, %v", res, err)
				}
				if all, err := b.balances(r); err != nil || all[2] != amount+1 {
					t.Errorf("%v, %v", all, err)
				}
			})
		})
	}
}
