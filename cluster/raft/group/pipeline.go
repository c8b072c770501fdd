package group

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// pipelineDepth bounds the batches in flight. It is below the transport's window of
// AppendEntries requests, so that no batch waits there. Peers rely on this bound to infer what is
// committed (Group.committed), so raising it needs a new cluster version.
const pipelineDepth = 12

// pipeline is the batches in flight of a cross-region group. With one batch at a time, a write
// waits half a round trip on average for the previous batch before its own round trip begins.
//
// Commands that the state machine defers are applied after the batches already in flight. None of
// them has been answered, so any order is linearizable.
type pipeline struct {
	batches []sentBatch // oldest first
	bytes   int
	// latency is how long the last batch took to commit.
	latency time.Duration
	// base is the latency without queueing, as of the time measured.
	base     time.Duration
	measured time.Time
	// backoff is how many batches fewer than pipelineDepth are sent per round trip.
	backoff float64
}

type sentBatch struct {
	proposals []proposal
	bytes     int
	sent      time.Time
	alone     bool // nothing was in flight when it was sent
	future    raft.ApplyFuture
	// done is closed when the future has its outcome.
	done chan struct{}
}

// delay is how long the next batch has to wait. Batches are spread over the round trip: a burst
// would fill the pipeline with single commands and block it until the first one commits.
func (l *pipeline) delay() time.Duration {
	if len(l.batches) == 0 {
		return 0
	}
	if time.Since(l.measured) > remeasureEvery {
		return remeasureEvery // until the pipeline is empty
	}
	return time.Duration(float64(l.latency)/(pipelineDepth-l.backoff)) - time.Since(l.batches[len(l.batches)-1].sent)
}

// remeasureEvery is how often a busy pipeline drains to measure its base latency, which rises when
// the nearest region is lost.
const remeasureEvery = 10 * time.Second

// observe adapts the rate to a batch that has just committed. A follower syncs each batch by
// itself, so batches queue there if they arrive faster than its disk syncs. As in TCP Vegas, the
// latency above the base estimates that queue, and the rate keeps it at about half a batch.
func (l *pipeline) observe(b *sentBatch) {
	l.latency = max(time.Since(b.sent), 1)
	if b.alone {
		l.base, l.measured = l.latency, time.Now()
	}
	l.base = min(l.base, l.latency)
	window := pipelineDepth - l.backoff
	queued := window * float64(l.latency-l.base) / float64(l.latency)
	l.backoff = min(max(l.backoff+(queued-0.5)/window/2, 0), pipelineDepth-2)
}

// runPipeline proposes batches until none is in flight, and reports whether there were any.
func (p *proposer) runPipeline() (proposed bool) {
	p.pipelining.Store(true)
	defer p.pipelining.Store(false)
	for {
		var due <-chan time.Time
		if p.canSend() {
			delay := p.pipeline.delay()
			if delay <= 0 {
				p.send()
				proposed = true
				continue
			}
			due = time.After(delay)
		}
		if len(p.pipeline.batches) == 0 {
			return proposed
		}
		select {
		case <-p.pipeline.batches[0].done:
			p.finishOldest()
		case <-due:
		case <-p.wake:
		case <-p.news.due():
			p.announce()
		}
	}
}

// canSend reports whether commands are waiting and the pipeline may take them. The limit on bytes
// keeps large batches from queueing on the link until AppendEntries times out.
func (p *proposer) canSend() bool {
	select {
	case <-p.stopping:
		return false
	default:
	}
	if term, leads := p.epoch(); !leads || term != p.term || p.gate.isShut() {
		return false
	}
	return len(p.pipeline.batches) < pipelineDepth && p.pipeline.bytes < p.opts.Tuning.BatchBytes && p.hasWork()
}

// send submits the next batch.
func (p *proposer) send() {
	batch := p.take(nil)
	future, err := p.submit(batch)
	if err != nil {
		p.batch = batch
		p.answer(nil, err)
		return
	}
	b := sentBatch{proposals: batch, sent: time.Now(), alone: len(p.pipeline.batches) == 0, future: future, done: make(chan struct{})}
	for i := range batch {
		b.bytes += len(batch[i].cmd)
	}
	p.pipeline.batches = append(p.pipeline.batches, b)
	p.pipeline.bytes += b.bytes
	p.wg.Go(func() {
		defer close(b.done)
		_ = future.Error() // the future keeps it for await
	})
}

// finishOldest answers the oldest batch, which must be done.
func (p *proposer) finishOldest() {
	l := &p.pipeline
	b := l.batches[0]
	l.batches = slices.Delete(l.batches, 0, 1)
	l.bytes -= b.bytes
	l.observe(&b)
	p.batch = b.proposals
	results, err := p.await(b.future, b.proposals)
	if err == nil {
		p.opts.OnCommit(l.latency)
	}
	p.answer(results, err)
}
