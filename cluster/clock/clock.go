// Package clock tells a node what time it is in its region.
//
// Versions, expiry and what regions accept of each other rest on times that
// nodes stamp, and one reading of a wall clock that is a year ahead would be
// stamped for good. So a node never goes by a fresh reading of its wall clock.
// It goes by what a majority of the nodes that it shares partitions with has
// confirmed last, and by monotonic time since:
//
//   - A node whose wall clock is near the region's time follows it, so that NTP
//     steers as usual. Any other follows the region.
//   - Where the wall clocks of a majority leave the region's time together, or
//     that of a node alone, they are followed once that has lasted for
//     Tuning.Settle: somebody has corrected them, or a machine has slept.
//   - Nodes that cannot tell their time do not count. A node that hears nobody
//     goes on by monotonic time.
//   - Other regions can veto a time that is far ahead of theirs, after a jump and
//     when the whole region restarts.
//
// There is no time before the first answers. It does not know what times are
// used for, nor how questions travel.
package clock

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/storage"
)

// Tuning holds the times of a Clock. The zero value means the defaults.
type Tuning struct {
	// Every is how often the other nodes are asked. The default is 10 s.
	Every time.Duration
	// Settle is how long a jump that a majority's wall clocks have made together
	// must last before it is followed. The default is 5 minutes.
	Settle time.Duration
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
	if t.Settle == 0 {
		t.Settle = 5 * time.Minute
	}
}

// Options says what a Clock is made of.
type Options struct {
	// Wall reads this machine's wall clock. The default is time.Now.
	Wall func() time.Time
	// Others is the other nodes whose clocks count. It says false while that is
	// not known; then there is no time either.
	Others func() ([]cluster.NodeID, bool)
	// Ask asks a node for its Answer. done is called once, on any goroutine, with
	// no bytes where the node cannot tell.
	Ask func(to cluster.NodeID, timeout time.Duration, done func([]byte, error))
	// Linked returns the other regions whose Reading is worth a short wait before the first time.
	// It reports false while they are not known. The default is none.
	Linked func() ([]string, bool)
	// Stored returns the latest time in the node's data. The default is the Unix epoch.
	Stored func() time.Time
	Tuning Tuning
	// Logger hears of clocks that are wrong. The default is silent.
	Logger *slog.Logger
}

const (
	// askTimeout is how long a node may take to tell its time.
	askTimeout = time.Second
	// The others are asked again while there is no time: after lookAgain, or at
	// once if somebody wants to know it, but not before askAgain.
	askAgain, lookAgain = 10 * time.Millisecond, 100 * time.Millisecond
)

// Clock is a node's clock. It is safe for concurrent use.
type Clock struct {
	options Options
	// begin is when the monotonic clock read 0.
	begin time.Time
	// wanted has room for one signal that somebody needs a time and there is none.
	wanted chan struct{}
	// known is closed as soon as there is a time.
	known chan struct{}
	// belief is replaced by the one goroutine of Run.
	belief atomic.Pointer[belief]
	// remotes is replaced whenever another region is heard.
	remotes atomic.Pointer[remotes]
	// compared is set by Retain.
	compared atomic.Bool
}

// New makes a clock. It knows no time before Run has asked for it.
func New(o Options) *Clock {
	o.Tuning.ensureDefaults()
	if o.Wall == nil {
		o.Wall = time.Now
	}
	if o.Linked == nil || o.Tuning.IgnoreRegions {
		o.Linked = func() ([]string, bool) { return nil, true }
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
	c.belief.Store(&belief{})
	c.remotes.Store(&remotes{})
	return c
}

// Now is the region's time, or an error of kind Unavailable while that is not
// known: soon after the start it is.
func (c *Clock) Now() (time.Time, error) {
	b := c.belief.Load()
	if !b.known {
		c.want()
		return time.Time{}, errUnknown
	}
	return b.time.at(c.elapsed()), nil
}

// want starts the next round early if there is no time yet.
func (c *Clock) want() { duty.Signal(c.wanted) }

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

// elapsed is what the monotonic clock reads.
func (c *Clock) elapsed() time.Duration {
	if c.options.Tuning.Virtual {
		return c.options.Wall().Sub(c.begin)
	}
	return time.Since(c.begin)
}

// Status is how a node's clock is.
type Status struct {
	// Known is false before the region's time is known.
	Known bool `json:"known"`
	// Off is by how much this machine's wall clock is ahead of the region's time,
	// negative where it is behind.
	Off time.Duration `json:"offNanos"`
	// Heard is how many nodes told their time when they were asked last, this one
	// included, and Voters how many were to.
	Heard  int `json:"heard"`
	Voters int `json:"voters"`
}

// Status describes the clock as it is now.
func (c *Clock) Status() Status {
	b := c.belief.Load()
	s := Status{Known: b.known, Heard: b.heard, Voters: b.voters}
	if b.known {
		s.Off = originOf(c.options.Wall(), c.elapsed()).sub(b.time)
	}
	return s
}

// Answer is what other nodes are told: microseconds since 1970 by this machine's
// wall clock, then the same by the region's time where that is known, each as
// eight bytes, big-endian. Whoever reads it must let more follow.
func (c *Clock) Answer() []byte {
	own := c.sight(c.belief.Load())
	at := c.elapsed()
	answer := binary.BigEndian.AppendUint64(nil, uint64(own.wall.at(at).UnixMicro()))
	if own.knows {
		answer = binary.BigEndian.AppendUint64(answer, uint64(own.agreed.at(at).UnixMicro()))
	}
	return answer
}

// readAnswer is the Answer of a node at the moment when the monotonic clock read
// at. It says false where the node cannot tell.
func readAnswer(b []byte, at time.Duration) (sight, bool) {
	if len(b) < 8 {
		return sight{}, false
	}
	read := func(b []byte) origin {
		return originOf(time.UnixMicro(int64(binary.BigEndian.Uint64(b))), at)
	}
	s := sight{wall: read(b)}
	if len(b) >= 16 {
		s.agreed, s.knows = read(b[8:]), true
	}
	return s, true
}

// sight is what this node's own clocks show.
func (c *Clock) sight(b *belief) sight {
	return sight{wall: originOf(c.options.Wall(), c.elapsed()), agreed: b.time, knows: b.known}
}

// Run keeps the clock right until ctx ends.
func (c *Clock) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		wanted := c.wanted
		if c.belief.Load().known {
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
		if !c.belief.Load().known {
			if !duty.Sleep(ctx, askAgain) {
				return
			}
			wait = lookAgain
		}
		timer.Reset(wait)
	}
}

// told is what came of the question to one node.
type told struct {
	sight
	// tells is false where the node cannot tell its time, and heard where it has
	// not answered.
	tells, heard bool
	took         time.Duration
}

// round asks all other nodes for their time and believes what they say.
func (c *Clock) round(ctx context.Context) {
	others, ok := c.options.Others()
	if !ok {
		return
	}
	answers := make(chan told, len(others))
	for _, id := range others {
		asked := c.elapsed()
		c.options.Ask(id, askTimeout, func(answer []byte, err error) {
			t := told{took: c.elapsed() - asked, heard: err == nil}
			// The node has read its clocks somewhere between the two moments.
			t.sight, t.tells = readAnswer(answer, asked+t.took/2)
			answers <- t
		})
	}
	v := view{voters: 1 + len(others), slack: near}
	v.sights = append(v.sights, c.sight(c.belief.Load()))
	for range others {
		select {
		case t := <-answers:
			v.add(t)
		case <-ctx.Done():
			return
		}
		// Whoever waits for a first time need not wait for nodes that are away.
		if !c.belief.Load().known && v.agrees() {
			c.believe(&v)
		}
	}
	v.complete = true
	c.believe(&v)
}

// believe draws the conclusion from what was heard.
func (c *Clock) believe(v *view) {
	before := c.belief.Load()
	v.sights[0], v.remotes = c.sight(before), *c.remotes.Load()
	if !before.known {
		v.awaited, v.stored = c.awaitsRemotes(v.remotes), originOf(c.options.Stored(), c.elapsed())
	}
	after := before.after(v, c.elapsed(), c.options.Tuning.Settle)
	c.belief.Store(&after)
	if after.known && !before.known {
		close(c.known)
	}
	c.report(before, &after, v.sights[0].wall)
}

// report logs what an operator should know.
func (c *Clock) report(before, after *belief, wall origin) {
	if !after.known {
		return
	}
	log := c.options.Logger.With("ahead", wall.sub(after.time))
	switch {
	case after.refused && !before.refused:
		log.Warn("the region's clocks are ahead of other regions; keeping the previous time, check NTP in this region")
	case after.leaving && !before.leaving:
		log.Warn("the region's clocks jumped; the new time will be adopted if it persists and no other region contradicts it", "for", c.options.Tuning.Settle)
	case after.wrong && !before.wrong:
		log.Warn("local clock is skewed; using the region's time instead, check NTP on this machine")
	case !after.wrong && before.wrong:
		log.Info("local clock is back in sync with the region")
	}
	if step := after.time.sub(before.time); before.known && step.Abs() > near {
		log.Warn("the region's time was corrected", "by", step)
	}
}
