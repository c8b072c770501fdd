package budget

import "time"

// servingTimeout is shorter than the time for which another node awaits a reply.
const servingTimeout = 3 * time.Second

// Serving is the memory with which a node's peers serve requests. It is separate from that of the
// node's own clients, whose requests wait for other nodes. The zero value has no limits.
type Serving struct {
	// Reads covers the largest possible result of each read of the store, while that runs.
	Reads *Pool
	// Replies covers large replies to other nodes until they are sent.
	Replies *Pool
	// Commands covers large commands of other nodes until they are applied.
	Commands *Pool
}

// NewServing returns three pools of the same size.
func NewServing(each int64) Serving {
	return Serving{NewPool(each, servingTimeout), NewPool(each, servingTimeout), NewPool(each, servingTimeout)}
}
