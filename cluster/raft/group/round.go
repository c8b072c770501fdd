package group

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop/coalesce"
)

const (
	// A node is busy for busyFor after busyEntries entries of different groups have overlapped with no
	// idle moment between them. A single client leaves the node idle after each request.
	busyEntries = 64
	busyFor     = time.Second
	// maxRoundWait bounds the wait for a round when commits are slow.
	maxRoundWait = 20 * time.Millisecond
	// An entry of up to quickEntryBytes is encoded and compressed in a fraction of a millisecond.
	quickEntryBytes = 32 << 10
)

// Rounds makes the leaders on a busy node propose at the same time. Their entries then hold more
// commands, and share network frames and log syncs. It affects only when a batch is proposed.
//
// A round starts when three quarters of the previous round's commands have been answered and
// replaced by new ones, or when its first group has waited for two typical commits.
//
// The zero value is ready to use, and is safe for concurrent use.
type Rounds struct {
	// Tasks, if set before the first use, lets frames and syncs wait until all groups of a round have proposed.
	Tasks *coalesce.Tracker
	// busy lets commands skip the lock while there are no rounds.
	busy atomic.Bool

	mu sync.Mutex
	// active is how many groups are preparing or committing a batch.
	active    int
	overlaps  int
	busyUntil time.Time
	// latency is a moving average of the time that a batch takes to commit.
	latency time.Duration

	number uint64
	// size is the commands of the current round. inFlight of them have no result yet, and missing is
	// how many results have not been followed by a new command.
	size, inFlight, missing int
	// next is closed when the next round starts. It is nil while no group waits.
	next  chan struct{}
	timer *time.Timer
	// joined has the tasks of the groups that wait.
	joined []*coalesce.Task
}

// roundShare is what one batch adds to a round.
type roundShare struct {
	number   uint64
	commands int
}

// arrive notes a new command for any group.
func (r *Rounds) arrive() {
	if !r.busy.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.missing = max(0, r.missing-1)
	r.startIfReadyLocked()
}

// enter notes that a group has commands, and reports whether the node is busy. The group must leave.
func (r *Rounds) enter() (busy bool) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active > 0 {
		r.overlaps++
	} else {
		r.overlaps = max(0, r.overlaps-1)
	}
	r.active++
	if r.overlaps >= busyEntries {
		r.overlaps, r.busyUntil = 0, now.Add(busyFor)
	}
	busy = now.Before(r.busyUntil)
	if r.busy.Swap(busy) != busy {
		r.startLocked()
	}
	return busy
}

// join returns a channel that is closed when the next round starts, or nil if it has just started. The
// task begins with the round.
func (r *Rounds) join(task *coalesce.Task) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.joined = append(r.joined, task)
	if r.readyLocked() {
		r.startLocked()
		return nil
	}
	if r.next == nil {
		number := r.number
		r.next = make(chan struct{})
		r.timer = time.AfterFunc(min(2*r.latency, maxRoundWait), func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			if r.number == number {
				r.startLocked()
			}
		})
	}
	return r.next
}

// withdraw is for a group that has joined, and does not wait any longer.
func (r *Rounds) withdraw(task *coalesce.Task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.joined = slices.DeleteFunc(r.joined, func(t *coalesce.Task) bool { return t == task })
	r.Tasks.End(task)
}

// add counts a batch towards the current round. previous is how long the group's last batch took.
// A slow group is not counted, so that the next round does not wait for it.
func (r *Rounds) add(commands int, previous time.Duration) roundShare {
	r.mu.Lock()
	defer r.mu.Unlock()
	if previous > 2*r.latency {
		return roundShare{}
	}
	r.size += commands
	r.inFlight += commands
	return roundShare{r.number, commands}
}

// leave notes that a batch has its results, and how many commands wait behind it. It must be called
// before the results are delivered.
func (r *Rounds) leave(share roundShare, took time.Duration, behind int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.active--
	if r.active == 0 && behind == 0 {
		r.overlaps = 0
	}
	// An outlier counts as little more than a slow commit.
	r.latency += (min(took, 4*r.latency+time.Millisecond) - r.latency) / 8
	if share.number == r.number {
		r.inFlight -= share.commands
		r.missing += share.commands
	}
}

func (r *Rounds) readyLocked() bool { return r.inFlight+r.missing <= r.size/4 }

func (r *Rounds) startIfReadyLocked() {
	if r.next != nil && r.readyLocked() {
		r.startLocked()
	}
}

func (r *Rounds) startLocked() {
	r.number++
	r.size, r.inFlight, r.missing = 0, 0, 0
	for _, task := range r.joined {
		r.Tasks.Begin(task)
	}
	r.joined = slices.Delete(r.joined, 0, len(r.joined))
	if r.next != nil {
		r.timer.Stop()
		close(r.next)
		r.next = nil
	}
}

// awaitRound waits for the node's next round, unless a full batch is waiting.
func (p *proposer) awaitRound() {
	full := p.queue.limits.batchCommands
	defer p.queue.want(0)
	if p.queue.want(full) >= full || p.queue.backlog() {
		return
	}
	for start := p.opts.Rounds.join(&p.proposing); start != nil; {
		select {
		case <-start:
			start = nil
			continue
		case <-p.wake:
			// Whatever else caused the wake-up, propose looks at it after the batch.
			if _, leads := p.epoch(); leads && p.queue.want(full) < full {
				continue
			}
		case <-p.stopping:
		}
		p.opts.Rounds.withdraw(&p.proposing)
		return
	}
	if p.opts.Expect != nil && p.sendsPromptly() {
		p.opts.Expect()
	}
	p.opts.Rounds.Tasks.End(&p.proposing)
}

// sendsPromptly reports whether other groups may wait for the next entry. It must be quick to build, and not wait for
// the WAL, as that of a sole voter does.
func (p *proposer) sendsPromptly() bool {
	q, err := p.Quorum()
	return err == nil && !q.FormedBy(func(peer cluster.PeerID) bool { return peer == p.Peer() }) &&
		p.queue.bytes() <= quickEntryBytes && !p.opts.Machine.SlowReads()
}
