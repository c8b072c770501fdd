package dispatch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// The first byte of a reply: what follows it.
const (
	// replyDone is followed by the answer.
	replyDone byte = iota
	// replyNotLeader is followed by the node that leads, or by nothing.
	replyNotLeader
	// replyTimed is replyDone for a command, with commitTimes before the answer.
	replyTimed
)

func notLeader(leader cluster.NodeID) []byte {
	return append([]byte{replyNotLeader}, leader...)
}

// call is one command or read on its way. Only the goroutine that runs retry
// touches it. One attempt is under way at a time that counts; what comes of one
// that was given up is dropped.
type call struct {
	target Target
	body   []byte

	// ctx is that of retry, and timer measures the attempt under way.
	ctx      context.Context
	timer    trace.Timer
	attempts int

	window *window // commands only
	seq    uint64
	small  bool
	large  bool // see largeWriteTimeout
	// overloaded says that a leader has refused an attempt because it could not keep up.
	overloaded bool

	// Reads only. method is what another node is asked for, here reads from this
	// node's peer. atLeader says that only the leader may answer.
	method   transport.Method
	here     func(*machine.Partition) error
	atLeader bool
	// anyPeer says that others than the leader may answer as well.
	anyPeer bool
	// epoch is that of a consistent read, if it has one.
	epoch *command.ClientEpoch

	// node is where the attempt under way went, term the newest term of the
	// group that this node's peer knew then. next is the peer to ask when it is
	// not known where the leader is.
	node cluster.NodeID
	term uint64
	next int
	// hint is who leads, in the words of a peer that does not. silent is the
	// node that gave no answer to the last attempt.
	hint, silent cluster.NodeID

	// open is set while an attempt is under way.
	open bool
	// doubt is set once an attempt may have been carried out unheard.
	doubt bool
	// busy is set once another node has refused an attempt for lack of memory.
	busy bool

	// answer is the outcome of the last attempt.
	answer
}

// answer is what came of one attempt at a call: err, or an answer from this
// node, or one from another, still encoded.
type answer struct {
	call   *call
	err    error
	leader cluster.NodeID // where err is NotLeader, who leads, if that is known
	local  bool
	result command.Result
	reply  []byte
	times  commitTimes
	// peer is one of this node's that may answer the read.
	peer *group.Group
}

// refused is the answer of a node that does not lead.
func refused(c *call, leader cluster.NodeID) answer {
	err := &storage.Error{Kind: storage.NotLeader, Op: "dispatch", Message: "this peer is not the Raft leader"}
	return answer{call: c, err: err, leader: leader}
}

// end ends the attempt under way with its answer.
func (c *call) end(a answer) {
	c.open = false
	c.answer = a
	c.hint, c.silent = "", ""
	if a.peer != nil {
		if c.err = c.here(a.peer.Machine()); c.err != nil && retryable(c.err) {
			c.hint, c.atLeader = c.node, true // the peer is being stopped
		}
		return
	}
	switch storage.KindOf(a.err) {
	case storage.NotLeader:
		c.hint = a.leader
	case storage.Ambiguous:
		c.doubt, c.silent = true, c.node
	case storage.Unavailable:
		noMemory := errors.Is(a.err, errcode.NoMemory)
		overloaded := errors.Is(a.err, errcode.Overloaded)
		c.busy, c.overloaded = c.busy || noMemory, c.overloaded || overloaded
		if noMemory && !c.anyPeer || overloaded {
			c.hint = c.node // no sign of an outage, or of another leader
		} else {
			c.silent = c.node
		}
	}
}

// failure is why a call has no answer, nil when it has one.
func (c *call) failure() error {
	switch {
	case c.open:
		return storage.Errorf(storage.Ambiguous, "the request ended before its outcome was known")
	case c.err != nil && c.doubt:
		return &storage.Error{Kind: storage.Ambiguous, Op: "dispatch", Message: "the outcome is not known", Err: c.err}
	default:
		return c.err
	}
}

func (c *call) isStarting() bool { return c.target.Starting }

// timeout bounds one attempt at another node.
func (c *call) timeout() time.Duration {
	if c.large {
		return largeWriteTimeout
	}
	return attemptTimeout
}

// tooLate reports whether an overloaded leader is unlikely to answer another attempt before ctx ends,
// given when the last one began. A refusal is better than an unknown outcome.
func (c *call) tooLate(ctx context.Context, began time.Time) bool {
	deadline, ok := ctx.Deadline()
	return ok && errors.Is(c.err, errcode.Overloaded) && time.Until(deadline) < 2*time.Since(began)
}

// outcome is the answer to a command.
func (c *call) outcome() (result command.Result, err error) {
	if err := c.failure(); err != nil {
		return command.Result{}, err
	}
	if result = c.result; !c.local {
		result, err = command.DecodeResult(c.reply)
	}
	// A command that backs off is stale once too many later ones have been applied.
	if c.overloaded && !c.doubt && result.Err != nil && result.Err.Kind == storage.StaleRequest {
		return command.Result{}, errOvertaken
	}
	return result, err
}

var errOvertaken = &storage.Error{Kind: storage.Unavailable, Message: "the partition is overloaded: later commands have overtaken this one", Err: errcode.Overloaded}

// attempt starts one try of a call and sends what came of it to done.
type attempt func(c *call, done chan<- answer)

// retry runs calls in rounds until each has an answer or may not be tried
// again. Where ctx ends first, calls still under way end as Ambiguous.
func (d *Dispatcher) retry(ctx context.Context, pending []*call, try attempt) {
	start := time.Now()
	backoff := loop.Backoff{Min: firstBackoff, Max: maxBackoff}
	for round := start; ; round = time.Now() {
		// A channel for each round: an attempt that was given up in an earlier
		// one must find room for its answer, and nobody must take it for another.
		done := make(chan answer, len(pending))
		for _, c := range pending {
			d.aim(c)
			c.open, c.ctx = true, ctx
			c.attempts++
			try(c, done)
		}
		if !d.collect(ctx, pending, done, start) {
			return
		}
		again := pending[:0]
		for _, c := range pending {
			if c.err != nil && retryable(c.err) && c.relocate() && !d.lastCopyLost(c) && !d.hopeless(c, start) && !c.tooLate(ctx, round) {
				again = append(again, c)
			}
		}
		pending = again
		if len(pending) == 0 || time.Since(start) > giveUpAfter {
			return
		}
		delay := backoff.Next()
		if delay > startingBackoff && time.Since(start) < startingFor && slices.ContainsFunc(pending, (*call).isStarting) {
			backoff = loop.Backoff{Min: startingBackoff, Max: maxBackoff}
			delay = backoff.Next()
		}
		pause := trace.Begin(ctx, trace.Backoff)
		slept := loop.Sleep(ctx, delay)
		if pause.End(nil); !slept {
			return
		}
	}
}

// collect waits for the attempts of a round, and returns false when ctx ends
// first. It gives up those that wait for a node that leads no more, or for a group
// without a quorum. The calls have begun at start.
func (d *Dispatcher) collect(ctx context.Context, pending []*call, done <-chan answer, start time.Time) bool {
	look := d.looks.lookTimer()
	defer d.looks.putLookTimer(look)
	for waiting := len(pending); waiting > 0; {
		select {
		case a := <-done:
			if a.call.open {
				d.tracing.endAttempt(a.call, &a)
				a.call.end(a)
				d.note(a.call)
				waiting--
			}
		case <-look.C:
			for _, c := range pending {
				if !c.open {
					continue
				}
				why := ""
				switch {
				case d.deposed(c):
					why = "lost leadership before responding"
				case d.hopeless(c, start):
					why = "did not respond, and the partition has no leader"
				default:
					continue
				}
				d.tracing.endAttempt(c, &answer{err: errNoAnswer})
				c.end(answer{call: c, err: storage.Errorf(storage.Ambiguous, "node %s %s", c.node, why)})
				d.note(c)
				waiting--
			}
			look.Reset(recheckEvery)
		case <-ctx.Done():
			for _, c := range pending {
				if c.open {
					d.tracing.endAttempt(c, &answer{err: ctx.Err()})
				}
			}
			return false
		}
	}
	return true
}

// timerPool reuses the timers of calls.
type timerPool struct {
	timers sync.Pool // *time.Timer, stopped
}

// lookTimer is a timer that has lookEvery to go. To make one for each call costs
// more than to wind one up.
func (p *timerPool) lookTimer() *time.Timer {
	if t, ok := p.timers.Get().(*time.Timer); ok {
		t.Reset(lookEvery)
		return t
	}
	return time.NewTimer(lookEvery)
}

// putLookTimer takes a timer back. Nothing is received from a timer that was
// stopped, so it need not be drained.
func (p *timerPool) putLookTimer(t *time.Timer) {
	t.Stop()
	p.timers.Put(t)
}

// deposed reports whether this node's peer of a call's group has heard of
// another leader since the attempt under way began. A leader that has died
// without a word would otherwise be waited for until attemptTimeout.
func (d *Dispatcher) deposed(c *call) bool {
	g, ok := d.peer(c.target.Group)
	if !ok || g.Machine().Meta().ConfigIndex == 0 { // a peer that awaits its snapshot sees no elections
		return !c.anyPeer && d.hasSuccessor(c)
	}
	if c.node == d.self || g.Term() <= c.term {
		return false
	}
	leader, ok := g.Leader()
	return ok && leader.Node != c.node
}

func retryable(err error) bool {
	switch storage.KindOf(err) {
	case storage.NotLeader, storage.Unavailable, storage.Ambiguous:
		return true
	}
	return false
}

// aim decides where the next attempt of a call goes: where the last refusal
// pointed; else to the leader that this node's own peer knows, for it hears of a
// new one first; else where the leader was last met; else to each peer in turn.
// A node that has just given no answer is passed over once.
func (d *Dispatcher) aim(c *call) {
	group := c.target.Group
	if c.anyPeer && c.err == nil && d.near != nil {
		for _, peer := range c.target.Peers {
			if d.near(peer.Node) {
				c.node = peer.Node
				return
			}
		}
	}
	if c.err != nil {
		d.leaders.CompareAndDelete(group, c.node) // stop believing it
	}
	c.node = ""
	lastTerm := c.term
	if g, ok := d.peer(group); ok {
		c.term = g.Term()
		if leader, ok := g.Leader(); ok && leader.Node != c.silent {
			c.node = leader.Node
		} else if !ok && c.term > 0 {
			c.term-- // an election may be under way, and its winner is news to this attempt
		}
	}
	if c.hint != "" {
		d.leaders.Store(group, c.hint)
		c.node = c.hint
		return
	}
	// A refusal says nothing about a leader that was elected since.
	if c.err != nil && c.silent == "" && c.term <= lastTerm {
		c.node = "" // the leader that all believe in refuses to lead
	}
	if c.node != "" {
		return
	}
	if known, ok := d.leaders.Load(group); ok {
		c.node = known.(cluster.NodeID)
		return
	}
	c.node = d.turn(c)
}

// turn is the next peer of a call's group to ask who leads.
func (d *Dispatcher) turn(c *call) cluster.NodeID {
	if len(c.target.Peers) == 0 {
		return d.self
	}
	for range 2 {
		node := c.target.Peers[c.next%len(c.target.Peers)].Node
		c.next++
		if node != c.silent {
			return node
		}
	}
	return c.silent // it is the only one
}

// smallCommand is the size up to which a frame costs more than the bytes of its command.
const smallCommand = 4 << 10

// isSmall reports whether a command of an encoded size is small, and its result too.
func isSmall(cmd *command.Command, size int) bool {
	writesItem := cmd.Kind == command.Put || cmd.Kind == command.Update || cmd.Kind == command.Delete
	return writesItem && size <= smallCommand && cmd.Return == command.ReturnNone && !cmd.ReturnOnFailure
}

// lane lets small commands share frames with the Raft entries that go to the same node, unless they
// might have to wait behind them.
func (d *Dispatcher) lane(c *call) transport.Lane {
	data := transport.DataLane(c.target.Group)
	if !c.small || d.near != nil && !d.near(c.node) || d.transport.Backlogged(c.node, data) {
		return transport.Client
	}
	return data
}

// remote makes one attempt at another node.
func (d *Dispatcher) remote(c *call, method transport.Method, done chan<- answer) {
	d.send(c, method, c.body, done)
}

func (d *Dispatcher) send(c *call, method transport.Method, body []byte, done chan<- answer) {
	method, body = c.inEpoch(method, body)
	d.transport.CallTraced(d.tracing.beginAttempt(c, trace.Request), c.node, d.lane(c), method, c.target.Group, body, c.timeout(), d.answered(c, done))
}

// answered is the Reply that ends an attempt.
func (d *Dispatcher) answered(c *call, done chan<- answer) transport.Reply {
	return func(reply []byte, err error) {
		switch {
		case err != nil:
			done <- answer{call: c, err: err}
		case len(reply) == 0:
			done <- answer{call: c, err: storage.Errorf(storage.Corrupt, "dispatch: empty reply")}
		case reply[0] == replyNotLeader:
			d.noteHint(c.target.Group, cluster.NodeID(reply[1:]))
			done <- refused(c, cluster.NodeID(reply[1:]))
		default:
			if !c.anyPeer {
				d.outages.noteReply(c.target.Group)
			}
			a := answer{call: c, reply: reply[1:]}
			if reply[0] == replyTimed {
				a.times, a.reply, a.err = cutCommitTimes(a.reply)
			}
			done <- a
		}
	}
}
