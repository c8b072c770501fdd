// Package clock gives a node the region time: the time on which the nodes of its region agree.
//
// Item versions, TTL and the checks on replicated writes depend on the timestamps that nodes assign. One reading of
// a wall clock that is a year ahead would be stored permanently. So a node never uses a fresh reading of its wall
// clock. It uses the time last confirmed by a majority of the nodes with which it shares partitions, plus the
// monotonic time since then:
//
//   - A node follows its wall clock while that is close to the region time, so NTP adjustments work as usual.
//     Otherwise it follows the region.
//   - If the wall clocks of a majority jump together, or that of a region's only node does, the new time is adopted
//     once it has persisted for Tuning.JumpDelay. Either the clocks were corrected, or a machine was suspended.
//   - Nodes that cannot report their time do not vote. An isolated node continues on monotonic time.
//   - Other regions can veto a time that is far ahead of theirs, after a jump and when the whole region restarts.
//
// The time is unknown until the first responses arrive. The package does not know what timestamps are used for, or
// how its requests are transported.
package clock

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
)

// Tuning holds the settings of a Clock. The zero value selects the defaults.
type Tuning struct {
	// Every is the interval at which the other nodes are polled. The default is 10 s.
	Every time.Duration
	// JumpDelay is how long a common jump of a majority's wall clocks must persist before it is adopted. The default
	// is 5 minutes.
	JumpDelay time.Duration
	// IgnoreRegions keeps the node from asking other regions for their time. It is
	// for simulations that move the clocks on purpose.
	IgnoreRegions bool
	// Virtual makes Options.Wall the monotonic clock too, so that a step forward counts as time
	// that has passed and takes effect at once. It is for tests that move all clocks together.
	Virtual bool
}

func (t *Tuning) ensureDefaults() {
	if t.Every == 0 {
		t.Every = 10 * time.Second
	}
	if t.JumpDelay == 0 {
		t.JumpDelay = 5 * time.Minute
	}
}

// Options configures a Clock.
type Options struct {
	// Wall reads this machine's wall clock. The default is time.Now.
	Wall func() time.Time
	// Others returns the other nodes whose clocks vote. It reports false while they are unknown, and the time
	// cannot be established until then.
	Others func() ([]cluster.NodeID, bool)
	// Vote, if set, names the vote that a node shares with others, such as that of its region. The first of them
	// to answer casts it. It returns "" for a node that shares this node's vote.
	Vote func(cluster.NodeID) string
	// Poll requests a node's PollResponse. It calls done once, on any goroutine. The response is empty if the node cannot
	// report its time.
	Poll func(to cluster.NodeID, timeout time.Duration, done func([]byte, error))
	// Linked returns the other regions whose Reading is worth a short wait before the first time.
	// It reports false while they are not known. The default is none.
	Linked func() ([]string, bool)
	// Stored returns the latest time in the node's data. The default is the Unix epoch.
	Stored func() time.Time
	Tuning Tuning
	// Logger receives warnings about clock skew. The default discards them.
	Logger *slog.Logger
}

const (
	// pollTimeout is how long a node may take to report its time.
	pollTimeout = time.Second
	// While the time is unknown, the other nodes are polled again after unknownPollDelay, or as soon as a caller needs the
	// time. minPollDelay is the minimum delay between rounds.
	minPollDelay, unknownPollDelay = 10 * time.Millisecond, 100 * time.Millisecond
)

// Clock is a node's clock. It is safe for concurrent use.
type Clock struct {
	options Options
	// begin is when the monotonic clock read 0.
	begin time.Time
	// wanted buffers one signal that a caller needs the time while it is unknown.
	wanted chan struct{}
	// known is closed once the time is known.
	known chan struct{}
	// estimate is replaced only by Run's goroutine.
	estimate atomic.Pointer[estimate]
	// remotes is replaced whenever another region reports its time.
	remotes atomic.Pointer[remotes]
	// compared is set by Retain.
	compared atomic.Bool
}

// New returns a clock. Its time is unknown until Run has polled the other nodes.
func New(o Options) *Clock {
	o.Tuning.ensureDefaults()
	if o.Wall == nil {
		o.Wall = time.Now
	}
	if o.Linked == nil || o.Tuning.IgnoreRegions {
		o.Linked = func() ([]string, bool) { return nil, true }
	}
	if o.Vote == nil {
		o.Vote = func(id cluster.NodeID) string { return string(id) }
	}
	if o.Stored == nil {
		o.Stored = func() time.Time { return time.Unix(0, 0) }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Clock{options: o, begin: time.Now(), wanted: make(chan struct{}, 1), known: make(chan struct{})}
	if o.Tuning.Virtual {
		c.begin = o.Wall()
	}
	c.estimate.Store(&estimate{})
	c.remotes.Store(&remotes{})
	return c
}

// Now returns the region time. It fails with an error of kind Unavailable while the time is unknown, which normally
// lasts only briefly after startup.
func (c *Clock) Now() (time.Time, error) {
	b := c.estimate.Load()
	if !b.known {
		c.want()
		return time.Time{}, errUnknown
	}
	return b.time.at(c.elapsed()), nil
}

// want starts the next round early if the time is still unknown.
func (c *Clock) want() { loop.Signal(c.wanted) }

// Await waits until the time is known.
func (c *Clock) Await(ctx context.Context) error {
	select {
	case <-c.known:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errUnknown, context.Cause(ctx))
	}
}

var errUnknown = storage.Errorf(storage.Unavailable, "clock: the time is not known yet")

// Tuning returns the clock's settings, with the defaults filled in.
func (c *Clock) Tuning() Tuning { return c.options.Tuning }

// elapsed reads the monotonic clock.
func (c *Clock) elapsed() time.Duration {
	if c.options.Tuning.Virtual {
		return c.options.Wall().Sub(c.begin)
	}
	return time.Since(c.begin)
}

// Status describes a node's clock.
type Status struct {
	// Known is false before the region's time is known.
	Known bool `json:"known"`
	// Offset is how far this machine's wall clock is ahead of the region time. It is negative if the clock is behind.
	Offset time.Duration `json:"offNanos"`
	// Responded is the number of nodes that reported their time in the last round, including this one. Voters is the
	// number that were expected to.
	Responded int `json:"heard"`
	Voters    int `json:"voters"`
}

// Status returns the current state of the clock.
func (c *Clock) Status() Status {
	b := c.estimate.Load()
	s := Status{Known: b.known, Responded: b.responded, Voters: b.voters}
	if b.known {
		s.Offset = originOf(c.options.Wall(), c.elapsed()).sub(b.time)
	}
	return s
}

// PollResponse encodes this node's time for other nodes: the wall clock, followed by the region time if that is known.
// Each is in microseconds since the Unix epoch, as eight big-endian bytes. Decoders must allow trailing bytes.
func (c *Clock) PollResponse() []byte {
	own := c.sample(c.estimate.Load())
	at := c.elapsed()
	answer := binary.BigEndian.AppendUint64(nil, uint64(own.wall.at(at).UnixMicro()))
	if own.knows {
		answer = binary.BigEndian.AppendUint64(answer, uint64(own.agreed.at(at).UnixMicro()))
	}
	return answer
}

// decodePollResponse decodes a PollResponse that was produced when the local monotonic clock read at. It reports false if the
// node cannot report its time.
func decodePollResponse(b []byte, at time.Duration) (sample, bool) {
	if len(b) < 8 {
		return sample{}, false
	}
	read := func(b []byte) origin {
		return originOf(time.UnixMicro(int64(binary.BigEndian.Uint64(b))), at)
	}
	s := sample{wall: read(b)}
	if len(b) >= 16 {
		s.agreed, s.knows = read(b[8:]), true
	}
	return s, true
}

// sample samples this node's own clocks.
func (c *Clock) sample(b *estimate) sample {
	return sample{wall: originOf(c.options.Wall(), c.elapsed()), agreed: b.time, knows: b.known}
}

// Run keeps the clock synchronized until ctx ends.
func (c *Clock) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		wanted := c.wanted
		if c.estimate.Load().known {
			wanted = nil
		}
		select {
		case <-wanted:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		c.round(ctx)
		wait := c.options.Tuning.Every
		if !c.estimate.Load().known {
			if !loop.Sleep(ctx, minPollDelay) {
				return
			}
			wait = unknownPollDelay
		}
		timer.Reset(wait)
	}
}

// pollResult is the result of polling one node.
type pollResult struct {
	sample
	// hasTime is false if the node did not report a time. responded is false if it did not respond at all.
	hasTime, responded bool
	took               time.Duration
	vote               string
}

// round polls all other nodes and updates the region time from their answers.
func (c *Clock) round(ctx context.Context) {
	others, ok := c.options.Others()
	if !ok {
		return
	}
	others = slices.DeleteFunc(slices.Clone(others), func(id cluster.NodeID) bool { return c.options.Vote(id) == "" })
	answers, uncast := make(chan pollResult, len(others)), map[string]bool{}
	for _, id := range others {
		asked, vote := c.elapsed(), c.options.Vote(id)
		uncast[vote] = true
		c.options.Poll(id, pollTimeout, func(answer []byte, err error) {
			t := pollResult{took: c.elapsed() - asked, responded: err == nil, vote: vote}
			// The node read its clocks between the request and the response, so assume the midpoint.
			t.sample, t.hasTime = decodePollResponse(answer, asked+t.took/2)
			answers <- t
		})
	}
	v := view{voters: 1 + len(uncast), slack: near}
	v.samples = append(v.samples, c.sample(c.estimate.Load()))
	for range others {
		select {
		case t := <-answers:
			if t.responded && uncast[t.vote] {
				delete(uncast, t.vote)
				v.add(t)
			}
		case <-ctx.Done():
			return
		}
		// Set the initial time as soon as a majority agrees, without waiting for unreachable nodes.
		if !c.estimate.Load().known && v.agrees() {
			c.updateEstimate(&v)
		}
	}
	v.complete = true
	c.updateEstimate(&v)
}

// updateEstimate updates the estimate from the responses in v.
func (c *Clock) updateEstimate(v *view) {
	before := c.estimate.Load()
	v.samples[0], v.remotes = c.sample(before), *c.remotes.Load()
	if !before.known {
		v.awaited, v.stored = c.awaitsRemotes(v.remotes), originOf(c.options.Stored(), c.elapsed())
	}
	after := before.after(v, c.elapsed(), c.options.Tuning.JumpDelay)
	c.estimate.Store(&after)
	if after.known && !before.known {
		close(c.known)
	}
	c.report(before, &after, v.samples[0].wall)
}

// report logs the changes of state that concern an operator.
func (c *Clock) report(before, after *estimate, wall origin) {
	if !after.known {
		return
	}
	log := c.options.Logger.With("ahead", wall.sub(after.time))
	switch {
	case after.refused && !before.refused:
		log.Warn("the region's clocks are ahead of other regions; keeping the previous time, check NTP in this region")
	case after.jumping && !before.jumping:
		log.Warn("the region's clocks jumped; the new time will be adopted if it persists and no other region contradicts it", "for", c.options.Tuning.JumpDelay)
	case after.wrong && !before.wrong:
		log.Warn("local clock is skewed; using the region's time instead, check NTP on this machine")
	case !after.wrong && before.wrong:
		log.Info("local clock is back in sync with the region")
	}
	if step := after.time.sub(before.time); before.known && step.Abs() > near {
		log.Warn("the region's time was corrected", "by", step)
	}
}
