package integrity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

const (
	// tick is how often the schedules are checked and saved.
	tick = time.Minute
	// No scheduled check begins until minStartDelay after a start, plus the node's share of startSpread.
	minStartDelay = 10 * time.Minute
	startSpread   = 50 * time.Minute
	// retryAfter is the pause after an incomplete check.
	retryAfter = 10 * time.Minute
	// maxSkew is how far in the future a saved time may lie before it is discarded.
	maxSkew = time.Minute
)

// attempt is an incomplete comparison.
type attempt struct {
	at, hashed time.Time
	why        string
}

// Status reports the state of the checks and their findings.
func (c *Checker) Status() status.Integrity {
	findings, now := c.findings(), c.opts.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	scrub, pass := c.scrub, c.pass
	scrub.Completed = timeOf(c.state.Scrubbed)
	if p := c.state.Scrubbing; p != nil {
		scrub.Began = timeOf(p.Began)
	}
	oldest := c.oldestLocked()
	if len(c.state.Compared) == 0 && !c.started.IsZero() && len(c.opts.Host.Groups()) == 0 {
		oldest = now.UnixMilli() // a node without peers has nothing to compare
	}
	pass.Completed = timeOf(max(oldest, c.state.AllCompared))
	pass.Running = pass.Running || len(c.hashes) > 0
	if len(c.attempts) > 0 {
		id := slices.Min(slices.Collect(maps.Keys(c.attempts)))
		pass.Incomplete = fmt.Sprintf("group %s: %s", id, c.attempts[id].why)
		if more := len(c.attempts) - 1; more > 0 {
			pass.Incomplete += fmt.Sprintf(" (and %d more groups)", more)
		}
	}
	if every := c.opts.ScrubEvery; every > 0 {
		scrub.IntervalSeconds, scrub.Due = max(1, int64(every/time.Second)), c.scrubDueLocked(now)
	}
	if every := c.opts.CompareEvery; every > 0 {
		pass.IntervalSeconds, pass.Due = max(1, int64(every/time.Second)), c.scheduleLocked(every, now).due(oldest)
	}
	return status.Integrity{Scrub: scrub, Comparison: pass, Findings: findings}
}

func timeOf(millis int64) time.Time {
	if millis == 0 {
		return time.Time{}
	}
	return time.UnixMilli(millis).UTC()
}

// oldestLocked returns the oldest time in state.Compared, or 0.
func (c *Checker) oldestLocked() int64 {
	if len(c.state.Compared) == 0 {
		return 0
	}
	oldest := int64(math.MaxInt64)
	for _, at := range c.state.Compared {
		oldest = min(oldest, at)
	}
	return oldest
}

// schedule says when a check is due on this node.
type schedule struct {
	earliest time.Time
	period   time.Duration
}

// scheduleLocked staggers the nodes by their rank. Each also shortens its period by up to a tenth, so
// that they drift apart again after a check on demand.
func (c *Checker) scheduleLocked(every time.Duration, now time.Time) schedule {
	nodes := c.opts.Catalog.State().NodeIDs()
	rank, count := time.Duration(max(0, slices.Index(nodes, c.opts.ID))), time.Duration(max(1, len(nodes)))
	delay := min(every, minStartDelay+startSpread/count*rank)
	if !c.started.IsZero() {
		delay -= time.Since(c.started)
	}
	return schedule{earliest: now.Add(delay), period: every - every/10/count*rank}
}

func (s schedule) due(last int64) time.Time {
	return timeOf(max(s.earliest.UnixMilli(), last+s.period.Milliseconds()))
}

// discardFuture resets a time that a wrong clock has produced, so that it cannot postpone a check.
func discardFuture(millis int64, now time.Time) int64 {
	if millis > now.Add(maxSkew).UnixMilli() {
		return 0
	}
	return millis
}

func tickOf(every time.Duration) time.Duration {
	if every <= 0 {
		return tick
	}
	return min(tick, max(every/10, 100*time.Millisecond))
}

func (c *Checker) scheduleScrubs(ctx context.Context) {
	for every := c.opts.ScrubEvery; every > 0 && ctx.Err() == nil; loop.Sleep(ctx, tickOf(every)) {
		now := c.opts.Now()
		c.mu.Lock()
		c.state.Scrubbed = discardFuture(c.state.Scrubbed, now)
		due := !c.scrub.Running && !now.Before(c.scrubDueLocked(now)) && !time.Now().Before(c.scrubRetry)
		c.mu.Unlock()
		if due {
			c.scrubs.find(0, request{Scheduled: true})
		}
	}
}

// scrubDueLocked lets an interrupted scrub resume as early as any check may run.
func (c *Checker) scrubDueLocked(now time.Time) time.Time {
	s := c.scheduleLocked(c.opts.ScrubEvery, now)
	if due := s.due(c.state.Scrubbed); c.state.Scrubbing == nil || c.scrub.Running || due.Before(now) {
		return due
	}
	return timeOf(max(s.earliest.UnixMilli(), now.UnixMilli()))
}

// trackGroups makes state.Compared list the groups that the catalog assigns to this node. The children
// of a split inherit their parent's time, and a new table has nothing older than now. Any other new
// peer counts as never compared, and so does each unknown one at the start.
func (c *Checker) trackGroups(start bool) {
	s, now := c.opts.Catalog.State(), c.opts.Now()
	if s.Revision == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	compared := make(map[cluster.GroupID]int64, len(c.state.Compared))
	for id, p := range s.Groups {
		peer, here := p.PeerOn(c.opts.ID)
		at, known := c.state.Compared[id]
		switch {
		case !here:
			continue
		case known || !slices.Contains(p.Birth, peer):
		case p.Parent != 0:
			// A later comparison of the parent may have come after it gave up its items.
			if parent := s.Groups[p.Parent]; parent != nil && parent.Split != nil && c.state.Compared[p.Parent] < parent.Split.BeganMillis {
				at = c.state.Compared[p.Parent]
			}
		case !start && id != cluster.CatalogGroup:
			at = now.Add(-tick).UnixMilli()
		}
		compared[id] = discardFuture(at, now)
	}
	c.state.Compared = compared
	c.state.AllCompared = max(discardFuture(c.state.AllCompared, now), c.oldestLocked())
	maps.DeleteFunc(c.attempts, func(id cluster.GroupID, _ attempt) bool {
		_, here := compared[id]
		return !here
	})
}

// scheduleComparisons tracks the groups, and has those compared that are due, until ctx ends.
func (c *Checker) scheduleComparisons(ctx context.Context) {
	passed := make(chan struct{})
	close(passed)
	defer func() { <-passed }()
	for every := c.opts.CompareEvery; ; {
		if !loop.Sleep(ctx, tickOf(every)) {
			return
		}
		c.trackGroups(false)
		c.save()
		if every > 0 && closed(passed) {
			passed = make(chan struct{})
			go func(passed chan struct{}) {
				defer close(passed)
				c.comparePass(ctx)
			}(passed)
		}
	}
}

// dueGroups returns when each group that is due was last compared. The children of a table's splits share
// a scan within a pass, so those that are half due join one that is.
func (c *Checker) dueGroups(groups map[cluster.GroupID]*catalog.Partition, s schedule, now time.Time) map[cluster.GroupID]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	due, splitTables := map[cluster.GroupID]int64{}, map[string]bool{}
	for id, at := range c.state.Compared {
		a, failed := c.attempts[id]
		if failed && time.Since(a.at) >= min(retryAfter, c.opts.CompareEvery) || !failed && !now.Before(s.due(at)) {
			due[id] = at
			if p := groups[id]; p != nil && p.Parent != 0 && !failed {
				splitTables[p.TableID] = true
			}
		}
	}
	s.period /= 2
	for id, at := range c.state.Compared {
		_, failed := c.attempts[id]
		if p := groups[id]; p != nil && p.Parent != 0 && splitTables[p.TableID] && !failed && !now.Before(s.due(at)) {
			due[id] = at
		}
	}
	return due
}

// comparePass asks for the comparisons that are due, one at a time and the oldest first.
func (c *Checker) comparePass(ctx context.Context) {
	began, now := time.Now(), c.opts.Now()
	c.mu.Lock()
	s := c.scheduleLocked(c.opts.CompareEvery, now)
	c.mu.Unlock()
	last := c.dueGroups(c.opts.Catalog.State().Groups, s, now)
	sizes, pass := map[cluster.GroupID]int64{}, status.Check{Running: true}
	for id := range last {
		if g, ok := c.opts.Peer(id); ok {
			sizes[id] = g.Machine().Meta().Bytes
			pass.Total += sizes[id]
		}
	}
	oldestFirst := func(a, b cluster.GroupID) int { return cmp.Or(cmp.Compare(last[a], last[b]), cmp.Compare(a, b)) }
	for _, id := range slices.SortedFunc(maps.Keys(last), oldestFirst) {
		c.mu.Lock()
		c.pass = pass
		overtaken := c.state.Compared[id] != last[id]
		// While a voter is absent, the others are compared only once per interval.
		allVoters := time.Since(c.attempts[id].hashed) < c.opts.CompareEvery
		c.mu.Unlock()
		if p := c.opts.Catalog.State().Groups[id]; p != nil && !overtaken && ctx.Err() == nil {
			out := c.compareAtLeader(ctx, p, request{Scheduled: true, AllVoters: allVoters, Age: ageOf(began)})
			c.mu.Lock()
			if c.state.Compared[id] == last[id] {
				out.Incomplete = cmp.Or(out.Incomplete, "this node's peer did not take part")
				c.noteAttemptLocked(id, &out)
			}
			c.mu.Unlock()
		}
		pass.Done += sizes[id]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pass = status.Check{}
}

func (c *Checker) noteAttemptLocked(id cluster.GroupID, out *outcome) {
	if out.Incomplete == "" {
		delete(c.attempts, id)
		return
	}
	a := c.attempts[id]
	if a.at, a.why = time.Now(), out.Incomplete; out.Hashed {
		a.hashed = a.at
	}
	c.attempts[id] = a
}
