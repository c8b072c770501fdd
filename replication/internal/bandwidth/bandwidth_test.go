package bandwidth

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/limits"
)

var nodeIDs = []cluster.NodeID{"a", "b", "c"}

// region is three nodes with a round trip of 1 ms.
type region struct {
	rate  atomic.Int64
	nodes []*node
}

// node implements quota.Transport.
type node struct {
	*Throttle
	region *region
	serve  transport.Handler
	silent atomic.Bool
}

func (n *node) Handle(_ transport.Method, h transport.Handler) { n.serve = h }

func (n *node) Call(id cluster.NodeID, _ transport.Lane, _ transport.Method, _ cluster.GroupID, body []byte, timeout time.Duration, done func([]byte, error)) {
	if to := n.region.nodes[slices.Index(nodeIDs, id)]; to.silent.Load() {
		time.AfterFunc(timeout, func() { done(nil, context.DeadlineExceeded) })
	} else {
		time.AfterFunc(time.Millisecond, func() { to.serve("", 0, body, done) })
	}
}

func withRegion(t *testing.T, rate int64, test func(*testing.T, *region)) {
	synctest.Test(t, func(t *testing.T) {
		r := new(region)
		r.rate.Store(rate)
		for _, id := range nodeIDs {
			n := &node{region: r}
			buckets := quota.New(quota.Options{Self: id, Nodes: func() []cluster.NodeID { return nodeIDs }, Transport: n})
			defer buckets.Close()
			n.Throttle = New(buckets, "us", r.rate.Load)
			r.nodes = append(r.nodes, n)
		}
		test(t, r)
	})
}

// saturate sends batches on two connections of each busy node, and returns the bytes that each node sent.
func (r *region) saturate(d time.Duration, batch int, busy ...int) []int64 {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	sent := make([]int64, len(busy))
	var senders sync.WaitGroup
	for i := range 2 * len(busy) {
		senders.Go(func() {
			for r.nodes[busy[i/2]].Wait(ctx, batch) == nil && ctx.Err() == nil {
				atomic.AddInt64(&sent[i/2], int64(batch))
			}
		})
	}
	senders.Wait()
	return sent
}

// checkTotal allows for the initial second of tokens, and for the debt of two batches on each node: one
// that the owner admits, and one on the rest of that lease.
func checkTotal(t *testing.T, sent []int64, rate int64, d time.Duration, batch int) {
	t.Helper()
	want, total := rate*int64(d/time.Second), int64(0)
	for _, bytes := range sent {
		total += bytes
	}
	if total < want*9/10 || total > want+2*rate+int64(2*len(sent)*batch) {
		t.Errorf("the nodes sent %v bytes, want about %d in total", sent, want)
	}
}

func TestCapHoldsForTheRegion(t *testing.T) {
	const rate, d = 4_000_000, time.Minute
	for _, batch := range []int{20_000, 500_000, limits.MaxReplicationBatchBytes} {
		for _, busy := range [][]int{{0}, {1}, {2}, {0, 1, 2}} {
			t.Run(fmt.Sprint(batch, busy), func(t *testing.T) {
				withRegion(t, rate, func(t *testing.T, r *region) {
					sent := r.saturate(d, batch, busy...)
					checkTotal(t, sent, rate, d, batch)
					if batch < rate && slices.Min(sent) < slices.Max(sent)/4 {
						t.Errorf("a node is starved: %v", sent)
					}
				})
			})
		}
	}
}

func TestSendingContinuesWithoutTheOwner(t *testing.T) {
	const rate, d, batch = 1_000_000, 20 * time.Second, 100_000
	for lost := range nodeIDs { // one of them is the owner
		withRegion(t, rate, func(t *testing.T, r *region) {
			others := []int{(lost + 1) % 3, (lost + 2) % 3}
			r.saturate(2*time.Second, batch, others...)
			r.nodes[lost].silent.Store(true)
			checkTotal(t, r.saturate(d, batch, others...), rate, d, batch)
		})
	}
}

func TestWaitingBatchFollowsTheCap(t *testing.T) {
	for at := range nodeIDs {
		for _, next := range []int64{0, 100_000_000} {
			withRegion(t, 10_000, func(t *testing.T, r *region) {
				n := r.nodes[at]
				// A node that does not own the bucket may send a second batch on the rest of its lease.
				if sent := r.saturate(10*time.Second, 1_000_000, at)[0]; sent == 0 || sent > 2_000_000 {
					t.Fatalf("sent %d bytes in 10 s at 10 KB/s", sent)
				}
				start := time.Now()
				time.AfterFunc(time.Second, func() { r.rate.Store(next) })
				if err := n.Wait(t.Context(), 1); err != nil || time.Since(start) < time.Second || time.Since(start) > 2*time.Second {
					t.Errorf("with the cap changed to %d after 1 s, Wait returned %v after %v", next, err, time.Since(start))
				}
			})
		}
	}
}
