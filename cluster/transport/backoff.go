package transport

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage"
)

// Raft repeats a failed election after one to two timeouts, for ever. With many groups on an overloaded
// node, the requests then arrive faster than they are answered, and every answer comes too late. A peer
// whose elections keep failing therefore skips rounds: their pre-votes are not sent.
//
// A request to an absent voter costs nobody anything, so it is always sent. That voter's first answer
// ends the backoff.

const (
	// freeRounds is how many failed rounds cause no delay. An ordinary failover may need a few.
	freeRounds = 3
	// maxBackoffDoublings limits the delay to 32 heartbeat timeouts.
	maxBackoffDoublings = 5
)

var errElectionBackoff = storage.Errorf(storage.Unavailable, "not sent: the peer is backing off after repeated failed elections")

// electionBackoff decides which of a peer's pre-votes are sent.
type electionBackoff struct {
	// campaigning is set from a pre-vote until there is a leader. It keeps appends off the mutex.
	campaigning atomic.Bool

	mu sync.Mutex
	// round identifies the latest round: Raft passes the same request for all voters.
	round *raft.RequestPreVoteRequest
	skip  bool
	// rounds counts the rounds that were not skipped. Those that begin before notBefore are.
	rounds    int
	notBefore time.Time
	absent    map[cluster.PeerID]bool
}

// admit reports whether a round's pre-vote is sent to a voter. away says that its node is unreachable.
func (b *electionBackoff) admit(round *raft.RequestPreVoteRequest, to cluster.PeerID, away bool, timeout time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.campaigning.Swap(true) {
		b.rounds, b.notBefore, b.absent = 0, time.Time{}, map[cluster.PeerID]bool{}
	}
	if now := time.Now(); round != b.round {
		if b.round, b.skip = round, now.Before(b.notBefore); !b.skip {
			b.rounds++
			b.notBefore = now.Add(backoffAfter(b.rounds, timeout))
		}
	}
	if away {
		b.absent[to] = true
	}
	return !b.skip || b.absent[to]
}

// backoffAfter returns how long to wait after so many rounds, with jitter.
func backoffAfter(rounds int, timeout time.Duration) time.Duration {
	if rounds < freeRounds {
		return 0
	}
	limit := timeout << min(rounds-freeRounds+1, maxBackoffDoublings)
	return limit/2 + rand.N(limit/2+1)
}

// record takes the outcome of a pre-vote. A voter is absent if the request was refused at once: its node
// is down, or it has not started or may not vote yet.
func (b *electionBackoff) record(to cluster.PeerID, err error, prompt bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case prompt && storage.KindOf(err) == storage.Unavailable:
		b.absent[to] = true
	case b.absent[to]:
		delete(b.absent, to)
		if err == nil {
			b.rounds, b.notBefore = 0, time.Time{}
		}
	}
}

// leaderKnown ends the backoff when the peer leads or hears from a leader.
func (b *electionBackoff) leaderKnown() {
	if b.campaigning.Load() {
		b.campaigning.Store(false)
	}
}

// withBackoff sends a pre-vote unless the peer is backing off.
func (g *GroupTransport) withBackoff(round *raft.RequestPreVoteRequest, to cluster.PeerID, send func() error) error {
	hooks := g.hooks.Load()
	if !hooks.ElectionBackoff {
		return send()
	}
	if !g.backoff.admit(round, to, g.t.Away(to.Node), hooks.HeartbeatTimeout) {
		return errElectionBackoff
	}
	sent := time.Now()
	err := send()
	g.backoff.record(to, err, time.Since(sent) < g.appendTimeout())
	return err
}
