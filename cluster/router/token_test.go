package router

import (
	"cmp"
	"context"
	"fmt"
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
)

// inBank runs a test on virtual time, with a node that has no faults.
func inBank(t *testing.T, clusterVersion command.ClusterVersion, test func(t *testing.T, b *bank, r *Router)) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		b.update(func(x *catalog.Txn) {
			region := b.catalog.State().Region
			region.Level = clusterVersion
			x.PutRegion(&region)
		})
		r := b.router(nil)
		defer r.Close()
		test(t, b, r)
	})
}

// intercepted calls before ahead of each command, and sends the commands in parallel.
type intercepted struct {
	*region
	before func(*command.Command)
}

func (d intercepted) ExecuteAll(ctx context.Context, writes []dispatch.Write) []dispatch.Outcome {
	outcomes := make([]dispatch.Outcome, len(writes))
	var wg sync.WaitGroup
	for i, w := range writes {
		wg.Go(func() {
			d.before(w.Command)
			outcomes[i] = d.region.ExecuteAll(ctx, writes[i:i+1])[0]
		})
	}
	wg.Wait()
	return outcomes
}

func testToken() *command.Txn { return &command.Txn{Token: []byte("token"), Digest: []byte("digest")} }

func failure(res command.Result, err error) error { return cmp.Or(err, errorOf(&res)) }

func (b *bank) wantKind(what string, err error, want storage.Kind) {
	b.t.Helper()
	if storage.KindOf(err) != want {
		b.t.Errorf("%s: %v, want %v", what, err, want)
	}
}

func (b *bank) wantBalance(r *Router, account, want int) {
	b.t.Helper()
	if all, err := b.balances(r); err != nil || all[account] != want {
		b.t.Errorf("the balances are %v, want %d in account %d: %v", all, want, account, err)
	}
}

// stall starts a transaction on a node with a clock offset, and holds back some of its commands until resume is called.
func (b *bank) stall(cmds []TableCommand, skew time.Duration, held func(*command.Command) bool) (resume func() error) {
	r, released, done := b.router(nil), make(chan struct{}), make(chan error)
	r.now = func() (time.Time, error) { return time.Now().Add(skew), nil }
	r.dispatcher = intercepted{b.region, func(c *command.Command) {
		if held(c) {
			<-released
		}
	}}
	go func() { done <- failure(r.Transact(context.Background(), cmds, testToken())) }()
	synctest.Wait()
	return func() error {
		defer r.Close()
		close(released)
		return <-done
	}
}

func TestRetryMeetsItsOwnLock(t *testing.T) {
	for name, held := range map[string]func(*command.Command) bool{
		"primary":   func(c *command.Command) bool { return string(c.Key) == "e" },
		"secondary": func(c *command.Command) bool { return string(c.Key) == "a" },
		"both":      func(c *command.Command) bool { return c.Kind == command.Commit },
	} {
		for _, clusterVersion := range []command.ClusterVersion{command.MinVersion, command.NewestVersion} {
			t.Run(fmt.Sprint(name, clusterVersion), func(t *testing.T) {
				inBank(t, clusterVersion, func(t *testing.T, b *bank, r *Router) {
					resume := b.stall(b.move(0, 4, 3), 0, held)
					b.wantKind("the retry", failure(r.Transact(t.Context(), b.move(0, 4, 3), testToken())), storage.TransactionInProgress)
					if name != "secondary" {
						_, _, err := r.ReplayOrCancel(t.Context(), b.move(0, 4, 3), testToken())
						b.wantKind("a throttled retry", err, storage.TransactionInProgress)
					}
					b.must(resume())
					b.must(failure(r.Transact(t.Context(), b.move(0, 4, 3), testToken())))
					b.wantBalance(r, 0, amount-3)
				})
			})
		}
	}
}

// cancellations make a retry of a transfer of 3 from account 0 fail, and then remove the cause.
var cancellations = map[string]func(b *bank, r *Router, cmds []TableCommand){
	"condition": func(b *bank, r *Router, cmds []TableCommand) {
		b.must(failure(r.Transact(b.t.Context(), b.move(0, 1, amount), nil)))
		b.wantKind("the retry", failure(r.Transact(b.t.Context(), cmds, testToken())), storage.TransactionCanceled)
		b.must(failure(r.Transact(b.t.Context(), b.move(1, 0, amount), nil)))
	},
	"conflict": func(b *bank, r *Router, cmds []TableCommand) {
		other := b.lockItems(r, b.move(0, 2, 1))
		b.wantKind("the retry", failure(r.Transact(b.t.Context(), cmds, testToken())), storage.TransactionCanceled)
		other.abort(b.t.Context(), r)
	},
	"throttled": func(b *bank, r *Router, cmds []TableCommand) {
		if _, found, err := r.ReplayOrCancel(b.t.Context(), cmds, testToken()); found || err != nil {
			b.t.Errorf("the retry: found %t, %v", found, err)
		}
	},
}

func (b *bank) lockItems(r *Router, cmds []TableCommand) *transaction {
	x, err := r.begin(cmds, nil)
	b.must(err)
	b.must(failure(x.prepare(b.t.Context(), r, newLockOrder(cmds))))
	return x
}

func TestCancellationStopsEarlierRequests(t *testing.T) {
	for name, cancel := range cancellations {
		for _, c := range []struct {
			to            int // account 1 is in the partition of account 0
			timeout, skew time.Duration
		}{{1, time.Millisecond, 0}, {4, time.Millisecond, 0}, {4, 2 * replySlack, 10 * time.Second}} {
			t.Run(fmt.Sprint(name, c), func(t *testing.T) {
				inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
					resume := b.stall(b.move(0, c.to, 3), c.skew, func(*command.Command) bool { return true })
					queued := WithArrival(t.Context(), time.Now())
					time.Sleep(c.timeout)
					cancel(b, r, b.move(0, c.to, 3))
					b.wantKind("a delayed request", resume(), storage.TransactionInProgress)
					b.wantKind("a queued request", failure(r.Transact(queued, b.move(0, c.to, 3), testToken())), storage.TransactionInProgress)
					b.wantBalance(r, 0, amount)
					for range 2 {
						b.must(failure(r.Transact(t.Context(), b.move(0, c.to, 3), testToken())))
						b.wantBalance(r, 0, amount-3)
					}
				})
			})
		}
	}
}

func TestCanceledTokenRunsAgainOverASlowLink(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		r.dispatcher = distant{b.region, 200 * time.Millisecond}
		r.now = func() (time.Time, error) { return time.Now().Add(-time.Second), nil }
		for _, to := range []int{1, 1, 4, 4} {
			b.wantKind("an overdraft", failure(r.Transact(t.Context(), b.move(0, to, amount+1), testToken())), storage.TransactionCanceled)
		}
	})
}

func TestCancellationIsNotReportedUnlessRecorded(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, _ *Router) {
		var sent atomic.Int64
		r := b.router(func() (before, after bool) { return sent.Add(1) > 2, false })
		b.wantKind("an overdraft", failure(r.Transact(t.Context(), b.move(0, 4, amount+1), testToken())), storage.Ambiguous)
	})
}

// fullDisks refuses all commands.
type fullDisks struct{ *region }

func (fullDisks) ExecuteAll(_ context.Context, writes []dispatch.Write) []dispatch.Outcome {
	return slices.Repeat([]dispatch.Outcome{{Err: storage.Errorf(storage.Full, "full")}}, len(writes))
}

func TestRetryOnFullDisks(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		r.dispatcher = fullDisks{b.region}
		send := func() error { return failure(r.Transact(t.Context(), b.move(0, 4, 3), testToken())) }
		b.wantKind("an unused token", send(), storage.Full)
		resume := b.stall(b.move(0, 4, 3), 0, func(c *command.Command) bool { return c.Kind == command.Commit })
		b.wantKind("before the commit", send(), storage.TransactionInProgress)
		b.must(resume())
		b.must(send())
	})
}
