package reach

import "time"

// State is the condition of a link. It is a set of flags, and zero for a link that has worked for a while.
type State uint8

const (
	// Broken is set after several consecutive failures.
	Broken State = 1 << iota
	// Unconfirmed is set from the first failure until the link has worked for some seconds.
	Unconfirmed
	// Unstable is set for a longer time after an outage.
	Unstable
)

const (
	// Nodes notice the loss of a third one at different times. A link therefore breaks only after so many
	// failures that the others have reported their first. Idle connections to a region are checked less often.
	nodeFailures   = 3
	regionFailures = 4
	// confirmAfter covers the different times at which nodes reconnect to a third one.
	confirmAfter = 8 * time.Second
	// After a short outage, a link to a node needs only half the outage's length, and at least minConfirm.
	// One fault can interrupt other links until their tunnels have found a new route, and a leader waits for those.
	minConfirm = 2 * time.Second
	// outageFailures in a row make a link unstable, because they can cause an election.
	outageFailures = 2
	// The time for which a link stays unstable doubles with each outage, from minHold to maxHold.
	minHold = 30 * time.Second
	maxHold = 10 * time.Minute
)

// link is the history of this node's link to a node or region.
type link struct {
	// limit is how many failures break it, and confirm the least time for which it must then work.
	limit   int
	confirm time.Duration
	// failures counts those in a row, and since is when the first of them happened.
	failures int
	since    time.Time
	// confirmed is when it stops being Unconfirmed, and outage is the time of the last failure in an outage.
	confirmed, outage time.Time
	hold              time.Duration
	// worked is false until the first success. A start is no outage.
	worked bool
	// failingElsewhere counts the other nodes whose link to the same region was unconfirmed in the last round.
	failingElsewhere int
}

func newLink(limit int, confirm time.Duration, now time.Time) *link {
	return &link{limit: limit, confirm: confirm, confirmed: now.Add(confirmAfter)}
}

func (l *link) succeed() { l.failures, l.worked = 0, true }

func (l *link) fail(now time.Time) {
	if l.failures++; l.failures == 1 {
		l.since = now
	}
	wait := min(max(now.Sub(l.since)/2, l.confirm), confirmAfter)
	if !l.worked {
		wait = confirmAfter
	}
	if until := now.Add(wait); until.After(l.confirmed) {
		l.confirmed = until
	}
	if !l.worked || l.failures < outageFailures {
		return
	}
	if l.failures == outageFailures {
		if now.Sub(l.outage) > maxHold {
			l.hold = 0
		}
		l.hold = min(max(2*l.hold, minHold), maxHold)
	}
	l.outage = now
}

func (l *link) state(now time.Time) (s State) {
	if l.failures >= l.limit {
		return Broken | Unconfirmed | Unstable
	}
	if now.Before(l.confirmed) {
		s |= Unconfirmed
	}
	if now.Sub(l.outage) < l.hold {
		s |= Unstable
	}
	return s
}
