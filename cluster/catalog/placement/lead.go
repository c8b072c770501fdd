package placement

import (
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// LeadEvery is how often it is looked at where leaders should be.
const LeadEvery = time.Second

// lightLoad is how many requests between two looks are light load. The node that
// clients are connected to does most of the work already. To lead takes about
// 20 µs a request, a tenth of a processor for so many.
const lightLoad = 5000

// LeadTuning says how soon leaders move. The zero value means the defaults.
type LeadTuning struct {
	// Stay is how long most requests must arrive at another node before the leader
	// follows them, not counting pauses. The default is 5 s.
	Stay time.Duration
	// Home is how long a leader stays away from home that nothing keeps where it
	// is. The default is one minute.
	Home time.Duration
	// Few is how many requests of late are not worth a move: those that come just
	// then wait for an election, and each of the later ones is spared a hop. The default
	// is 50.
	Few int
}

func (t *LeadTuning) ensureDefaults() {
	if t.Stay == 0 {
		t.Stay = 5 * time.Second
	}
	if t.Home == 0 {
		t.Home = time.Minute
	}
	if t.Few == 0 {
		t.Few = 50
	}
}

// Leading says when the leader of a group should be on another node.
//
// A leader follows its clients: if nearly all requests come by way of one node,
// it is one hop less for each when that node leads. It does not follow heavy load,
// since where leader and clients are apart, two nodes share the work.
// A leader that nothing keeps goes home, to the node that it was placed on: so
// leaders are spread again some time after nodes were away.
type Leading struct {
	tuning LeadTuning
	self   cluster.NodeID
	// recent counts requests by the node that they came from. It is halved with
	// each look.
	recent map[cluster.NodeID]int
	// busiest is the node that last got most requests, and busiestFor how long it has had enough to attract
	// the leader. One batch through a load balancer makes any node the busiest for a moment.
	busiest    cluster.NodeID
	busiestFor time.Duration
	// began is when this node began to lead, or to move the leader and failed.
	began time.Time
	// kept is when there was last a reason for the leader to be here.
	kept time.Time
	// drew is when most requests last came from this node.
	drew time.Time
	// offers counts how often the group was offered to another node by Relieve.
	offers int
}

// NewLeading begins with a node that leads a group from now on.
func NewLeading(self cluster.NodeID, now time.Time, t LeadTuning) *Leading {
	t.ensureDefaults()
	// The leader may have followed its clients here, so they need not attract it again.
	return &Leading{tuning: t, self: self, recent: map[cluster.NodeID]int{}, busiest: self, busiestFor: t.Stay, began: now, kept: now}
}

// Why is the reason for a move.
type Why string

// The reasons for a move.
const (
	FollowsClients Why = "most requests arrive at the target node"
	GoesHome       Why = "the target node is the preferred leader"
	StandsIn       Why = "this node is only a temporary leader"
)

// Look takes how many requests came since the last look, by the node that they
// came from, and says where the leader should go, or that it should stay.
// candidates can lead the group.
func (l *Leading) Look(now time.Time, requests map[cluster.NodeID]int, home cluster.NodeID, candidates []cluster.NodeID) (to cluster.NodeID, why Why, move bool) {
	drawn, ok := l.drawn(requests)
	steady := l.busiestFor >= l.tuning.Stay
	switch {
	case ok && drawn == l.self:
		if steady {
			l.kept, l.drew = now, now
		}
	case ok && slices.Contains(candidates, drawn):
		return drawn, FollowsClients, steady && now.Sub(l.began) >= l.tuning.Stay
	case home != l.self && slices.Contains(candidates, home):
		return home, GoesHome, now.Sub(l.kept) >= l.tuning.Home
	}
	return "", "", false
}

// Followed reports whether clients of this node have kept the leader here of late.
func (l *Leading) Followed(now time.Time) bool {
	return !l.drew.IsZero() && now.Sub(l.drew) < l.tuning.Home
}

// Relieve takes the place of Look at a node that is to lead only until one of the candidates can.
// They are tried in turn, as some may lag.
func (l *Leading) Relieve(candidates []cluster.NodeID) (to cluster.NodeID, why Why, move bool) {
	if len(candidates) == 0 {
		return "", "", false
	}
	to = candidates[l.offers%len(candidates)]
	l.offers++
	return to, StandsIn, true
}

// Failed says that a move has failed: the next one is tried after a while.
func (l *Leading) Failed(now time.Time) { l.began, l.kept = now, now }

// drawn takes the requests since the last look and returns the node, if there is
// one, that three of four requests came from of late.
func (l *Leading) drawn(requests map[cluster.NodeID]int) (cluster.NodeID, bool) {
	for node, n := range l.recent {
		if n /= 2; n == 0 {
			delete(l.recent, node)
		} else {
			l.recent[node] = n
		}
	}
	now := 0
	for node, n := range requests {
		l.recent[node] += n
		now += n
	}
	total := 0
	for _, n := range l.recent {
		total += n
	}
	// Clients that have gone draw nobody, however many they were.
	if total < l.tuning.Few || 2*now < l.tuning.Few {
		return "", false
	}
	for node, n := range l.recent {
		if 4*n >= 3*total && now <= lightLoad {
			if node != l.busiest {
				l.busiest, l.busiestFor = node, 0
			}
			l.busiestFor = min(l.busiestFor+LeadEvery, l.tuning.Stay)
			return node, true
		}
	}
	// An occasional batch elsewhere only delays a move.
	l.busiestFor = max(l.busiestFor-LeadEvery, 0)
	return "", false
}
