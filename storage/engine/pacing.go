package engine

import (
	"sync/atomic"
	"time"
)

const (
	// idleAfter is how long a store must be unused before compactions run at full speed.
	idleAfter = 500 * time.Millisecond
	// measureEvery is how often a compaction checks the free space.
	measureEvery = 500 * time.Millisecond
)

// pacing decides how far Options.Throttle may slow compactions down.
type pacing struct {
	// urgency follows level 0. That also grows when deeper levels are behind, because they then go first.
	urgency fraction
	// used is set by commits and reads. A compaction moves it to lastUse, in Unix nanoseconds.
	used    atomic.Bool
	lastUse atomic.Int64
}

func (p *pacing) noteUse() {
	if !p.used.Load() { // a load keeps the cache line shared
		p.used.Store(true)
	}
}

func (p *pacing) idle() bool {
	now := time.Now()
	if p.used.Swap(false) {
		p.lastUse.Store(now.UnixNano())
	}
	return now.Sub(time.Unix(0, p.lastUse.Load())).Abs() > idleAfter
}

// throttle applies Options.Throttle to one compaction.
type throttle struct {
	engine *Engine
	// slice is set by the first pause.
	slice    func(urgency float64)
	ample    bool
	measured time.Time
	// unthrottled has begun while the compaction runs at full speed.
	unthrottled backgroundWork
}

// pause is called between slices. A compaction frees its input only at its end, so it is not slowed
// down on a disk that is low on space.
func (t *throttle) pause(awaited bool) {
	e := t.engine
	e.stall.compacted.Store(true)
	if t.slice == nil {
		t.slice = e.opts.Throttle()
	}
	if time.Since(t.measured) >= measureEvery {
		_, spaceState, err := e.Space()
		t.ample, t.measured = err == nil && spaceState == Ample, time.Now()
	}
	urgency := e.pacing.urgency.load()
	if awaited || !t.ample || e.pacing.idle() || e.compactors.ctx.Err() != nil || e.skips.payForSlice() {
		urgency = 1
	}
	if urgency < 1 {
		t.unthrottled.finish()
	} else {
		t.unthrottled.begin(e)
	}
	t.slice(urgency)
}

// backgroundWork reports one piece of work to Options.Background. Its methods may be repeated.
type backgroundWork struct{ end func() }

func (w *backgroundWork) begin(e *Engine) {
	if w.end == nil {
		w.end = e.opts.Background()
	}
}

func (w *backgroundWork) finish() {
	if w.end != nil {
		w.end()
		w.end = nil
	}
}
