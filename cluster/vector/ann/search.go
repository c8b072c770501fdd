package ann

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"sync"
	"unsafe"

	"github.com/roundtabledb/roundtable/cluster/vector/ann/distance"
)

const (
	// exactEntries is the size up to which a group is searched exactly.
	exactEntries = 4096

	// In larger groups, a code's error is taken to point towards the query by at most errorSigmas
	// standard deviations of a random direction.
	errorSigmas = 3

	// A search watches its best K+extraWatched vectors. It ends when the later half of its probes has
	// contributed at most lateShare of them. Neighbors come in clumps, so a short run of empty probes
	// says little: the first check comes after minProbesFactor times the root of the group's size.
	extraWatched    = 22
	lateShare       = 0.035
	minProbesFactor = 0.5

	// maxPendingBytes bounds the memory that unverified candidates keep alive.
	maxPendingBytes = 2 << 20

	maxPrefetchedLabels = 256
)

// Query asks for the K nearest entries of a group.
type Query struct {
	Vector []float32
	K      int
	Group  uint64
	// Match restricts the search to entries with some labels, unless it is nil. It gets the labels of up to 64
	// entries in a row, and sets bit i if entry i matches. It must not keep or change the labels.
	Match func(labels []uint64) uint64
	// Covers speed up a Match that few entries pass. A candidate may then be in a cover without matching.
	Covers []Cover
	// Accept restricts the search to some keys, unless it is nil. It must not keep or change the key.
	Accept func(key []byte) bool
}

// Candidate is an entry that may be among the nearest.
type Candidate struct {
	// Key is the receiver's own copy.
	Key []byte
	// Bound is a lower bound of the entry's Distance. It is certain in groups that are small enough
	// to be searched exactly, and very likely in others.
	Bound float64
}

// Examined describes the work of a search.
type Examined struct {
	Vectors int   // that were compared with the query
	Bytes   int64 // of their 8-bit codes, even if a sketch sufficed
	Exact   bool  // no entry that was left out is as near as the K-th
	// Lists counts the lists that were read, and Uncached those of them that came from the engine.
	Lists, Uncached int
}

// Search proposes candidates from one version of the index, each at most once.
//
// visit verifies a candidate, and may reject it. It returns the Distance of its K-th best result so
// far, which is +Inf until it has K, and whether to go on. The search ends when no other entry is
// likely to be nearer than that. Candidates come in the order of their bounds, which starts anew
// if the search probes further lists.
func (x *Index) Search(ctx context.Context, q Query, visit func(Candidate) (limit float64, more bool)) (Examined, error) {
	if err := x.config.check(q.Vector, nil); err != nil {
		return Examined{}, err
	}
	if q.K < 1 {
		return Examined{}, fmt.Errorf("vector index: K is %d, and must be positive", q.K)
	}
	from := &snapshot{index: x, view: x.engine.View()}
	defer from.close()
	// An index is closed before it is destroyed, so an open one is complete in the view.
	if x.closed.Load() {
		return Examined{}, ErrClosed
	}
	m, found, err := x.getMeta(from.view)
	if err == nil && !found {
		err = corrupt("its meta record is missing")
	}
	if err != nil {
		return Examined{}, err
	}
	from.version = m.version
	g, err := x.getGroup(from.view, q.Group)
	if err != nil || g.root == 0 {
		return Examined{Exact: err == nil}, err
	}
	keys, rare, err := x.rareEntries(from.view, &q, &g)
	if err != nil {
		return Examined{}, err
	}

	s := &search{
		ctx: ctx, query: q, visit: visit, metric: x.config.Metric, exact: rare || g.entries <= exactEntries, share: 1,
		watched: int(min(uint64(q.K), g.entries)) + extraWatched, horizon: math.Inf(1), limit: math.Inf(1),
		searchMemory: searchMemories.Get().(*searchMemory),
	}
	defer s.release()
	if !s.exact {
		s.share = min(1, errorSigmas/math.Sqrt(float64(len(q.Vector))))
	}
	s.sifting = !s.exact
	s.filtered = q.Match != nil
	s.wide = s.metric.widen(s.wide, q.Vector)
	s.probe.setVector(s.wide)
	if rare {
		err = s.runAmong(from, keys)
	} else {
		err = s.run(from, &g)
	}
	if err == nil && s.sifted && !s.stopped && s.limit > s.horizon {
		// visit has rejected so many that it may need vectors which the sketches ruled out.
		s.restartWithoutSketches()
		err = s.run(from, &g)
	}
	return Examined{
		Vectors: s.vectors, Bytes: int64(s.vectors) * int64(len(q.Vector)), Exact: s.exact && !s.stopped && err == nil,
		Lists: from.reads, Uncached: from.misses,
	}, err
}

// search is the state of one call of Search.
type search struct {
	ctx      context.Context
	query    Query
	visit    func(Candidate) (float64, bool)
	metric   Metric
	exact    bool
	filtered bool
	share    float64 // see Metric.estimate
	watched  int
	*searchMemory

	horizon      float64 // the estimate of the worst watched vector, +Inf while there are too few
	limit        float64 // what visit last returned
	stopped      bool    // by visit
	vectors      int
	pendingBytes int
	// ties counts the consecutive visits to copies of the vector tied that did not lower the limit.
	ties int
	tied pending
	// ahead is the list that the walker returned last, if it has yet to be scanned.
	ahead *list

	sifting bool            // sketches may be used
	sifted  bool            // and have been
	visited []string        // while sifting
	skip    map[string]bool // the same, after a restart
}

// searchMemory is reused by later searches.
type searchMemory struct {
	walker  walker
	probe   probe
	sieve   sieve
	rows    []int
	matches []uint64 // a bit for each row of a list
	wide    []float64
	best    minHeap   // the watched vectors: their negated estimates, and the numbers of their probes
	closest []float64 // for each probe, the lowest bound that was within the horizon
	pending []pending
	due     []pending
	key     []byte
}

var searchMemories = sync.Pool{New: func() any { return new(searchMemory) }}

// pending is a vector that was compared with the query, but not visited.
type pending struct {
	bound float64
	ref   *ref
	err   float32 // of its code, which tells different vectors with one bound apart
}

func comparePending(a, b pending) int {
	if a.bound != b.bound {
		return cmp.Compare(a.bound, b.bound)
	}
	return cmp.Compare(a.err, b.err)
}

func (s *search) release() {
	m := s.searchMemory
	clear(m.pending)
	m.best, m.closest, m.pending = m.best[:0], m.closest[:0], m.pending[:0]
	m.sieve.reset()
	m.walker.from, m.walker.rank = nil, nil
	searchMemories.Put(m)
}

func (s *search) restartWithoutSketches() {
	s.sifting, s.horizon, s.best, s.closest = false, math.Inf(1), s.best[:0], s.closest[:0]
	s.skip = make(map[string]bool, len(s.visited))
	for _, key := range s.visited {
		s.skip[key] = true
	}
}

func (s *search) run(from *snapshot, g *group) error {
	s.walker.start(from, g, searchBreadth, func(l *list) []float64 { return s.metric.ranks(&s.probe, l) })
	s.ahead = nil
	var lastRank float64
	rejecting := false // visit has rejected so many that its limit is beyond the horizon
	for check := int(minProbesFactor * math.Sqrt(float64(g.entries))); !s.stopped; {
		if err := s.ctx.Err(); err != nil {
			return err
		}
		l, rank, err := s.nextList()
		if err != nil {
			return err
		}
		if l == nil {
			return s.verify()
		}
		// Lists with the same centroid hold copies of a vector, and together count as one probe.
		if len(s.closest) == 0 || math.Abs(rank-lastRank) > 1e-6*math.Abs(rank) {
			s.closest, lastRank = append(s.closest, math.Inf(1)), rank
		}
		s.scan(l)
		if s.pendingBytes > maxPendingBytes {
			if err := s.verify(); err != nil {
				return err
			}
		}
		if s.exact || len(s.closest) < check {
			continue
		}
		check += check / 16
		if !rejecting && !s.converged(s.horizon) {
			continue
		}
		if err := s.verify(); err != nil {
			return err
		}
		if rejecting = true; s.converged(max(s.horizon, s.limit)) {
			return nil
		}
	}
	return nil
}

// nextList returns the next list and its rank, or nil. A filtered search spends little time on
// each list, so it stays one ahead, and that list's labels reach the CPU's cache meanwhile.
func (s *search) nextList() (l *list, rank float64, err error) {
	if l = s.ahead; l == nil {
		l, err = s.walker.nextList(0)
	}
	rank = s.walker.last
	if l == nil || err != nil || !s.filtered {
		return l, rank, err
	}
	if s.ahead, err = s.walker.nextList(0); s.ahead != nil {
		distance.Prefetch(s.ahead.labels[:min(len(s.ahead.labels), maxPrefetchedLabels)])
	}
	return l, rank, err
}

// converged reports whether the later half of the probes has found few vectors within a distance.
// Lists come in the order of their promise, so the rest is expected to have about as few. If the data
// has no structure, all lists contribute alike, and the search goes on to the last.
func (s *search) converged(within float64) bool {
	if math.IsInf(within, 1) {
		return false
	}
	half := len(s.closest) / 2
	vectors, lists := 0, 0
	for _, b := range s.best {
		if b.id >= uint64(half) {
			vectors++
		}
	}
	// This also counts vectors whose codes are too coarse to rank them.
	for _, bound := range s.closest[half:] {
		if bound <= within {
			lists++
		}
	}
	return float64(max(vectors, lists)) <= lateShare*float64(s.watched)
}

// scan compares the query with those rows of a list that match its labels and pass the sketch.
func (s *search) scan(l *list) {
	matching := s.match(l)
	if matching == 0 {
		return
	}
	s.vectors += matching
	var rows []int
	sifted := false
	if s.sifting && matching > l.len()/8 && !math.IsInf(s.horizon, 1) {
		rows, sifted = s.sift(l)
		s.sifted = s.sifted || sifted
	}
	before := len(s.pending)
	switch {
	case sifted:
	case matching == l.len():
		s.compare(l, 0, l.len())
	default:
		rows = s.matchingRows(l)
	}
	for _, i := range rows {
		s.compare(l, i, i+1)
	}
	if added := len(s.pending) - before; added > 0 {
		s.pendingBytes += l.refBytes() + added*int(unsafe.Sizeof(pending{}))
	}
}

// match tests the labels of a list, and returns how many rows pass.
func (s *search) match(l *list) (matching int) {
	if !s.filtered {
		return l.len()
	}
	s.matches = s.matches[:0]
	for from := 0; from < l.len(); from += 64 {
		n := min(l.len()-from, 64)
		word := s.query.Match(l.labels[from*l.filters:][:n*l.filters]) & (math.MaxUint64 >> (64 - n))
		s.matches, matching = append(s.matches, word), matching+bits.OnesCount64(word)
	}
	return matching
}

// passes reports whether a row has passed the last call of match.
func (s *search) passes(row int) bool { return !s.filtered || s.matches[row/64]>>(row%64)&1 != 0 }

// matchingRows returns the rows that have passed the last call of match, and prefetches them.
func (s *search) matchingRows(l *list) []int {
	s.rows = s.rows[:0]
	for at, word := range s.matches {
		for ; word != 0; word &= word - 1 {
			i := 64*at + bits.TrailingZeros64(word)
			s.rows = append(s.rows, i)
			distance.Prefetch(l.code(i))
			distance.Prefetch(l.scalars[i : i+1])
		}
	}
	return s.rows
}

func (s *search) accepts(r *ref) bool {
	if s.query.Accept == nil {
		return true
	}
	s.key = append(s.key[:0], r.key...)
	return s.query.Accept(s.key)
}

func (s *search) compare(l *list, from, to int) {
	probeNumber := len(s.closest) - 1
	closest := s.closest[probeNumber]
	for i, dot := range s.probe.dots(l, from, to) {
		r := &l.refs[from+i]
		likely, bound := s.metric.estimate(&s.probe, dot, &l.scalars[from+i], s.share)
		// Accept is asked late, because few vectors come this near.
		if bound <= s.horizon && !s.accepts(r) {
			continue
		}
		if bound < closest {
			closest = bound
		}
		if bound <= s.limit {
			s.pending = append(s.pending, pending{bound, r, l.scalars[from+i].err})
		}
		if likely < s.horizon {
			if s.best.push(ranked{-likely, uint64(probeNumber)}); len(s.best) > s.watched {
				s.best.pop()
			}
			if len(s.best) == s.watched {
				s.horizon = -s.best[0].rank
			}
		}
	}
	s.closest[probeNumber] = closest
}

// verify visits the pending vectors that may be within the limit, and forgets the others.
func (s *search) verify() error {
	// Those within the horizon nearly always suffice, which saves sorting the rest.
	err := s.visitBetween(math.Inf(-1), s.horizon)
	if err == nil && s.limit > s.horizon {
		err = s.visitBetween(s.horizon, s.limit)
	}
	clear(s.pending)
	s.pending, s.pendingBytes = s.pending[:0], 0
	return err
}

// visitBetween visits the pending vectors with bounds in (lo, hi] in order, up to the limit.
func (s *search) visitBetween(lo, hi float64) error {
	s.due = s.due[:0]
	for _, p := range s.pending {
		if p.bound <= hi && p.bound > lo {
			s.due = append(s.due, p)
		}
	}
	defer clear(s.due)
	slices.SortFunc(s.due, comparePending)
	for _, p := range s.due {
		if s.stopped || p.bound > s.limit || p.bound == s.limit && !s.exact {
			break
		}
		if comparePending(p, s.tied) != 0 {
			s.ties, s.tied = 0, p
		}
		// There may be millions of copies of one vector.
		if !s.exact && s.ties >= s.watched || s.skip[p.ref.key] || !s.accepts(p.ref) {
			continue
		}
		if err := s.ctx.Err(); err != nil {
			return err
		}
		if s.sifting {
			s.visited = append(s.visited, p.ref.key)
		}
		limit, more := s.visit(Candidate{[]byte(p.ref.key), p.bound})
		if s.ties++; limit < s.limit || math.IsInf(limit, 1) {
			s.ties = 0
		}
		s.limit, s.stopped = limit, !more
	}
	return nil
}
