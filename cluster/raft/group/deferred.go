package group

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// requeueDeferred puts the commands at the end of the batch that the state machine has
// deferred back into the queue, and returns how many precede them.
func (p *proposer) requeueDeferred(results []command.Result) int {
	n := len(results)
	for n > 0 && results[n-1].Err == machine.ErrDeferred {
		n--
	}
	if n == len(results) {
		return len(p.batch)
	}
	p.queue.putBack(p.batch[n:])
	if n > 0 && command.TakesLock(p.batch[n-1].cmd) {
		p.queue.yieldLocks()
	}
	return n
}

// putBack returns proposals to the front of the queue. Merges join the clients' line:
// they are last in a batch, and would be deferred for as long as clients fill the budget.
// Only the proposer shuts the queue, so it is still open.
func (q *queue) putBack(proposals []proposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := &q.mu.clients
	l.waiting = slices.Insert(l.waiting, 0, proposals...)
	for _, p := range proposals {
		l.bytes += len(p.cmd)
	}
}

// yieldLocks moves the waiting lock commands behind all others. Each lock has a budget of its own,
// so an expensive transaction would otherwise hold up the partition for a hundred entries.
// Two-phase commit tolerates any order of its commands. Locks do not starve, because they yield
// only after one of them has been evaluated.
func (q *queue) yieldLocks() {
	q.mu.Lock()
	defer q.mu.Unlock()
	var locks []proposal
	others := q.mu.clients.waiting[:0]
	for _, p := range q.mu.clients.waiting {
		if command.TakesLock(p.cmd) {
			locks = append(locks, p)
		} else {
			others = append(others, p)
		}
	}
	q.mu.clients.waiting = append(others, locks...)
}
