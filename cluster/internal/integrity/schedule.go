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
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/internal/background"
	"github.com/roundtabledb/roundtable/cluster/internal/checkresult"
	"github.com/roundtabledb/roundtable/cluster/internal/status"
	"github.com/roundtabledb/roundtable/storage"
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
		scrub.IntervalSeconds, scrub.Due = max(1, int64(every/time.Second)), c.scheduleLocked(every, now).due(c.state.Scrubbed)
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
	for every := c.opts.ScrubEvery; every > 0 && ctx.Err() == nil; duty.Sleep(ctx, tickOf(every)) {
		now := c.opts.Now()
		c.mu.Lock()
		c.state.Scrubbed = discardFuture(c.state.Scrubbed, now)
		due := !c.scrub.Running && !now.Before(c.scheduleLocked(every, now).due(c.state.Scrubbed)) && !time.Now().Before(c.scrubRetry)
		c.mu.Unlock()
		if due {
			c.scrubs.find(0, request{Scheduled: true})
		}
	}
}

func (c *Checker) runScrub(ctx context.Context, _ *run) (out outcome) {
	began, total := c.opts.Now(), c.opts.ScrubBytes()
	c.mu.Lock()
	c.scrub.Running, c.scrub.Done, c.scrub.Total = true, 0, total
	c.mu.Unlock()
	pause := c.opts.Budget.Start(ctx, background.Integrity, background.LocalSlice)
	err := c.opts.Scrub(ctx, func(bytes int64) {
		c.mu.Lock()
		c.scrub.Done += bytes
		c.scrub.Total = max(c.scrub.Total, c.scrub.Done)
		c.mu.Unlock()
		_ = pause() // Scrub watches ctx itself
	})
	if damage := storage.AsDamage(err); damage != nil {
		out.Findings = []checkresult.Finding{{
			Time: c.opts.Now(), Kind: checkresult.DamagedFile, State: checkresult.Repairing, Node: c.opts.ID, File: damage.File, Detail: damage.Err.Error(),
		}}
	}
	retry := retryAfter
	if err == nil {
		// A disk may stay nearly full for long, and each retry reads all files again.
		err, retry = c.countAll(ctx), max(retryAfter, c.opts.ScrubEvery/10)
	}
	c.mu.Lock()
	if out.Counted = err == nil; out.Counted {
		c.state.Scrubbed, c.scrub.Total = began.UnixMilli(), c.scrub.Done
	} else {
		out.Incomplete, c.scrubRetry = "the scrub stopped: "+err.Error(), time.Now().Add(retry)
	}
	c.scrub.Running, c.scrub.Incomplete = false, out.Incomplete
	read := c.scrub.Done
	c.mu.Unlock()
	if err == nil {
		c.opts.Logger.Info("scrub complete", "bytes", read)
		c.save()
	} else if ctx.Err() == nil {
		c.opts.Logger.Warn("the scrub stopped", "error", err)
	}
	return out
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
		if !duty.Sleep(ctx, tickOf(every)) {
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

// comparePass asks for the comparisons that are due, one at a time and the oldest first.
func (c *Checker) comparePass(ctx context.Context) {
	now := c.opts.Now()
	c.mu.Lock()
	s, last := c.scheduleLocked(c.opts.CompareEvery, now), maps.Clone(c.state.Compared)
	maps.DeleteFunc(last, func(id cluster.GroupID, at int64) bool {
		if a, ok := c.attempts[id]; ok {
			return time.Since(a.at) < min(retryAfter, c.opts.CompareEvery)
		}
		return now.Before(s.due(at))
	})
	c.mu.Unlock()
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
			out := c.compareAtLeader(ctx, p, request{Scheduled: true, AllVoters: allVoters})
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
