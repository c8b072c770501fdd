package group

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop/coalesce"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// Propose asks the group to carry out an encoded command. done is called
// exactly once: with the result when the command is committed and applied
// here, or with an error of kind NotLeader or Unavailable when it was certainly
// not proposed, or Ambiguous when its fate is not known. It is called before
// Propose returns where the command is refused at once, and otherwise on the
// goroutine that proposes for the whole group, so it must not block. cmd must
// not change before done is called.
func (g *Group) Propose(cmd []byte, done func(command.Result, error)) {
	g.enqueue(proposal{cmd: cmd, done: done})
}

// ProposeTimed is Propose, but also gives done the Timing of the command's batch, which it must not keep or change.
// It refuses a command that is still queued after the deadline, unless that is zero. The refusal has
// errcode.Overloaded, and comes when the batch in flight has ended.
func (g *Group) ProposeTimed(deadline time.Time, cmd []byte, done func(command.Result, *Timing, error)) {
	g.enqueue(proposal{cmd: cmd, timed: done, deadline: deadline})
}

func (g *Group) enqueue(p proposal) {
	if err := cmp.Or(command.CheckLength(p.cmd), g.unwritable(p.cmd), g.checkPace(p.cmd)); err != nil {
		p.fail(err)
		return
	}
	g.prefetchArrival(p.cmd)
	g.opts.Rounds.arrive() // before the proposer can see the command
	notable, err := g.queue.add(p)
	switch {
	case err == errQueueClosed:
		p.fail(g.ErrNotLeader())
	case err != nil:
		p.fail(err)
	case notable:
		g.notify()
	}
}

// Writes is how many items clients write with what this peer has taken since it
// started.
func (g *Group) Writes() uint64 { return g.queue.written() }

// NotLeaderError is the cause of an error of kind storage.NotLeader.
type NotLeaderError struct {
	// Leader is who the peer asked believes to lead, zero when it has no idea.
	Leader cluster.PeerID
}

// Error names the leader.
func (e *NotLeaderError) Error() string {
	if e.Leader.Node == "" {
		return "the leader is not known"
	}
	return "the leader is " + e.Leader.String()
}

// ErrNotLeader is the error for a request that only the leader can serve. Its
// cause is a NotLeaderError.
func (g *Group) ErrNotLeader() error {
	leader, _ := g.Leader()
	return &storage.Error{
		Kind:    storage.NotLeader,
		Op:      "group",
		Message: "this peer is not the Raft leader",
		Err:     &NotLeaderError{Leader: leader},
	}
}

// proposer is the state of the one goroutine that proposes for a group. It
// follows raft's role, opens each term with an empty batch, and then keeps one
// batch in flight: while that is committed, what arrives gathers for the next.
// One entry for many commands beat both an entry for each, and two in flight.
// Across regions the round trip dominates instead: see pipeline.
type proposer struct {
	*Group
	clock   hlc.Clock
	term    uint64 // the term that this peer leads in, 0 while it does not
	writer  uint64 // the term's command.Batch.Writer
	batch   []proposal
	cmds    [][]byte
	latency time.Duration // of the last batch
	timing  Timing        // of the last batch that was applied
	company company
	// proposing is pending from the start of a round until this group has woken.
	proposing coalesce.Task
	news      news
	beat      beat
	pipeline  pipeline
	// timeless says when to look again whether the time is known, nil while it is.
	timeless <-chan time.Time
}

// askTimeAgain is how soon a leader that does not know the time looks again.
const askTimeAgain = 10 * time.Millisecond

// propose runs the proposer until the group stops.
func (g *Group) propose() {
	p := proposer{Group: g}
	defer p.retire()
	for {
		select {
		case <-g.stopping:
			return // what waits must not be proposed any more
		default:
		}
		term, leads := g.epoch()
		switch {
		case p.term != 0 && (!leads || term != p.term):
			p.retire()
			continue
		case leads && p.term == 0 && p.knowsTime():
			p.inaugurate(term)
			continue
		case leads && (p.step() || p.pad()):
			continue
		}
		select {
		case <-g.wake:
		case <-p.timeless:
		case <-p.news.due():
			p.announce()
		case <-p.beat.restores():
			p.restore()
		case <-g.stopping:
			return
		}
	}
}

// knowsTime reports whether a term can begin. Until then nothing is let in, so
// that whoever asks hears at once that it has to ask again.
func (p *proposer) knowsTime() bool {
	if _, err := p.opts.Now(); err != nil {
		p.timeless = time.After(askTimeAgain)
		return false
	}
	p.timeless = nil
	return true
}

// inaugurate begins a term: when a batch of it has been applied, so has
// everything before it.
func (p *proposer) inaugurate(term uint64) {
	p.term, p.writer = term, rand.Uint64()
	p.leads()
	p.queue.setOpen()
	p.clock.Observe(p.opts.Machine.Meta().MaxTime)
	if _, err := p.commit(nil); err != nil {
		if storage.KindOf(err) == storage.Unavailable {
			p.retire() // not proposed, so this peer goes on leading, and begins anew
		}
		// Else the term is over, or will be in a moment.
		return
	}
	p.clock.Observe(p.opts.Machine.Meta().MaxTime)
	if now, leads := p.epoch(); !leads || now != term {
		return
	}
	p.setLeadership(term, true)
	p.opts.OnElected(p.leaders.election(term))
	p.opts.OnLeader(true, term)
}

// retire ends a term. What waits was never proposed.
func (p *proposer) retire() {
	for _, waiting := range p.queue.shut() {
		waiting.fail(p.refusal())
	}
	if term := p.term; p.leadership.Load().ready {
		p.setLeadership(term, false)
		p.opts.OnLeader(false, term)
	}
	if p.term != 0 {
		p.follows()
	}
	p.term = 0
	p.news.forget()
}

func (p *proposer) setLeadership(term uint64, ready bool) {
	old := p.leadership.Swap(&leadership{term: term, ready: ready, changed: make(chan struct{})})
	close(old.changed)
}

// refusal is the error for a command that was not proposed.
func (g *Group) refusal() error {
	select {
	case <-g.stopping:
		return &storage.Error{Kind: storage.Unavailable, Op: "group.Propose", Message: "this peer is stopping", Err: ErrClosed}
	default:
		return g.ErrNotLeader()
	}
}

// step proposes one batch and reports whether there was one. Nothing is
// proposed in a term before its first batch, and none while leadership is
// being handed over.
func (p *proposer) step() bool {
	if !p.leadership.Load().ready || !p.gate.enter() {
		return false
	}
	defer p.gate.leave()
	if p.opts.Tuning.CrossRegion {
		return p.runPipeline()
	}
	if !p.hasWork() {
		return false
	}
	rounds := p.opts.Rounds
	if rounds.enter() {
		p.awaitRound()
	} else {
		p.gather()
	}
	p.batch = p.take(p.batch[:0]) // not empty: only this goroutine takes from the queue
	share := rounds.add(len(p.batch), p.latency)
	begin := time.Now()
	results, err := p.commit(p.batch)
	// Counted before the answers, or a quick client would be its own company.
	behind := p.queue.want(0)
	p.latency = time.Since(begin)
	p.company.note(len(p.batch), behind, p.latency)
	rounds.leave(share, p.latency, behind)
	if err == nil {
		p.opts.OnCommit(p.latency)
	}
	p.answer(results, err)
	return true
}

// hasWork refuses the commands that have waited too long, and reports whether any others wait.
func (p *proposer) hasWork() bool {
	for _, late := range p.queue.takeExpired() {
		late.fail(errQueueSlow)
	}
	return p.queue.want(0) > 0
}

// take moves the next batch from the queue to dst, which must be empty.
func (p *proposer) take(dst []proposal) []proposal {
	batch := p.queue.take(dst)
	if p.opts.Faults.AckBeforeCommit {
		for i := range batch {
			batch[i].finish(command.Result{}, &noTiming, nil)
			batch[i].timed = func(command.Result, *Timing, error) {}
		}
	}
	return batch
}

// answer reports the outcome of p.batch to its callers.
func (p *proposer) answer(results []command.Result, err error) {
	answered := p.requeueDeferred(results)
	for i := range answered {
		if err != nil {
			p.batch[i].fail(err)
		} else {
			p.batch[i].finish(results[i], &p.timing, nil)
		}
	}
	clear(p.batch)
}

// commit proposes proposals as one entry and waits for what becomes of it.
func (p *proposer) commit(batch []proposal) ([]command.Result, error) {
	future, err := p.submit(batch)
	if err != nil {
		return nil, err
	}
	return p.await(future, batch)
}

// submit appends a batch to the log as one entry.
func (p *proposer) submit(batch []proposal) (raft.ApplyFuture, error) {
	now, err := p.opts.Now()
	if err != nil {
		return nil, &storage.Error{Kind: storage.Unavailable, Op: "group.Propose", Message: "the leader has not synchronized its clock with the region yet", Err: err}
	}
	// ApplyLog would wait for ever if the leader were paused before Raft takes the entry.
	p.stayAwake()
	defer p.allowSleep()
	p.noteProposal(len(batch), now)
	future := p.raft.ApplyLog(raft.Log{Data: p.entry(batch, now)}, 0)
	abandonAt(future, p.stopping)
	return future, nil
}

// await returns the results of a submitted batch once it is applied.
func (p *proposer) await(future raft.ApplyFuture, batch []proposal) ([]command.Result, error) {
	err := future.Error()
	if len(p.pipeline.batches) == 0 {
		p.compressed.Store(nil)
	}
	if err != nil {
		return nil, p.explain(err)
	}
	p.news.add(future.Index())
	p.timing = p.timings.of(future.Index())
	switch answer := future.Response().(type) {
	case []command.Result:
		if len(answer) == len(batch) {
			return answer, nil
		}
		err := fmt.Errorf("group %v: %d results for %d commands", p.opts.ID, len(answer), len(batch))
		p.fail(err)
		return nil, p.explain(err)
	case error:
		return nil, p.explain(answer)
	default:
		panic(fmt.Sprintf("group: state machine answered %T", answer))
	}
}

// explain says what an error of raft means for what was proposed. This is a
// matter of safety: only ErrNotLeader is given by raft before an entry is
// appended, and nothing else may be called certain.
func (g *Group) explain(err error) error {
	if errors.Is(err, raft.ErrNotLeader) {
		return g.ErrNotLeader()
	}
	return &storage.Error{
		Kind:    storage.Ambiguous,
		Op:      "group.Propose",
		Message: "leadership was lost before the outcome was known",
		Err:     err,
	}
}

// abandonAt makes a future's Error return when stop is closed. Raft leaves a
// future for ever unanswered when it stops between handing an entry to the
// state machine and the state machine taking it. Its futures have a way out,
// an exported field that raft itself sets on some of them and not on these.
// The test of this function notices if a new version of raft has it no more.
func abandonAt(f raft.Future, stop chan struct{}) {
	v := reflect.ValueOf(f)
	if v.Kind() != reflect.Pointer {
		return // an error already
	}
	v.Elem().FieldByName("ShutdownCh").Set(reflect.ValueOf(stop))
}
