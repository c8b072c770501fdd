package router

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const systemGroup = 5

// inBankWithClaims is inBank with a system table.
func inBankWithClaims(t *testing.T, clusterVersion command.ClusterVersion, test func(t *testing.T, b *bank, r *Router)) {
	inBank(t, clusterVersion, func(t *testing.T, b *bank, r *Router) {
		b.hold(systemGroup, "", "")
		b.update(func(x *catalog.Txn) {
			x.PutSystem(&catalog.Table{Table: schema.Table{ID: "system", Name: catalog.SystemTableName}, Status: catalog.Active})
			x.PutPartition(&catalog.Partition{Group: systemGroup, TableID: "system"})
		})
		test(t, b, r)
	})
}

// transfer is a request that moves money between two accounts. Accounts 0 and 1 share a partition, and so on.
type transfer struct{ from, to, n int }

func claimsOf(r *Router) *Claims {
	system := func(context.Context) (*catalog.Table, error) { return r.catalog.State().System, nil }
	return &Claims{Regional: r, SystemTable: system, Execute: r.Execute}
}

func (b *bank) sendAs(r *Router, token string, x transfer) error {
	txn := &command.Txn{Token: []byte(token), Digest: fmt.Append(nil, x)}
	return failure(r.ClaimAndTransact(context.Background(), claimsOf(r), b.move(x.from, x.to, x.n), txn))
}

func (b *bank) send(r *Router, x transfer) error { return b.sendAs(r, "token", x) }

// forEachPair runs a test with two requests that have no partition in common, or no primary's partition.
func forEachPair(t *testing.T, test func(t *testing.T, b *bank, r *Router, first, second transfer)) {
	for _, first := range []transfer{{0, 1, 1}, {0, 4, 1}} {
		for _, second := range []transfer{{2, 3, 2}, {2, 5, 2}} {
			t.Run(fmt.Sprint(first, second), func(t *testing.T) {
				inBankWithClaims(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) { test(t, b, r, first, second) })
			})
		}
	}
}

func TestTokenIsRefusedForOtherItems(t *testing.T) {
	forEachPair(t, func(t *testing.T, b *bank, r *Router, first, second transfer) {
		b.must(b.send(r, first))
		b.wantKind("other items", b.send(r, second), storage.IdempotentParameterMismatch)
		b.wantKind("other items whose condition fails", b.send(r, transfer{second.from, second.to, 99}), storage.IdempotentParameterMismatch)
		b.split(systemGroup, "\x80")
		b.split(2, "b")
		time.Sleep(10*time.Minute - time.Second)
		b.wantKind("other items after splits", b.send(r, second), storage.IdempotentParameterMismatch)
		b.must(b.send(r, first))
		b.wantBalance(r, 0, amount-1)
		b.wantBalance(r, 2, amount)

		time.Sleep(2 * time.Second)
		b.must(b.send(r, second))
		b.wantBalance(r, 2, amount-2)
	})
}

func TestCanceledRequestFreesItsToken(t *testing.T) {
	forEachPair(t, func(t *testing.T, b *bank, r *Router, first, second transfer) {
		first.n = amount + 1
		b.wantKind("an overdraft", b.send(r, first), storage.TransactionCanceled)
		b.must(b.send(r, second))
		b.must(b.sendAs(r, "deposit", transfer{1, 0, 1}))
		b.wantKind("the first request again", b.send(r, first), storage.IdempotentParameterMismatch)
		b.wantBalance(r, 0, amount+1)
	})
}

// A coordinator that stalls before its decision is like one that has died, except that it goes on afterwards.
func TestStalledRequestLosesItsToken(t *testing.T) {
	for _, secondCommits := range []bool{true, false} {
		forEachPair(t, func(t *testing.T, b *bank, r *Router, first, second transfer) {
			stalled, released, done := b.router(nil), make(chan struct{}), make(chan error)
			defer stalled.Close()
			stalled.dispatcher = intercepted{b.region, func(c *command.Command) {
				if c.Kind == command.Commit || c.Kind == command.Transact {
					<-released
				}
			}}
			go func() { done <- b.send(stalled, first) }()
			synctest.Wait()
			if secondCommits {
				b.must(b.send(r, second))
				close(released)
				b.wantKind("the stalled request", <-done, storage.IdempotentParameterMismatch)
				b.wantBalance(r, 0, amount)
			} else {
				second.n = amount + 1
				b.wantKind("an overdraft", b.send(r, second), storage.TransactionCanceled)
				close(released)
				b.must(<-done)
				b.wantBalance(r, 0, amount-1)
			}
		})
	}
}

func TestTokenOfADeletedTable(t *testing.T) {
	inBankWithClaims(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		gone := &catalog.Table{Table: schema.Table{ID: "gone"}}
		b.must(r.newClaim(claimsOf(r), []TableCommand{{Table: gone, Command: &command.Command{Key: []byte("a")}}}, testToken()).acquire(t.Context()))
		b.wantKind("other items", b.send(r, transfer{0, 1, 1}), storage.IdempotentParameterMismatch)
		time.Sleep(10 * time.Minute)
		b.must(b.send(r, transfer{0, 1, 1}))
	})
}

// withoutSystemTable is a region whose system table has no quorum.
type withoutSystemTable struct{ *region }

func (d withoutSystemTable) ExecuteAll(ctx context.Context, writes []dispatch.Write) []dispatch.Outcome {
	if writes[0].Target.Group == systemGroup {
		return []dispatch.Outcome{{Err: storage.Errorf(storage.Ambiguous, "no quorum")}}
	}
	return d.region.ExecuteAll(ctx, writes)
}

func TestOnlyRepeatsSucceedWithoutTheSystemTable(t *testing.T) {
	forEachPair(t, func(t *testing.T, b *bank, r *Router, first, second transfer) {
		b.must(b.send(r, first))
		time.Sleep(2 * releaseDelay)
		cutOff := b.router(nil)
		defer cutOff.Close()
		cutOff.dispatcher = withoutSystemTable{b.region}
		b.must(b.send(cutOff, first))
		b.wantKind("other items", b.send(cutOff, second), storage.Unavailable)
		if b.wantBalance(r, 2, amount); b.locked() {
			t.Error("a lock is left")
		}
		b.must(failure(cutOff.ClaimAndTransact(t.Context(), claimsOf(cutOff), b.move(2, 5, 1), nil)))
	})
}

// withoutLookups is a region that takes commands, but fails to look up tokens.
type withoutLookups struct{ *region }

func (withoutLookups) TokenUsed(context.Context, dispatch.Target, []byte, *command.Txn, int64) (bool, error) {
	return false, storage.Errorf(storage.Unavailable, "no leader")
}

// A retry finds the claim of a canceled request. Before it can revoke that, its twin commits at the same partition.
func TestRetryIsNotRefusedForItsOwnCommit(t *testing.T) {
	for _, lookups := range []bool{true, false} {
		inBankWithClaims(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
			b.wantKind("an overdraft", b.send(r, transfer{0, 1, amount + 1}), storage.TransactionCanceled)
			x, retry := transfer{0, 1, 1}, b.router(nil)
			defer retry.Close()
			if !lookups {
				retry.dispatcher = withoutLookups{b.region}
			}
			claims := claimsOf(retry)
			claims.Execute = func(ctx context.Context, t *catalog.Table, c *command.Command) (command.Result, error) {
				b.must(b.send(r, x))
				return retry.Execute(ctx, t, c)
			}
			txn := &command.Txn{Token: []byte("token"), Digest: fmt.Append(nil, x)}
			if err := failure(retry.ClaimAndTransact(t.Context(), claims, b.move(x.from, x.to, x.n), txn)); lookups {
				b.must(err)
			} else {
				b.wantKind("the retry", err, storage.Unavailable)
			}
			b.wantBalance(r, 0, amount-1)
		})
	}
}

func TestNoClaimsAtOlderClusterVersions(t *testing.T) {
	inBankWithClaims(t, command.VersionTokenClaims-1, func(t *testing.T, b *bank, r *Router) {
		r.dispatcher = intercepted{b.region, func(c *command.Command) {
			if clusterVersion := command.RequiredVersion(c.Append(nil)); clusterVersion >= command.VersionTokenClaims {
				t.Errorf("a command of kind %d needs cluster version %d", c.Kind, clusterVersion)
			}
		}}
		b.must(b.sendAs(r, "one", transfer{0, 1, 1}))
		b.must(b.sendAs(r, "two", transfer{0, 4, 1}))
	})
}

func TestClaimSharesTheRoundTripOfTheLocks(t *testing.T) {
	inBankWithClaims(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		r.dispatcher = distant{region: b.region}
		for _, x := range []transfer{{0, 1, 1}, {0, 4, 1}} {
			began := time.Now()
			if err := b.sendAs(r, fmt.Sprint(x), x); err != nil || time.Since(began) != 2*roundTrip {
				t.Errorf("%v took %v: %v", x, time.Since(began), err)
			}
		}
	})
}

// Five nodes send requests with one token at once, some of them equal. Commands are delayed, and in
// every other round some are lost.
func TestConcurrentRequestsWithOneToken(t *testing.T) {
	inBankWithClaims(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		var revocations atomic.Int64
		for seed := range uint64(200) {
			before, err := b.balances(r)
			b.must(err)
			requests, errs := b.race(seed, &revocations)
			time.Sleep(6 * time.Second)
			b.recover(r)
			after, err := b.balances(r)
			b.must(err)
			winner := slices.IndexFunc(requests, func(x transfer) bool {
				want := slices.Clone(before)
				want[x.from], want[x.to] = want[x.from]-x.n, want[x.to]+x.n
				return slices.Equal(after, want)
			})
			if winner < 0 && (!slices.Equal(before, after) || seed%2 == 0) {
				t.Fatalf("seed %d: %v have changed %v into %v: %v", seed, requests, before, after, errs)
			}
			for i, err := range errs {
				won := winner >= 0 && requests[i] == requests[winner]
				switch kind := storage.KindOf(err); {
				case err == nil && won, kind == storage.IdempotentParameterMismatch && winner >= 0 && !won:
				case kind == storage.TransactionCanceled && !won:
				case kind == storage.TransactionInProgress && requests[i].n > amount: // it has met a twin's cancellation, or a lock
				case seed%2 == 0, err == nil, kind == storage.IdempotentParameterMismatch, kind == storage.TransactionCanceled:
					t.Errorf("seed %d: request %d of %v got %v, and number %d has committed", seed, i, requests, err, winner)
				}
			}
			if winner >= 0 {
				x := requests[winner]
				b.must(failure(r.Transact(t.Context(), b.move(x.to, x.from, x.n), nil)))
				time.Sleep(2 * releaseDelay)
			}
		}
		if revocations.Load() < 200 {
			t.Errorf("only %d requests have met another's claim", revocations.Load())
		}
	})
}

// race runs one round of TestConcurrentRequestsWithOneToken. The first request can commit.
func (b *bank) race(seed uint64, revocations *atomic.Int64) (requests []transfer, errs []error) {
	choices := []transfer{{0, 1, 1}, {2, 3, 1}, {4, 5, 1}, {0, 4, 1}, {2, 5, 1}, {1, 3, 1}, {3, 2, 99}, {3, 4, 99}}
	requests, errs = make([]transfer, 5), make([]error, 5)
	var nodes sync.WaitGroup
	for i := range requests {
		var mu sync.Mutex
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		draw := func(n int) int {
			mu.Lock()
			defer mu.Unlock()
			return random.IntN(n)
		}
		requests[i] = choices[draw(min(6+i, len(choices)))]
		r := b.router(nil)
		r.dispatcher = lossy{b.region, func() (before, after bool) {
			time.Sleep(time.Duration(draw(1<<draw(15))) * time.Microsecond)
			n := draw(20)
			return seed%2 == 1 && n == 0, seed%2 == 1 && n == 1
		}}
		claims := claimsOf(r)
		claims.Execute = func(ctx context.Context, t *catalog.Table, c *command.Command) (command.Result, error) {
			revocations.Add(1)
			return r.Execute(ctx, t, c)
		}
		nodes.Go(func() {
			defer r.Close()
			x := requests[i]
			txn := &command.Txn{Token: fmt.Append(nil, seed), Digest: fmt.Append(nil, x)}
			errs[i] = failure(r.ClaimAndTransact(context.Background(), claims, b.move(x.from, x.to, x.n), txn))
			time.Sleep(2 * releaseDelay)
		})
	}
	nodes.Wait()
	return requests, errs
}
