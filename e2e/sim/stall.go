package sim

import (
	"strings"
	"sync"
	"time"
)

// requestStalls delays the messages of some nodes while they serve a request, or just as they respond.
// A fault at a random time rarely falls between two steps of a request.
const requestStalls Kind = "nodes stall during requests"

// maxStall outlasts the time for which a request waits for a lock. Most stalls are far shorter.
const maxStall = 3 * time.Second

func (d *drawer) stalls(at, _ time.Duration) {
	d.add(Event{At: at / 2, Kind: requestStalls, Amount: d.plan.Storm / 2})
}

// mayStall is called before a request to the node, and its result afterwards.
func (n *Node) mayStall(operation string) (responded func()) {
	w, oneIn := n.region.world, int64(30)
	if strings.Contains(operation, "Transact") { // they have the most steps
		oneIn = 2
	}
	if !w.faultActive(requestStalls) || w.random.below(oneIn) > 0 {
		return func() {}
	}
	stall := sync.OnceFunc(func() {
		longest := min(20*w.commitTime(), maxStall/6)
		if w.random.below(16) == 0 {
			longest = maxStall
		}
		d, all := time.Duration(w.random.below(int64(longest)+1)), w.random.below(2) == 0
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
