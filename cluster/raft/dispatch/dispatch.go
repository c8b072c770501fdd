// Package dispatch carries one command or one read to the right peer of one
// Raft group, wherever in the region that is.
//
// It finds the leader, retries what is safe to retry, and makes commands take
// effect exactly once: every command gets the id of this node's session and a
// sequence number, and a retry carries the same one (Ongaro's dissertation,
// section 6.3). Which group a key belongs to is not its business.
package dispatch

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Target is a group and the peers that it is known to have.
type Target struct {
	Group cluster.GroupID
	Peers []cluster.PeerID
	// Starting marks a child of a split in progress. It is about to have a leader, so retries are quick.
	Starting bool
	// Directory, if set, is consulted between attempts, in case the group has moved or was deleted.
	Directory Directory
}

// Write is a command for a group.
type Write struct {
	Target  Target
	Command *command.Command
}

// Outcome is what became of a Write. Err says that it is not known to have
// been carried out; what the command itself was answered, refusals included,
// is in Result.
type Outcome struct {
	Result command.Result
	Err    error
}

const (
	// giveUpAfter bounds how long a command or read is retried.
	giveUpAfter = 10 * time.Second
	// attemptTimeout bounds one attempt at another node.
	attemptTimeout = 5 * time.Second
	// largeWriteTimeout replaces it for a client's write that is not small. Repeating one adds to the
	// load that has delayed it, and cannot recover a large result. It leaves time for one more attempt.
	largeWriteTimeout = giveUpAfter - time.Second
	// maxQueueWait is how long a client's write may wait for the batches before it. Then the leader
	// refuses it, while its sender still listens and can tell the client that nothing has changed.
	maxQueueWait = 3 * time.Second
	// lookEvery is how often an attempt that waits is compared with what this
	// node hears of new leaders.
	lookEvery = 250 * time.Millisecond
	// The wait between two attempts doubles from the first to the second.
	firstBackoff = 4 * time.Millisecond
	maxBackoff   = 250 * time.Millisecond
	// startingBackoff caps that wait for a Starting group, during the first startingFor of a call.
	startingBackoff = 10 * time.Millisecond
	startingFor     = time.Second
)

// Dispatcher sends commands and reads. It is safe for concurrent use.
type Dispatcher struct {
	self      cluster.NodeID
	host      *host.Host
	transport *transport.Transport

	// leaders remembers where each group's leader was last met:
	// cluster.GroupID → cluster.NodeID.
	leaders sync.Map
	// windows has the sequence numbers in use.
	windows windowSet

	// looks has stopped timers of calls that have ended. It is not
	// shared with other dispatchers, whose time may be another in tests.
	looks timerPool

	responder  Responder
	tracing    tracing
	demand     demand
	following  following
	outages    outages
	successors successors

	overloadRefusals atomic.Int64

	near func(cluster.NodeID) bool
	find func(cluster.GroupID) (*group.Group, bool)
	// admitBackup may be nil.
	admitBackup func(*machine.Partition) error
}

// Prefer has reads that any peer may answer go to one that is near, where this node has none. It
// must be called before the node serves or calls.
func (d *Dispatcher) Prefer(near func(cluster.NodeID) bool) { d.near = near }

// New makes the dispatcher of a node and registers the handlers that serve the
// dispatchers of other nodes.
func New(self cluster.NodeID, h *host.Host, t *transport.Transport) (*Dispatcher, error) {
	var id [8]byte
	if _, err := rand.Read(id[:]); err != nil {
		return nil, fmt.Errorf("dispatch: session id: %w", err)
	}
	d := &Dispatcher{self: self, host: h, transport: t, responder: Responder{self: self, transport: t}}
	d.windows.sessions.Store(binary.BigEndian.Uint64(id[:]) | 1)
	d.following.asking = make(map[linkTo][]follower)
	d.following.behind = make(map[cluster.GroupID]time.Time)
	t.HandleContext(transport.Execute, d.serveExecute)
	t.HandleContext(transport.Read, d.serveGet)
	t.HandleContext(transport.FollowerGet, d.serveFollowerGet)
	t.HandleContext(transport.ReadInEpoch, d.serveReadInEpoch)
	t.Handle(transport.ReadIndex, d.serveReadIndex)
	t.HandleContext(transport.Page, d.servePage)
	t.HandleContext(transport.Events, d.serveEvents)
	t.HandleContext(transport.GetAll, d.serveGetAll)
	t.HandleContext(transport.Compare, d.serveCompare)
	t.HandleContext(transport.Clashes, d.serveConflicts)
	t.HandleContext(transport.Digest, d.serveDigest)
	t.HandleContext(transport.Export, d.serveExport)
	t.HandleContext(transport.ScanTxns, d.serveScanTxns)
	t.HandleContext(transport.Journal, d.serveJournal)
	t.HandleContext(transport.IndexState, d.serveIndexState)
	t.HandleContext(transport.Token, d.serveToken)
	return d, nil
}

// Close waits until nothing is being served any more. The transport must have
// been closed before.
func (d *Dispatcher) Close() { d.responder.serving.Wait() }

// Execute carries out one command.
func (d *Dispatcher) Execute(ctx context.Context, t Target, cmd *command.Command) (command.Result, error) {
	out := d.ExecuteAll(ctx, []Write{{Target: t, Command: cmd}})[0]
	return out.Result, out.Err
}

// ExecuteAll carries out commands side by side, in no promised order.
func (d *Dispatcher) ExecuteAll(ctx context.Context, writes []Write) []Outcome {
	calls := make([]call, len(writes))
	pending := make([]*call, 0, len(writes))
	for i, w := range writes {
		c := &calls[i]
		c.target = w.Target
		c.window = d.windows.window(w.Target.Group)
		w.Command.Request = c.window.begin()
		c.seq = w.Command.Request.Seq
		if c.body, c.err = encodeCommand(w.Command); c.err == nil {
			c.small = c.target.Group != cluster.CatalogGroup && isSmall(w.Command, len(c.body))
			c.large = !c.small && d.isClientWrite(c.target.Group, c.body)
			pending = append(pending, c)
		}
	}
	d.retry(ctx, pending, d.propose)

	outcomes := make([]Outcome, len(writes))
	for i := range calls {
		c := &calls[i]
		c.window.finish(c.seq)
		outcomes[i].Result, outcomes[i].Err = c.outcome()
		if c.overloaded && errors.Is(outcomes[i].Err, errcode.Overloaded) {
			d.overloadRefusals.Add(1)
		}
	}
	return outcomes
}

// OverloadRefusals counts this node's commands that have failed because their partition could not keep up.
func (d *Dispatcher) OverloadRefusals() int64 { return d.overloadRefusals.Load() }

// propose makes one attempt at a command, at the node that c.node names.
func (d *Dispatcher) propose(c *call, done chan<- answer) {
	if c.node != d.self {
		d.remote(c, transport.Execute, done)
		return
	}
	parent := d.tracing.beginAttempt(c, trace.Commit)
	g, ok := d.peer(c.target.Group)
	if !ok {
		done <- refused(c, "")
		return
	}
	arrived := time.Now()
	g.ProposeTimed(d.queueDeadline(c.target.Group, c.body, arrived), c.body, func(result command.Result, timing *group.Timing, err error) {
		if storage.KindOf(err) == storage.NotLeader {
			leader, _ := g.Leader()
			done <- refused(c, leader.Node)
			return
		}
		d.demand.write(c.target.Group, d.self, c.body)
		d.tracing.committed(parent, c.target.Group, &result)
		done <- answer{call: c, result: result, times: commitTimesOf(arrived, timing), local: true, err: err}
	})
}

func (d *Dispatcher) isClientWrite(id cluster.GroupID, cmd []byte) bool {
	return command.Writes(cmd) > 0 && !d.responder.exempt(id)
}

// queueDeadline is zero for internal commands, which wait however long it takes.
func (d *Dispatcher) queueDeadline(id cluster.GroupID, cmd []byte, arrived time.Time) time.Time {
	if !d.isClientWrite(id, cmd) {
		return time.Time{}
	}
	return arrived.Add(maxQueueWait)
}

// serveExecute answers the propose of another node.
func (d *Dispatcher) serveExecute(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	if len(body) <= unreservedCommand || d.responder.exempt(id) || !d.leads(id) {
		d.proposeFor(ctx, from, id, body, reply) // a follower redirects, which takes no memory
		return
	}
	d.responder.reserveCommand(ctx, body, reply, func(reply transport.Reply) { d.proposeFor(ctx, from, id, body, reply) })
}

// leads reports whether the local peer is a group's leader, even if it is not ready yet.
func (d *Dispatcher) leads(id cluster.GroupID) bool {
	g, ok := d.peer(id)
	if !ok {
		return false
	}
	leader, _ := g.Leader()
	return leader.Node == d.self
}

func (d *Dispatcher) proposeFor(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	g, ok := d.peer(id)
	if !ok {
		reply(notLeader(""), nil)
		return
	}
	arrived := time.Now()
	g.ProposeTimed(d.queueDeadline(id, body, arrived), body, func(result command.Result, timing *group.Timing, err error) {
		if err != nil {
			reply(d.refusal(id, err))
			return
		}
		d.demand.write(id, from, body)
		times := commitTimesOf(arrived, timing)
		if parent := d.tracing.tracer.Of(ctx); parent != "" {
			d.tracing.committed(parent, id, &result)
			if parts := times.parts(); times.known() {
				trace.Split(ctx, arrived, parts[:], d.tracing.attributes(id)...)
			}
		}
		reply(encodeResult(&result, times), nil)
	})
}

// encodeResult returns the reply to another node's command.
func encodeResult(result *command.Result, times commitTimes) []byte {
	const usualSize = 64
	dst := make([]byte, 0, usualSize)
	return result.Append(times.append(append(dst, replyTimed)))
}

// refusal is the answer to another node that says why there is none.
func (d *Dispatcher) refusal(id cluster.GroupID, err error) ([]byte, error) {
	if storage.KindOf(err) != storage.NotLeader {
		return nil, err
	}
	var leader cluster.PeerID
	if g, ok := d.peer(id); ok {
		leader, _ = g.Leader()
	}
	return notLeader(leader.Node), nil
}
