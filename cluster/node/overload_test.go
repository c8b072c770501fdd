package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// At a slow leader, a write succeeds or is refused without effect. Its outcome is never unknown.
func TestWritesToASlowPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		var slowCommits, slowReplies atomic.Bool
		r.tap = func(m transport.Message) (v transport.Verdict) {
			switch {
			case slowCommits.Load() && m.Reply && m.Method == transport.RaftAppend && m.Group != cluster.CatalogGroup:
				v.Delay = 400 * time.Millisecond
			case slowReplies.Load() && m.Reply && m.Method == transport.Execute:
				v.Delay = 6 * time.Second
			}
			return v
		}
		r.configure = func(c *node.Config) { c.Partitions, c.Group.BatchCommands = 1, 1 }
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		replace := func(at cluster.NodeID, id string, returns command.Return, timeout time.Duration) (command.Result, error) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			router := r.nodes[at].Router()
			table, _ := router.Table("orders")
			it, k := key(t, table, id)
			return router.Execute(ctx, table, &command.Command{
				Kind: command.Put, Key: k, Item: item.Encode(it.With("v", item.String("new"))), Return: returns,
			})
		}

		// A repeated command would not return so large an item again.
		for _, at := range abc {
			r.put(at, "orders", "large", strings.Repeat("v", 300_000))
			slowReplies.Store(true)
			if result, err := replace(at, "large", command.ReturnAllOld, 20*time.Second); err != nil || result.Err != nil || result.Item == nil {
				t.Errorf("late reply to %s: %v, %v", at, err, result.Err)
			}
			slowReplies.Store(false)
		}

		// The partition would need 36 s for these. The short timeout is that of a request that has waited elsewhere.
		for _, timeout := range []time.Duration{20 * time.Second, 5 * time.Second} {
			slowCommits.Store(true)
			counted := func() (n int) {
				for _, id := range abc {
					n += int(r.nodes[id].Dispatcher.OverloadRefusals())
				}
				return n
			}
			before := counted()
			var clients sync.WaitGroup
			errs := make([]error, 90)
			for i := range errs {
				clients.Go(func() { _, errs[i] = replace(abc[i%3], fmt.Sprint(timeout, i), command.ReturnNone, timeout) })
			}
			clients.Wait()
			slowCommits.Store(false)
			r.put("a", "orders", "last", "behind all that is still queued")
			refusals := 0
			for i, err := range errs {
				refused := errors.Is(budget.WriteError(err), budget.ErrOverloaded)
				if stored := r.get("a", "orders", fmt.Sprint(timeout, i)) != ""; stored == refused || err != nil && !refused {
					t.Errorf("timeout %v, write %d: stored is %v after error %v", timeout, i, stored, err)
				}
				if refused {
					refusals++
				}
			}
			if refusals == 0 || refusals == len(errs) || counted()-before != refusals {
				t.Errorf("timeout %v: %d of %d writes were refused, and %d counted", timeout, refusals, len(errs), counted()-before)
			}
		}
	})
}
