package budget

import "time"

// ServingTimeout is the longest wait for a serving pool. Another node awaits its reply for longer.
const ServingTimeout = 3 * time.Second

// Serving is the memory with which a node's peers serve requests. It is separate from that of the
// node's own clients, whose requests wait for other nodes. The zero value has no limits.
type Serving struct {
	// Reads covers the largest possible result of each read of the store, while that runs.
	Reads *Pool
	// Replies covers large replies to other nodes until they are sent.
	Replies *Pool
	// Commands covers large commands of other nodes until they are applied.
	Commands *Pool
	// Internal covers commands other than clients' writes while Commands is full.
	Internal *Pool
}

// NewServing returns pools of the same size, except that Internal has half of it.
func NewServing(each int64) Serving {
	return Serving{NewPool(each, ServingTimeout), NewPool(each, ServingTimeout), NewPool(each, ServingTimeout), NewPool(each/2, ServingTimeout)}
}
