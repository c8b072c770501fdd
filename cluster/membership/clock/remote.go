package clock

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// Tolerance is how far the times of two regions may differ before they are said to disagree.
	Tolerance = 30 * time.Second
	// remoteWait is how long a restarted region waits for the time of its linked regions.
	remoteWait = 3 * time.Second
)

// Reading is what a node tells other regions about its region's clocks.
type Reading struct {
	// Time is the region time. It is zero while the node does not know it.
	Time time.Time
	// Wall is what the region's wall clocks show. It differs from Time after a jump that has not
	// been accepted.
	Wall time.Time
	// Disputed is set if Time disagrees with every other region from which the node has a Reading.
	Disputed bool
}

// remote is the last Reading of another region, advanced by monotonic time. It is dated at its
// arrival, so it is never ahead of that region's clock.
type remote struct {
	// time equals wall unless known is set.
	time, wall      origin
	known, disputed bool
	receivedAt      time.Duration
}

// remotes is the other regions that have answered, by name. It is never modified.
type remotes map[string]remote

// within reports whether two regions' times agree.
func within(a, b origin) bool { return a.sub(b).Abs() <= Tolerance }

// times returns the region times that are known, in order.
func (rs remotes) times() (all []origin) {
	for _, r := range rs {
		if r.known {
			all = append(all, r.time)
		}
	}
	slices.Sort(all)
	return all
}

// confirm reports whether another region's time agrees with t.
func (rs remotes) confirm(t origin) bool {
	return slices.ContainsFunc(rs.times(), func(other origin) bool { return within(other, t) })
}

// support is like confirm, but also counts wall clocks. Without that, regions whose clocks are
// corrected together would each wait for the others to accept the jump.
func (rs remotes) support(t origin) bool {
	for _, r := range rs {
		if within(r.time, t) || within(r.wall, t) {
			return true
		}
	}
	return false
}

// contradict reports whether t is ahead of another region's time, and no region supports it.
func (rs remotes) contradict(t origin) bool {
	times := rs.times()
	return len(times) > 0 && times[0] < t && !rs.support(t)
}

// outvote returns the time to use instead of t: that of the other regions, if there are at least
// two, and they agree with each other and contradict t.
func (rs remotes) outvote(t origin) origin {
	if times := rs.times(); len(times) >= 2 && within(times[0], times[len(times)-1]) && rs.contradict(t) {
		return times[len(times)-1]
	}
	return t
}

// startAt returns the time for a region that starts with wall clocks at t. Unless a region supports
// t, that is the latest earlier time of another region. A region is passed over if it may be the
// wrong one: it is disputed, or its time is before stored, which this region has already reached.
func (rs remotes) startAt(t, stored origin) origin {
	var earlier []origin
	for _, r := range rs {
		if !r.disputed && r.time < t && r.time.sub(stored) >= -Tolerance {
			earlier = append(earlier, r.time)
		}
	}
	if len(earlier) == 0 || rs.support(t) {
		return t
	}
	return slices.Max(earlier)
}

// Reading returns the Reading for other regions.
func (c *Clock) Reading() Reading {
	b, at := c.estimate.Load(), c.elapsed()
	if !b.known {
		return Reading{Wall: c.options.Wall()}
	}
	rs := *c.remotes.Load()
	r := Reading{Time: b.time.at(at), Wall: b.time.at(at), Disputed: len(rs.times()) > 0 && !rs.confirm(b.time)}
	if b.jumping {
		r.Wall = b.jumpedTo.at(at)
	}
	return r
}

// RecordRemote records a Reading that has just arrived from another region.
func (c *Clock) RecordRemote(region string, r Reading) {
	at := c.elapsed()
	heard := remote{receivedAt: at, known: !r.Time.IsZero(), disputed: r.Disputed}
	heard.wall = originOf(r.Wall, at)
	if heard.time = heard.wall; heard.known {
		heard.time = originOf(r.Time, at)
	}
	c.updateRemotes(func(rs remotes) {
		// A node that is restarting knows less than its region said before.
		if last := rs[region]; heard.known || !last.known {
			rs[region] = heard
		}
	})
	c.want()
}

// Retain forgets all regions except the linked ones. Its first call also signals that other regions are being
// polled for their time. Before that, Passed does not wait for them.
func (c *Clock) Retain(linked []string) {
	c.compared.Store(true)
	c.updateRemotes(func(rs remotes) {
		maps.DeleteFunc(rs, func(region string, _ remote) bool { return !slices.Contains(linked, region) })
	})
}

func (c *Clock) updateRemotes(change func(remotes)) {
	for {
		old := c.remotes.Load()
		next := maps.Clone(*old)
		if change(next); c.remotes.CompareAndSwap(old, &next) {
			return
		}
	}
}

// awaitsRemotes reports whether a linked region has yet to answer.
func (c *Clock) awaitsRemotes(rs remotes) bool {
	linked, ok := c.options.Linked()
	return !ok || slices.ContainsFunc(linked, func(region string) bool {
		_, heard := rs[region]
		return !heard
	})
}

// Remote describes the clock of another region.
type Remote struct {
	// Ahead is how far its time is ahead of this region's, negative if it is behind.
	Ahead time.Duration `json:"aheadNanos"`
	// Age is how long ago it was received.
	Age time.Duration `json:"ageNanos"`
}

// Remotes describes the other regions whose time is known.
func (c *Clock) Remotes() map[string]Remote {
	b, all := c.estimate.Load(), map[string]Remote{}
	for region, r := range *c.remotes.Load() {
		if r.known && b.known {
			all[region] = Remote{Age: c.elapsed() - r.receivedAt, Ahead: r.time.sub(b.time)}
		}
	}
	return all
}

// Passed returns a time that has passed for certain, for a table with replicas in the given other
// regions: the earliest of this region's time and theirs. If there is none, it says why.
//
// A region that is ahead of all others is probably wrong. It leaves a global table to the other
// replicas, and judges a regional table by the latest of their times.
func (c *Clock) Passed(replicas []string) (t time.Time, whyNot string) {
	b, rs := c.estimate.Load(), *c.remotes.Load()
	if !b.known {
		return time.Time{}, "the region's time is not known yet"
	}
	passed := b.time
	if times := rs.times(); len(times) > 0 && b.time.sub(times[len(times)-1]) > Tolerance {
		if passed = times[len(times)-1]; len(replicas) > 0 {
			return time.Time{}, "this region's time is ahead of that of every other region; check NTP in all regions"
		}
	}
	var silent []string
	witnessed := false
	for _, region := range replicas {
		switch r := rs[region]; {
		case r.known:
			passed, witnessed = min(passed, r.time), true
		default:
			silent = append(silent, region)
		}
	}
	if len(silent) > 0 && !witnessed && c.compared.Load() {
		return time.Time{}, fmt.Sprintf("no other replica has told its time since the node started; waiting for %s", strings.Join(silent, " or "))
	}
	return passed.at(c.elapsed()), ""
}

// PassedInTwo returns the latest time that has passed in two regions, among this one and the given others. One wrong
// clock cannot advance it. If there is none, it says why.
func (c *Clock) PassedInTwo(others []string) (t time.Time, whyNot string) {
	b, rs := c.estimate.Load(), *c.remotes.Load()
	if !b.known || !c.compared.Load() {
		return c.Passed(nil)
	}
	times := []origin{b.time}
	for _, region := range others {
		if r := rs[region]; r.known {
			times = append(times, r.time)
		}
	}
	if len(times) < 2 {
		return time.Time{}, "no other region has told its time since the node started; waiting for " + strings.Join(others, " or ")
	}
	slices.Sort(times)
	return times[len(times)-2].at(c.elapsed()), ""
}
