package transport

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop/coalesce"
	"github.com/roundtabledb/roundtable/cluster/transport/wire"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// pipelineWindow is how many parts of AppendEntries requests a pipeline has
// under way. A full window makes the leader gather more entries a request,
// which is cheaper than more requests.
const pipelineWindow = 16

// doubtBytes is how much a pipeline keeps for a peer that cannot be reached: more
// than one batch, and so all that a group without a quorum has under way.
const doubtBytes = 2 * maxAppend

// pipeline sends AppendEntries requests to one peer without waiting for the
// answers, and delivers the answers in order.
//
// Raft takes every future that a pipeline delivers for contact with the peer
// and for its answer, without asking for its error. So only futures with an
// answer are delivered.
//
// Where a request has no answer, the pipeline is in doubt: what it is given waits
// until the peer can be reached, and then everything without an answer is sent
// again, in order. The peer knows what it has already. Raft notices nothing, as it
// would begin again only with the next entry, or a second or two later.
//
// If that is too much to keep, or the error will not pass, the pipeline fails. Then
// nothing more is delivered, and the next AppendEntries fails, whereupon Raft closes
// the pipeline and starts over from the last entry that the peer has confirmed.
type pipeline struct {
	g    *GroupTransport
	peer cluster.PeerID
	// window has an element for each part under way.
	window chan struct{}
	// done takes what Raft has not consumed yet. It has room to spare: Raft
	// consumes as long as it sends.
	done chan raft.AppendFuture
	// broken is closed when the pipeline fails, or by Close.
	broken chan struct{}
	// sending is pending from ExpectEntries until the entries are queued.
	sending coalesce.Task

	mu struct {
		sync.Mutex
		// underWay are the requests without an answer, oldest first.
		underWay []*appendFuture
		// awaiting is set while the oldest has its answer, but its entries are not
		// durable here.
		awaiting bool
		// doubt is set while nothing is sent. round counts how often it has been:
		// what becomes of earlier attempts does not matter.
		doubt bool
		round int
		// announcement is the latest one to the peer, nil if there has been none.
		announcement *raft.AppendEntriesRequest
		// err is why the pipeline has failed. It is set before broken is closed.
		err error
	}
}

// appendFuture is a request in a pipeline. The pipeline's mutex guards it until
// it has ended.
type appendFuture struct {
	start time.Time
	args  *raft.AppendEntriesRequest
	resp  *raft.AppendEntriesResponse
	parts []wire.Part
	// taken is how many parts the window has let through, held for how many of them it
	// still has an element, and left how many have no answer.
	taken, held, left int
	// refused is set when resp holds the first refusal of a part.
	refused bool
	err     error
	ended   chan struct{}
}

var (
	_ raft.AppendPipeline = (*pipeline)(nil)
	_ raft.AppendFuture   = (*appendFuture)(nil)
)

func newPipeline(g *GroupTransport, peer cluster.PeerID) *pipeline {
	return &pipeline{
		g: g, peer: peer,
		window: make(chan struct{}, pipelineWindow),
		done:   make(chan raft.AppendFuture, 4*pipelineWindow),
		broken: make(chan struct{}),
	}
}

// AppendEntries implements raft.AppendPipeline. It blocks while the window is
// full.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.g.holdWhilePaused(args)
	if !hasNewEntries(args) {
		p.g.tasks.End(&p.sending) // they may be many
	}
	defer p.g.tasks.End(&p.sending)
	parts := wire.SplitAppend(make([]wire.Part, 0, 1), args, maxAppend)
	f := &appendFuture{start: time.Now(), args: args, resp: resp, parts: parts, left: len(parts), ended: make(chan struct{})}
	p.mu.Lock()
	if err := p.mu.err; err != nil {
		p.mu.Unlock()
		return nil, err
	}
	p.mu.underWay = append(p.mu.underWay, f)
	p.mu.Unlock()

	for _, part := range parts {
		if err := p.admit(); err != nil {
			return nil, err
		}
		body, err := p.encode(f, part)
		p.mu.Lock()
		f.taken++
		f.held++
		switch {
		case err != nil:
			p.failLocked(err)
		case !p.mu.doubt:
			p.sendLocked(f, part, body)
		case p.keptLocked() > doubtBytes:
			p.failLocked(errTooMuch)
		}
		err = p.mu.err
		p.mu.Unlock()
		if err != nil {
			return nil, err
		}
	}
	return f, nil
}

// admit waits for room in the window. There will be none while the pipeline is in
// doubt, so it fails then.
func (p *pipeline) admit() error {
	select {
	case p.window <- struct{}{}:
		return nil
	default:
	}
	p.mu.Lock()
	if p.mu.doubt {
		p.failLocked(errTooMuch)
	}
	p.mu.Unlock()
	select {
	case p.window <- struct{}{}:
		return nil
	case <-p.broken:
		return p.failure()
	}
}

func (p *pipeline) encode(f *appendFuture, part wire.Part) ([]byte, error) {
	return p.g.encodePart(p.g.head(p.peer, f.args.RPCHeader), f.args.Term, part)
}

// sendLocked sends a part. Also requests without entries go by the data lane: one that
// overtook entries would be refused, and a refusal ends the pipeline.
func (p *pipeline) sendLocked(f *appendFuture, part wire.Part, body []byte) {
	if p.mu.err != nil {
		return
	}
	round := p.mu.round
	c := p.g.append(part, body)
	c.done = func(body []byte, err error) { p.answer(f, round, body, err) }
	p.g.t.call(p.peer.Node, DataLane(p.g.group), p.g.appendTimeout(), c)
}

// answer takes the outcome of a part.
func (p *pipeline) answer(f *appendFuture, round int, body []byte, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.err != nil || round != p.mu.round {
		return
	}
	var r raft.AppendEntriesResponse
	if err == nil {
		err = wire.DecodeResponse(p.peer, body, &r)
	}
	if err != nil {
		p.doubtLocked(err)
		return
	}
	f.left--
	if f.held > 0 {
		f.held--
		<-p.window
	}
	if !f.refused {
		*f.resp = r
		f.refused = !r.Success
	}
	p.deliverLocked()
}

// doubtLocked begins to wait for the peer after an error, unless that is of no use.
func (p *pipeline) doubtLocked(err error) {
	if !p.g.hooks.Load().Persist || !mayPass(err) || len(p.window) == cap(p.window) || p.keptLocked() > doubtBytes || !p.g.t.enter() {
		p.failLocked(err)
		return
	}
	defer p.g.t.running.Done()
	p.mu.doubt = true
	p.mu.round++
	p.g.t.goroutine("transport pipeline", func() { p.resume(err) })
}

// keptLocked is how many plain bytes wait for the peer.
func (p *pipeline) keptLocked() int {
	kept := 0
	for _, f := range p.mu.underWay {
		for _, l := range f.args.Entries {
			kept += command.PlainSize(l.Data)
		}
	}
	return kept
}

// resume waits until the peer answers, and then sends everything again that has no
// answer.
func (p *pipeline) resume(err error) {
	p.mu.Lock()
	if p.mu.err != nil {
		p.mu.Unlock()
		return
	}
	oldest := p.mu.underWay[0]
	p.mu.Unlock()
	lane := DataLane(p.g.group)
	err = p.g.persist(p.peer, lane, err, p.broken, func() error {
		return p.g.probe(p.peer, lane, oldest.args, new(raft.AppendEntriesResponse))
	})

	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.mu.err != nil:
		return
	case err != nil:
		p.failLocked(err)
		return
	}
	p.mu.doubt = false
	for _, f := range p.mu.underWay {
		f.left, f.refused = len(f.parts), false
		for _, part := range f.parts[:f.taken] {
			body, err := p.encode(f, part)
			if err != nil {
				p.failLocked(err)
				return
			}
			p.sendLocked(f, part, body)
		}
	}
	// The requests carry the commit index of when they were first sent. Without this, the peer
	// would not apply the last entries until Raft's CommitTimeout.
	if p.mu.announcement != nil {
		p.g.sendAnnouncement(p.peer, p.mu.announcement)
	}
}

// keepAnnouncement stores an announcement for resume to repeat.
func (p *pipeline) keepAnnouncement(args *raft.AppendEntriesRequest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.announcement = args
}

// deliverLocked delivers the requests that have an answer, oldest first, as far
// as their entries are durable here.
func (p *pipeline) deliverLocked() {
	for !p.mu.awaiting && len(p.mu.underWay) > 0 && p.mu.underWay[0].left == 0 {
		oldest := p.mu.underWay[0]
		if !p.g.durable(oldest.args, p.stored) {
			p.mu.awaiting = true
			return
		}
		select {
		case p.done <- oldest:
		default:
			p.failLocked(storage.Errorf(storage.Internal, "responses on the pipeline to %s are not being consumed", p.peer))
			return
		}
		p.mu.underWay[0] = nil
		p.mu.underWay = p.mu.underWay[1:]
		close(oldest.ended)
	}
}

// stored delivers what has waited for the log.
func (p *pipeline) stored() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.awaiting = false
	if p.mu.err == nil {
		p.deliverLocked()
	}
}

// failLocked ends the pipeline, unless it has ended.
func (p *pipeline) failLocked(err error) {
	if p.mu.err != nil {
		return
	}
	p.mu.err = err
	for _, f := range p.mu.underWay {
		f.err = err
		close(f.ended)
	}
	p.mu.underWay = nil
	close(p.broken)
}

func (p *pipeline) failure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.err
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.done }

// Close implements raft.AppendPipeline. Answers that are still to come are
// ignored.
func (p *pipeline) Close() error {
	p.g.pauser.pipelines.CompareAndDelete(p.peer, p)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failLocked(errPipelineClosed)
	return nil
}

var (
	errPipelineClosed = errors.New("the pipeline is closed")
	errTooMuch        = storage.Errorf(storage.Unavailable, "the peer is unreachable and its send buffer is full")
)

// Error implements raft.AppendFuture.
func (f *appendFuture) Error() error {
	<-f.ended
	return f.err
}

// Start implements raft.AppendFuture.
func (f *appendFuture) Start() time.Time { return f.start }

// Request implements raft.AppendFuture.
func (f *appendFuture) Request() *raft.AppendEntriesRequest { return f.args }

// Response implements raft.AppendFuture.
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.resp }
