package sim

import (
	"sync"
	"time"
)

// requestStalls delays the messages of some nodes while they serve a request, or just as they respond.
// A fault at a random time rarely falls between two steps of a request.
const requestStalls Kind = "nodes stall during requests"

// maxStall is about two of TCP's retransmission timeouts.
const maxStall = 500 * time.Millisecond

func (d *drawer) stalls(at, _ time.Duration) {
	d.add(Event{At: at / 2, Kind: requestStalls, Amount: d.plan.Storm / 2})
}

// mayStall is called before a request to the node, and its result afterwards.
func (n *Node) mayStall() (responded func()) {
	w := n.region.world
	if !w.faultActive(requestStalls) || w.random.below(6) > 0 {
		return func() {}
	}
	stall := sync.OnceFunc(func() {
		d, all := time.Duration(w.random.below(int64(maxStall))>>w.random.below(4)), w.random.below(2) == 0
		for _, other := range w.nodes() {
			if other != n && (all || w.random.below(2) == 0) {
				w.net.Stall(n.host, other.host, d)
			}
		}
		w.log.add(true, "    "+n.host+" stalls for "+d.String())
	})
	timer := time.AfterFunc(time.Duration(w.random.below(int64(3*w.commitTime())+1)), stall)
	return func() {
		timer.Stop()
		stall()
	}
}
