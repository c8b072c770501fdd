package dispatch

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage/codec"
)

// A strong read need not be carried out where the leader is: a node with a peer
// of its own asks the leader up to which index that must have applied the log, and
// reads there (Ongaro's dissertation, section 6.4). The reads of a group that come
// while a question is under way share the next one. So items and keys do not go
// between nodes, and what reads cost is paid where clients are.
//
//	ReadIndex request  count of reads, replica and term of the asking peer
//	ReadIndex answer   index
//
// Numbers are unsigned varints. A peer that has not applied so much leaves the
// reads to the leader, and those that come within a while: followers hear of a
// commit with the next entry, so while there are writes it would be behind again.
type following struct {
	sync.Mutex
	// asking has, while a question is under way, the reads that have come since.
	asking map[linkTo][]follower
	// behind has, for groups whose peer here was behind, when to try again.
	behind map[cluster.GroupID]time.Time
}

// linkTo is what questions go by: a group, and the node that leads it.
type linkTo struct {
	group  cluster.GroupID
	leader cluster.NodeID
}

// follower is an attempt at a read that waits for this node's peer.
type follower struct {
	call *call
	done chan<- answer
	// parent is the attempt's span, if it has one.
	parent trace.Parent
}

const (
	// behindFor is how long the leader of a group answers after this node's peer
	// was behind.
	behindFor = 100 * time.Millisecond
	// askTimeout is when a question is given up. Others wait behind it.
	askTimeout = time.Second
)

// follow makes one attempt at a read: it asks the node that c.node names, and lets
// this node's peer answer. It reports false if that is of no use.
func (d *Dispatcher) follow(c *call, done chan<- answer) bool {
	id := c.target.Group
	g, ok := d.peer(id)
	if !ok || g.Machine().Meta().ConfigIndex == 0 || !d.host.MayServeReads(g) {
		return false
	}
	f := &d.following
	behind := f.wasBehind(id)
	if (behind || !g.Holds(g.LastIndex())) && c.canSendTerm() {
		d.sendFollowerGet(c, g, done)
		return true
	}
	if behind {
		return false
	}
	to, read := linkTo{id, c.node}, follower{c, done, d.tracing.beginAttempt(c, trace.ReadIndex)}
	f.Lock()
	next, busy := f.asking[to]
	if busy {
		next = append(next, read)
	}
	f.asking[to] = next
	f.Unlock()
	if !busy {
		d.ask(to, []follower{read})
	}
	return true
}

// wasBehind reports whether this node's peer has missed a read index within behindFor.
func (f *following) wasBehind(id cluster.GroupID) bool {
	f.Lock()
	defer f.Unlock()
	until, ok := f.behind[id]
	if ok && !time.Now().Before(until) {
		delete(f.behind, id)
		return false
	}
	return ok
}

// ask sends the question of some reads, and then that of those that have come
// meanwhile.
func (d *Dispatcher) ask(to linkTo, reads []follower) {
	body := binary.AppendUvarint(make([]byte, 0, 16), uint64(len(reads)))
	if g, ok := d.peer(to.group); ok {
		body = d.appendRequester(body, g)
	}
	d.transport.Call(to.leader, transport.Control, transport.ReadIndex, to.group, body, askTimeout, func(reply []byte, err error) {
		f := &d.following
		f.Lock()
		next := f.asking[to]
		if len(next) > 0 {
			f.asking[to] = nil
		} else {
			delete(f.asking, to)
		}
		f.Unlock()
		if len(next) > 0 {
			d.ask(to, next)
		}
		d.told(to, reads, reply, err)
	})
}

// told carries on with reads whose question has been answered.
func (d *Dispatcher) told(to linkTo, reads []follower, reply []byte, err error) {
	if err == nil && len(reply) > 0 && reply[0] == replyDone {
		r := codec.Reader{Rest: reply[1:]}
		index := r.Uvarint()
		if err = r.Err(message); err == nil {
			d.outages.noteReply(to.group)
			d.readFrom(to, index, reads)
			return
		}
	}
	for _, r := range reads {
		d.answered(r.call, r.done)(reply, err)
	}
}

// readFrom lets this node's peer answer reads if it has applied the log up to
// index, and the leader if not.
func (d *Dispatcher) readFrom(to linkTo, index uint64, reads []follower) {
	g, ok := d.peer(to.group)
	if !ok || !g.Holds(index) {
		d.leave(to, reads)
		return
	}
	for _, r := range reads {
		r.done <- answer{call: r.call, peer: g}
	}
}

// leave leaves reads to the leader, and those that come within a while.
func (d *Dispatcher) leave(to linkTo, reads []follower) {
	f := &d.following
	f.Lock()
	f.behind[to.group] = time.Now().Add(behindFor)
	f.Unlock()
	for _, r := range reads {
		// Of the call, only what does not change: it may have been given up.
		method, body := r.call.inEpoch(r.call.method, r.call.body)
		d.transport.CallTraced(r.parent, to.leader, transport.Client, method, to.group, body, attemptTimeout, d.answered(r.call, r.done))
	}
}

// serveReadIndex answers follow.
func (d *Dispatcher) serveReadIndex(from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	count := r.Uvarint()
	var asks host.Asker
	if len(r.Rest) > 0 { // it has lost its peer since
		asks = readRequester(&r, from)
	}
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	if _, ok := d.peer(id); !ok {
		reply(notLeader(""), nil)
		return
	}
	d.host.ReadIndex(id, asks, func(index uint64, err error) {
		if err != nil {
			reply(d.refusal(id, err))
			return
		}
		d.demand.count(id, from, int(count))
		reply(binary.AppendUvarint([]byte{replyDone}, index), nil)
	})
}
