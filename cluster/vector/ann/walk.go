package ann

import "math"

// ranked is an element of a minHeap.
type ranked struct {
	rank float64
	id   uint64
}

// minHeap is a binary heap. container/heap would allocate and call through an interface per element.
type minHeap []ranked

func (h *minHeap) push(r ranked) {
	s := append(*h, r)
	i := len(s) - 1
	for ; i > 0 && s[(i-1)/2].rank > r.rank; i = (i - 1) / 2 {
		s[i] = s[(i-1)/2]
	}
	s[i], *h = r, s
}

func (h *minHeap) pop() ranked {
	s := *h
	top, last := s[0], s[len(s)-1]
	s = s[:len(s)-1]
	*h = s
	if len(s) == 0 {
		return top
	}
	i := 0
	for child := 1; child < len(s); child = 2*i + 1 {
		if child+1 < len(s) && s[child+1].rank < s[child].rank {
			child++
		}
		if s[child].rank >= last.rank {
			break
		}
		s[i], i = s[child], child
	}
	s[i] = last
	return top
}

// lister is a snapshot or a transaction.
type lister interface {
	read(id uint64) (*list, error)
}

// breadth says how many centroids of a level a walker compares before it returns the best: first,
// and perList more for each list that it has returned.
type breadth struct{ first, perList int }

var (
	searchBreadth = breadth{first: 1536, perList: 24}
	writeBreadth  = breadth{first: 640, perList: 8}
)

// walker returns the lists of a tree in about the order of their rank. Given time, it returns all.
type walker struct {
	from    lister
	rank    func(centroids *list) []float64
	breadth breadth
	top     uint64
	last    float64 // the rank of the list that was returned last
	levels  [maxLevel + 1]struct {
		waiting            minHeap
		compared, returned int
	}
}

func (w *walker) start(from lister, g *group, b breadth, rank func(*list) []float64) {
	w.from, w.rank, w.breadth, w.top = from, rank, b, g.level
	for i := range g.level + 1 {
		at := &w.levels[i]
		at.waiting, at.compared, at.returned = at.waiting[:0], 0, 0
	}
	w.levels[g.level].waiting.push(ranked{math.Inf(-1), g.root})
}

// next returns the next list of a level, or 0 after the last.
func (w *walker) next(level uint64) (uint64, error) { return w.advance(level, false) }

// first is a faster next for a walk that ends with the call.
func (w *walker) first(level uint64) (uint64, error) { return w.advance(level, true) }

func (w *walker) advance(level uint64, onlyBest bool) (uint64, error) {
	at := &w.levels[level]
	for level < w.top && at.compared < w.breadth.first+w.breadth.perList*at.returned {
		parent, err := w.nextList(level + 1)
		if err != nil {
			return 0, err
		}
		if parent == nil {
			break
		}
		for i, rank := range w.rank(parent) {
			if !onlyBest || len(at.waiting) == 0 || rank < at.waiting[0].rank {
				at.waiting.push(ranked{rank, parent.refs[i].child})
			}
		}
		at.compared += parent.len()
	}
	if len(at.waiting) == 0 {
		return 0, nil
	}
	at.returned++
	best := at.waiting.pop()
	w.last = best.rank
	return best.id, nil
}

// nextList reads the next list of a level. It returns nil after the last.
func (w *walker) nextList(level uint64) (*list, error) {
	id, err := w.next(level)
	if id == 0 {
		return nil, err
	}
	l, err := w.from.read(id)
	if err == nil && uint64(l.level) != level {
		return nil, corrupt("list %d is not at level %d", id, level)
	}
	return l, err
}
