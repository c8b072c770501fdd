package admission

import "time"

// lease is the generation in which a slot was acquired.
type lease uint32

// slots counts work in progress. Work stops counting after two calls of age, because it is then
// waiting for something else than a CPU, such as an election.
type slots struct {
	generation        lease
	current, previous int
}

func (s *slots) held() int { return s.current + s.previous }

func (s *slots) acquire() lease {
	s.current++
	return s.generation
}

func (s *slots) release(l lease) {
	switch l {
	case s.generation:
		s.current--
	case s.generation - 1:
		s.previous--
	}
}

func (s *slots) age() { *s = slots{generation: s.generation + 1, previous: s.current} }

// bucket is a token bucket on the controller's clock. It holds one interval's tokens and may be
// overdrawn, so any cost can pass. The zero value is unlimited.
type bucket struct {
	perSecond, tokens float64
	filled            time.Duration
}

func (b *bucket) available(now time.Duration) bool {
	if b.perSecond == 0 {
		return true
	}
	b.tokens = min(b.tokens+b.perSecond*(now-b.filled).Seconds(), b.perSecond*interval.Seconds())
	b.filled = now
	return b.tokens > 0
}

func (b *bucket) spend(n float64) {
	if b.perSecond > 0 {
		b.tokens -= n
	}
}

// rate is an exponentially weighted moving average.
type rate struct{ pending, perSecond float64 }

func (r *rate) add(n float64) { r.pending += n }

func (r *rate) update(elapsed time.Duration) {
	r.perSecond += 0.3 * (r.pending/elapsed.Seconds() - r.perSecond)
	r.pending = 0
}
