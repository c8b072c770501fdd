package clock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage"
)

const year = 365 * 24 * time.Hour

// region is a set of nodes that poll each other's clocks, in a synctest bubble.
type region struct {
	t     *testing.T
	nodes []*node
	// questions tracks the requests in flight.
	questions sync.WaitGroup
}

// node is a machine with a clock.
type node struct {
	region *region
	id     int
	*Clock
	stop func()
	vote func(cluster.NodeID) string

	mu sync.Mutex
	// off is the error of the wall clock. silent makes the node unreachable, and old makes it answer like a release
	// that does not support the request.
	off         time.Duration
	silent, old bool
}

func newRegion(t *testing.T, nodes int) *region {
	r := &region{t: t}
	for i := range nodes {
		r.nodes = append(r.nodes, &node{region: r, id: i, stop: func() {}})
	}
	return r
}

func (r *region) start(nodes ...int) {
	for _, i := range nodes {
		r.nodes[i].start()
	}
}

func (r *region) close() {
	for _, n := range r.nodes {
		n.stop()
	}
	r.questions.Wait()
}

func (n *node) start() {
	c := New(Options{Wall: n.wall, Others: n.others, Poll: n.ask, Vote: n.vote})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	n.set(func() { n.Clock = c })
	n.stop = func() {
		cancel()
		running.Wait()
		n.set(func() { n.Clock = nil })
		n.stop = func() {}
	}
}

func (n *node) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

func (n *node) jump(by time.Duration) { n.set(func() { n.off = by }) }

func (n *node) wall() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Now().Add(n.off)
}

func (n *node) others() ([]cluster.NodeID, bool) {
	var ids []cluster.NodeID
	for _, other := range n.region.nodes {
		if other != n {
			ids = append(ids, cluster.NodeID(fmt.Sprint(other.id)))
		}
	}
	return ids, true
}

// ask takes 10 ms, most of it before the request arrives.
func (n *node) ask(to cluster.NodeID, timeout time.Duration, done func([]byte, error)) {
	var id int
	if _, err := fmt.Sscan(string(to), &id); err != nil {
		n.region.t.Error(err)
	}
	other := n.region.nodes[id]
	n.region.questions.Go(func() {
		time.Sleep(9 * time.Millisecond)
		other.mu.Lock()
		c, silent, old := other.Clock, other.silent, other.old
		other.mu.Unlock()
		switch {
		case old:
			done(nil, nil)
		case silent || c == nil:
			time.Sleep(timeout)
			done(nil, errors.New("timeout"))
		default:
			answer := c.PollResponse()
			time.Sleep(time.Millisecond)
			done(answer, nil)
		}
	})
}

// off returns how far a node's time is ahead of the true time.
func (r *region) off(i int) time.Duration {
	r.t.Helper()
	now, err := r.nodes[i].Now()
	if err != nil {
		r.t.Fatalf("node %d: %v", i, err)
	}
	return time.Until(now)
}

// right fails the test unless the nodes' times differ from the true time by the given offset.
func (r *region) right(when string, by time.Duration, nodes ...int) {
	r.t.Helper()
	for _, i := range nodes {
		if off := r.off(i); (off - by).Abs() > 20*time.Millisecond {
			r.t.Errorf("%s: node %d is off by %v, want %v", when, i, off, by)
		}
	}
}

func bubble(t *testing.T, nodes int, f func(t *testing.T, r *region)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t, nodes)
		defer r.close()
		f(t, r)
	})
}

func TestNoTimeBeforeAnybodyAnswers(t *testing.T) {
	bubble(t, 3, func(t *testing.T, r *region) {
		r.start(0)
		time.Sleep(time.Hour)
		if now, err := r.nodes[0].Now(); storage.KindOf(err) != storage.Unavailable {
			t.Errorf("a node that hears nobody says that it is %v, %v", now, err)
		}
		r.start(1)
		if err := r.nodes[0].Await(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.right("with another node", 0, 0)
	})
}

// A node whose clock is wrong, from the start or later, follows the other nodes.
func TestOneWrongClock(t *testing.T) {
	for _, off := range []time.Duration{year, -time.Hour, -60 * year, 2 * time.Second} {
		t.Run(off.String(), func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, r *region) {
				r.nodes[0].jump(off)
				r.start(0, 1, 2)
				time.Sleep(time.Second)
				r.right("at the start", 0, 0, 1, 2)
				r.nodes[0].jump(0)
				r.nodes[1].jump(off)
				r.right("in the moment of a jump", 0, 0, 1, 2)
				time.Sleep(time.Hour)
				r.right("an hour later", 0, 0, 1, 2)
				if s := r.nodes[1].Status(); (s.Offset-off).Abs() > 20*time.Millisecond || !s.Known || s.Responded != 3 || s.Voters != 3 {
					t.Errorf("%+v of a clock that is off by %v", s, off)
				}
			})
		})
	}
}

// Two nodes that disagree from the start use the earlier time, because timestamps in the future could not be
// undone.
func TestTwoDisagree(t *testing.T) {
	bubble(t, 3, func(t *testing.T, r *region) {
		r.nodes[0].jump(year)
		r.start(0, 1)
		time.Sleep(10 * time.Second)
		r.right("without the third", 0, 0, 1)
	})
}

// If all clocks jump and the jump persists, all nodes adopt it permanently. A node that starts in the meantime
// agrees with the others.
func TestAllClocksJump(t *testing.T) {
	for _, nodes := range []int{1, 2, 3, 5} {
		for _, off := range []time.Duration{year, -time.Hour} {
			t.Run(fmt.Sprint(nodes, " ", off), func(t *testing.T) {
				bubble(t, nodes, func(t *testing.T, r *region) {
					var all []int
					for i := range nodes {
						all = append(all, i)
					}
					jump := func(by time.Duration) {
						for _, n := range r.nodes {
							n.jump(by)
						}
					}
					r.start(all...)
					time.Sleep(time.Minute)
					jump(off)
					time.Sleep(4 * time.Minute)
					r.right("after 4 minutes", 0, all...)
					if nodes > 2 {
						r.nodes[0].stop()
						r.start(0)
						time.Sleep(time.Second)
						r.right("after a restart", 0, all...)
					}
					jump(0)
					time.Sleep(10 * time.Minute)
					r.right("after a jump that did not last", 0, all...)
					jump(off)
					for range 30 {
						time.Sleep(20 * time.Second)
						if nodes == 2 {
							continue // they may differ for a round
						}
						for _, i := range all {
							if o := r.off(i); o.Abs() > time.Second && (o-off).Abs() > time.Second {
								t.Errorf("node %d is off by %v, which no clock says", i, o)
							}
						}
					}
					r.right("after a jump that lasts", off, all...)
				})
			})
		}
	}
}

// After a suspend, a machine's monotonic clock is behind, as if all other clocks had jumped. The other nodes report
// that they have not.
func TestOneMachineSlept(t *testing.T) {
	bubble(t, 3, func(t *testing.T, r *region) {
		r.start(0, 1, 2)
		time.Sleep(time.Minute)
		n := r.nodes[0].Clock
		b := *n.estimate.Load()
		b.time = b.time - origin(time.Hour/time.Microsecond)
		n.estimate.Store(&b)
		time.Sleep(11 * time.Second)
		r.right("after the next round", 0, 0, 1, 2)
	})
}

// An isolated node continues on monotonic time, however long its wall clock is wrong, so it does no harm when it
// reconnects.
func TestCutOff(t *testing.T) {
	bubble(t, 3, func(t *testing.T, r *region) {
		r.start(0, 1, 2)
		time.Sleep(time.Minute)
		r.nodes[1].set(func() { r.nodes[1].silent = true })
		r.nodes[2].set(func() { r.nodes[2].silent = true })
		r.nodes[0].jump(year)
		time.Sleep(time.Hour)
		r.right("cut off", 0, 0)
	})
}

// A node whose peers cannot report their time behaves like a single node.
func TestOthersCannotTell(t *testing.T) {
	bubble(t, 3, func(t *testing.T, r *region) {
		r.nodes[1].old, r.nodes[2].old = true, true
		r.start(0)
		time.Sleep(time.Second)
		r.right("at the start", 0, 0)
		r.nodes[0].jump(year)
		time.Sleep(time.Minute)
		r.right("a minute after a jump", 0, 0)
		time.Sleep(5 * time.Minute)
		r.right("when it has lasted", year, 0)
	})
}

// Small adjustments by NTP are followed.
func TestFollowsSmallCorrections(t *testing.T) {
	bubble(t, 3, func(t *testing.T, r *region) {
		r.start(0, 1, 2)
		for i := range 100 {
			time.Sleep(10 * time.Second)
			for _, n := range r.nodes {
				n.jump(time.Duration(i) * 100 * time.Millisecond)
			}
		}
		time.Sleep(11 * time.Second)
		r.right("after a hundred steps", 9900*time.Millisecond, 0, 1, 2)
	})
}

// A later release may send a longer answer, and any bytes must be safe to decode.
func FuzzAnswer(f *testing.F) {
	f.Add([]byte(nil))
	f.Add(make([]byte, 8))
	f.Add([]byte("\xff\xff\xff\xff\xff\xff\xff\xff\x7f\xff\xff\xff\xff\xff\xff\xff and more"))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, hasTime := decodePollResponse(b, time.Hour)
		if hasTime != (len(b) >= 8) || s.knows != (len(b) >= 16) {
			t.Errorf("%d bytes: %+v, %t", len(b), s, hasTime)
		}
		v := view{voters: 2, slack: near, complete: true, samples: []sample{{wall: 1}}}
		v.add(pollResult{sample: s, hasTime: hasTime, responded: true})
		if after := (estimate{}).after(&v, 0, time.Minute); !after.known {
			t.Error("one answer is enough for a time")
		}
	})
}
