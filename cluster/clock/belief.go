package clock

import (
	"slices"
	"time"
)

// near is how far clocks may be apart that are taken to be right, beside what
// the questions took. Other regions accept versions that are twice as far ahead.
const near = 250 * time.Millisecond

// origin is a clock's reading in a form that stays the same while the clock
// goes right: what it showed when this node's monotonic clock read 0, in
// microseconds since 1970.
type origin int64

func originOf(t time.Time, at time.Duration) origin {
	return origin(t.UnixMicro() - at.Microseconds())
}

// at is what the clock shows when the monotonic clock reads at.
func (o origin) at(at time.Duration) time.Time { return time.UnixMicro(int64(o) + at.Microseconds()) }

// sub is by how much o is ahead of p, as far as a Duration can say.
func (o origin) sub(p origin) time.Duration {
	return time.UnixMicro(int64(o)).Sub(time.UnixMicro(int64(p)))
}

// sight is what the clocks of one node show.
type sight struct {
	wall origin
	// agreed is the region's time as the node knows it, if it does.
	agreed origin
	knows  bool
}

func (s sight) wallClock() (origin, bool)  { return s.wall, true }
func (s sight) regionTime() (origin, bool) { return s.agreed, s.knows }

// view is what a round of questions has found out so far.
type view struct {
	// sights are those of the nodes that told their time, this node's first.
	sights []sight
	// voters is how many nodes could have, this one included.
	voters int
	// slack is how far apart readings of clocks that are near may be.
	slack time.Duration
	// complete is set when nobody else will answer.
	complete bool

	// remotes is what other regions have told. The remaining fields matter only for a first time:
	// awaited says that a linked region has yet to answer, and stored is Options.Stored.
	remotes remotes
	awaited bool
	stored  origin
}

func (v *view) add(t told) {
	switch {
	case t.tells:
		v.sights = append(v.sights, t.sight)
		v.slack = max(v.slack, near+t.took/2)
	case t.heard:
		v.voters--
	}
}

func (v *view) near(a, b origin) bool { return a.sub(b).Abs() <= v.slack }

// majority is the time that more than half of the voters are near.
func (v *view) majority(read func(sight) (origin, bool)) (origin, bool) {
	var all []origin
	for _, s := range v.sights {
		if o, ok := read(s); ok {
			all = append(all, o)
		}
	}
	if len(all) == 0 {
		return 0, false
	}
	slices.Sort(all)
	// Where more than half agree, the one in the middle is among them.
	middle := all[(len(all)-1)/2]
	agree := 0
	for _, o := range all {
		if v.near(o, middle) {
			agree++
		}
	}
	return middle, 2*agree > v.voters
}

// agrees reports whether the view is enough for a first time.
func (v *view) agrees() bool {
	_, remembered := v.majority(sight.regionTime)
	_, walls := v.majority(sight.wallClock)
	return remembered || walls
}

// earliest is the least of all times told: by nodes that know the region's, if
// there are such. To be behind is mended by time, to be ahead is not.
func (v *view) earliest() origin {
	var known, walls []origin
	for _, s := range v.sights {
		walls = append(walls, s.wall)
		if s.knows {
			known = append(known, s.agreed)
		}
	}
	if len(known) > 0 {
		return slices.Min(known)
	}
	return slices.Min(walls)
}

// belief is what a node holds to be the region's time, and why.
type belief struct {
	time  origin
	known bool
	// wrong says that this machine's wall clock is not near it.
	wrong bool
	// leaving is set while a majority's wall clocks show departed instead of the
	// region's time, which they have done since then.
	leaving  bool
	departed origin
	since    time.Duration
	// refused says that the jump has lasted long enough, but other regions contradict it.
	refused bool
	// waiting is set once a first time has been held back for other regions, until waitUntil.
	waiting   bool
	waitUntil time.Duration

	heard, voters int
}

// start sets the first time, given that the region's nodes suggest t. Unless a running node vouches
// for t, the whole region has restarted, and other regions are the only check on its wall clocks.
func (b *belief) start(v *view, t origin, now time.Duration) (ok bool) {
	if slices.ContainsFunc(v.sights, func(s sight) bool { return s.knows && v.near(s.agreed, t) }) {
		b.time = t
		return true
	}
	if !b.waiting {
		b.waiting, b.waitUntil = true, now+remoteWait
	}
	if v.awaited && !v.remotes.support(t) && now < b.waitUntil {
		return false
	}
	b.time = v.remotes.startAt(t, v.stored)
	return true
}

// after is what to believe after a round of questions.
func (b belief) after(v *view, now, settle time.Duration) belief {
	b.heard, b.voters = len(v.sights), v.voters
	region, remembered := v.majority(sight.regionTime)
	walls, agree := v.majority(sight.wallClock)
	switch {
	case remembered && !(b.known && v.near(b.time, region)):
		b.time = region
	case b.known: // and goes on: to follow each other's readings, none exact, would be to drift
	case agree:
		if !b.start(v, walls, now) {
			return b
		}
	case v.complete && len(v.sights) > 1:
		if !b.start(v, v.earliest(), now) {
			return b
		}
	default:
		return b
	}
	b.known = true

	switch {
	case !agree: // which says nothing
	case v.near(walls, b.time):
		b.leaving, b.refused = false, false
	case !b.leaving || !v.near(walls, b.departed):
		b.leaving, b.refused, b.departed, b.since = true, false, walls, now
	case walls > b.time && v.remotes.contradict(walls):
		b.refused = now-b.since >= settle
	case now-b.since >= settle, v.remotes.confirm(walls) && !v.remotes.confirm(b.time):
		// It is still leaving until a majority has followed, or the next round
		// would take this node back.
		b.time = walls
	}
	b.time = v.remotes.outvote(b.time)

	own := v.sights[0].wall
	if b.wrong = !v.near(own, b.time); !b.wrong {
		b.time = own
	}
	return b
}
