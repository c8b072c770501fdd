package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/transport/wire"
	"github.com/roundtabledb/roundtable/storage"
)

// pendingRequests is the requests that Raft has not answered, oldest first. Raft answers in order, so one
// goroutine collects all answers.
type pendingRequests struct {
	list []pendingRequest
	// next is the response channel of the next request. The collector already waits on it, so it wakes
	// only for the answer and not also for the request.
	next chan raft.RPCResponse
	// overdue fires no later than the oldest deadline. Answers do not stop it.
	overdue *time.Timer
	armed   bool
}

type pendingRequest struct {
	response chan raft.RPCResponse
	reply    Reply
	deadline time.Time
}

func (p *pendingRequests) init() {
	p.next, p.overdue = make(chan raft.RPCResponse, 1), time.NewTimer(answerTimeout)
	p.overdue.Stop()
}

// add returns the channel for Raft's answer.
func (p *pendingRequests) add(reply Reply) chan raft.RPCResponse {
	r := pendingRequest{response: p.next, reply: reply, deadline: time.Now().Add(answerTimeout)}
	p.list, p.next = append(p.list, r), make(chan raft.RPCResponse, 1)
	if !p.armed {
		p.arm()
	}
	return r.response
}

func (p *pendingRequests) arm() {
	if p.armed = len(p.list) > 0; p.armed {
		p.overdue.Reset(time.Until(p.list[0].deadline))
	}
}

// pop removes the oldest request.
func (p *pendingRequests) pop() Reply {
	reply := p.list[0].reply
	p.list = slices.Delete(p.list, 0, 1)
	return reply
}

// pass gives a request to Raft, if there is room for it.
func (g *GroupTransport) pass(command any, reply Reply) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.closed {
		return storage.Errorf(storage.Unavailable, "peer %s of group %s is closed", g.self, g.group)
	}
	if len(g.inbox) == cap(g.inbox) || len(g.mu.pending.list) > 2*inboxSize {
		return storage.Errorf(storage.Unavailable, "peer %s of group %s is too slow", g.self, g.group)
	}
	g.Resume(true)
	if len(g.mu.pending.list) == 0 && hasNewEntries(command) { // behind another request, Raft may be waiting for the WAL
		g.tasks.Begin(&g.appending)
	}
	g.inbox <- raft.RPC{Command: command, RespChan: g.mu.pending.add(reply)}
	return nil
}

// collect sends Raft's answers back, in the order of the requests.
func (g *GroupTransport) collect() {
	defer close(g.ended)
	for {
		response, overdue := g.awaited()
		select {
		case r := <-response:
			g.answerOldest(r)
		case <-overdue:
			g.expireOldest()
		case <-g.ctx.Done():
			g.refuseRest()
			return
		}
	}
}

func (g *GroupTransport) awaited() (response <-chan raft.RPCResponse, overdue <-chan time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := &g.mu.pending
	if len(p.list) == 0 {
		return p.next, p.overdue.C
	}
	return p.list[0].response, p.overdue.C
}

func (g *GroupTransport) answerOldest(r raft.RPCResponse) {
	g.mu.Lock()
	reply := g.mu.pending.pop()
	g.mu.Unlock()
	if r.Error != nil {
		reply(nil, r.Error)
	} else {
		reply(wire.EncodeResponse(r.Response))
	}
	g.tasks.End(&g.appending)
}

// expireOldest gives up the oldest request if its deadline has passed. Nothing reads a later answer to it.
func (g *GroupTransport) expireOldest() {
	var reply Reply
	g.mu.Lock()
	p := &g.mu.pending
	if len(p.list) > 0 && !time.Now().Before(p.list[0].deadline) {
		reply = p.pop()
	}
	p.arm()
	g.mu.Unlock()
	if reply != nil {
		reply(nil, storage.Errorf(storage.Ambiguous, "peer %s of group %s does not answer", g.self, g.group))
	}
}

// refuseRest closes the queue and answers what is left in it.
func (g *GroupTransport) refuseRest() {
	g.mu.Lock()
	g.mu.closed = true
	rest := g.mu.pending.list
	g.mu.pending.list = nil
	g.mu.pending.overdue.Stop()
	g.mu.Unlock()
	for _, r := range rest {
		r.reply(nil, errClosed())
	}
}
