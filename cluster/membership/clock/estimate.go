package clock

import (
	"slices"
	"time"
)

// near is the largest difference between clocks that count as synchronized, not including the uncertainty from
// request latency. By default, other regions accept versions that are twice as far ahead.
const near = 250 * time.Millisecond

// origin is a clock reading in a form that stays constant while the clock runs correctly: the time that the clock
// showed when this node's monotonic clock read 0, in microseconds since the Unix epoch.
type origin int64

func originOf(t time.Time, at time.Duration) origin {
	return origin(t.UnixMicro() - at.Microseconds())
}

// at returns the clock's time when the monotonic clock reads at.
func (o origin) at(at time.Duration) time.Time { return time.UnixMicro(int64(o) + at.Microseconds()) }

// sub returns how far o is ahead of p, clamped to the range of a Duration.
func (o origin) sub(p origin) time.Duration {
	return time.UnixMicro(int64(o)).Sub(time.UnixMicro(int64(p)))
}

// sample is a sample of one node's clocks.
type sample struct {
	wall origin
	// agreed is the region time according to that node. It is valid if knows is set.
	agreed origin
	knows  bool
}

func (s sample) wallClock() (origin, bool)  { return s.wall, true }
func (s sample) regionTime() (origin, bool) { return s.agreed, s.knows }

// view holds the results of a round of polling so far.
type view struct {
	// samples holds a sample from each node that reported its time. This node's is first.
	samples []sample
	// voters is the number of nodes that could have reported, including this one.
	voters int
	// slack is the largest difference between samples that agree: near, plus the uncertainty from latency.
	slack time.Duration
	// complete is set once no more answers will arrive.
	complete bool

	// remotes holds the times that other regions reported. The remaining fields matter only for the initial time:
	// awaited means that a linked region has yet to answer, and stored is Options.Stored.
	remotes remotes
	awaited bool
	stored  origin
}

func (v *view) add(t pollResult) {
	switch {
	case t.hasTime:
		v.samples = append(v.samples, t.sample)
		v.slack = max(v.slack, near+t.took/2)
	case t.responded:
		v.voters--
	}
}

func (v *view) near(a, b origin) bool { return a.sub(b).Abs() <= v.slack }

// majority returns the median time, and whether more than half of the voters agree with it.
func (v *view) majority(read func(sample) (origin, bool)) (origin, bool) {
	var all []origin
	for _, s := range v.samples {
		if o, ok := read(s); ok {
			all = append(all, o)
		}
	}
	if len(all) == 0 {
		return 0, false
	}
	slices.Sort(all)
	// If more than half agree, the median is among them.
	middle := all[(len(all)-1)/2]
	agree := 0
	for _, o := range all {
		if v.near(o, middle) {
			agree++
		}
	}
	return middle, 2*agree > v.voters
}

// agrees reports whether the view is sufficient to set the initial time.
func (v *view) agrees() bool {
	_, remembered := v.majority(sample.regionTime)
	_, walls := v.majority(sample.wallClock)
	return remembered || walls
}

// earliest returns the earliest region time reported, or the earliest wall clock if no node knows the region time.
// A slow clock does no lasting harm, but timestamps in the future do.
func (v *view) earliest() origin {
	var known, walls []origin
	for _, s := range v.samples {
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

// estimate is a node's estimate of the region time, with the state from which it is derived.
type estimate struct {
	time  origin
	known bool
	// wrong means that this machine's wall clock is skewed from the region time.
	wrong bool
	// jumping is set while the wall clocks of a majority have jumped away from the region time. jumpedTo is the
	// time that they show, and since is the monotonic time at which the jump was first seen.
	jumping  bool
	jumpedTo origin
	since    time.Duration
	// refused means that the jump has persisted long enough, but other regions contradict it.
	refused bool
	// waiting is set once the initial time has been delayed to wait for other regions. The wait ends at waitUntil.
	waiting   bool
	waitUntil time.Duration

	responded, voters int
}

// start sets the initial time, given that the region's nodes suggest t. Unless a running node confirms t, the whole
// region has restarted, and other regions are the only check on its wall clocks.
func (b *estimate) start(v *view, t origin, now time.Duration) (ok bool) {
	if slices.ContainsFunc(v.samples, func(s sample) bool { return s.knows && v.near(s.agreed, t) }) {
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

// after returns the estimate that results from a round of polling.
func (b estimate) after(v *view, now, settle time.Duration) estimate {
	b.responded, b.voters = len(v.samples), v.voters
	region, remembered := v.majority(sample.regionTime)
	walls, agree := v.majority(sample.wallClock)
	switch {
	case remembered && !(b.known && v.near(b.time, region)):
		b.time = region
	case b.known: // keep the time: adopting each other's inexact readings would cause drift
	case agree:
		if !b.start(v, walls, now) {
			return b
		}
	case v.complete && len(v.samples) > 1:
		if !b.start(v, v.earliest(), now) {
			return b
		}
	default:
		return b
	}
	b.known = true

	switch {
	case !agree: // without a majority, the wall clocks are no evidence
	case v.near(walls, b.time):
		b.jumping, b.refused = false, false
	case !b.jumping || !v.near(walls, b.jumpedTo):
		b.jumping, b.refused, b.jumpedTo, b.since = true, false, walls, now
	case walls > b.time && v.remotes.contradict(walls):
		b.refused = now-b.since >= settle
	case now-b.since >= settle, v.remotes.confirm(walls) && !v.remotes.confirm(b.time):
		// leaving stays set until a majority has adopted the new time. Otherwise the next round would revert this
		// node.
		b.time = walls
	}
	b.time = v.remotes.outvote(b.time)

	own := v.samples[0].wall
	if b.wrong = !v.near(own, b.time); !b.wrong {
		b.time = own
	}
	return b
}
