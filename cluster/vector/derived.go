package vector

import (
	"bytes"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/vector/ann"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// keyOverhead is the memory that a queued key takes beyond its bytes.
	keyOverhead = 64
	// maxQueuedNumbers bounds a queue to a few seconds of work, in keys times dimensions.
	maxQueuedNumbers = 16 << 20
)

// keyRange is the item keys from lo until hi. An empty hi is no bound.
type keyRange struct{ lo, hi []byte }

func (r keyRange) endsAfter(key []byte) bool { return len(r.hi) == 0 || bytes.Compare(key, r.hi) < 0 }

func (r keyRange) overlaps(other keyRange) bool {
	return r.endsAfter(other.lo) && other.endsAfter(r.lo)
}

// derived is the node's index for one definition. One goroutine maintains it; see worker.go.
type derived struct {
	service *Service
	id      indexID
	wake    chan struct{}

	// open is held for reading during a search. index is nil while it is closed.
	open struct {
		sync.RWMutex
		index *ann.Index
	}
	// invalid is set while the stored index must be neither searched nor saved. It changes under open's lock.
	invalid atomic.Bool

	// The service's lock guards the rest. table and def are set once, with the first part.
	table string
	def   *index.Vector
	parts map[uint64]*part
	// saved is the progress that the node had stored, until the service starts.
	saved map[uint64]savedPart
	// queue collects changes, and working is being indexed. Each may be nil.
	queue, working *batch
	// reshaped says that a part was added or removed since the worker last looked.
	reshaped bool
	// damage is an error that a search has found in the index.
	damage error
	stats  ann.Stats
	// upgraded says that the index has no short labels. Only the worker changes it.
	upgraded bool
	cacheUse cacheUse
}

// part is the key range of one peer in one index.
type part struct {
	index *derived
	peer  *peer
	progress
	// overlaps counts the other parts that claim some of its keys, as when a node has a child of a
	// split before the parent has split there. Such parts are neither maintained nor searched.
	overlaps int
}

func (p *part) is(other *part) bool { return p == other }

// progress is how far a part matches its items.
type progress struct {
	// built says that a pass has completed, so that the part lacks only recent changes.
	built bool
	// followed is the applied index up to which all queued keys are indexed.
	followed uint64
	// pass is set while the part has missed changes. passed is the applied index up to which it has not.
	pass   *pass
	passed uint64
}

// pass is a comparison of a part with its items, in key order.
type pass struct {
	// since is the time of the oldest change that may be missing.
	since time.Time
	// cursor is the next key, or nil at the start.
	cursor []byte
	// began and from are the time and the applied index of the first step. began is zero before it.
	began time.Time
	from  uint64
	// repeat says that changes were missed after the first step.
	repeat bool
}

func newPass() *pass { return &pass{since: time.Now()} }

// indexed returns the applied index up to which all changes can be searched, or 0.
func (p *progress) indexed() uint64 {
	if p.pass != nil {
		return p.passed
	}
	return p.followed
}

// inherited returns the progress of a child. Its applied indexes have nothing to do with the parent's.
func (p *progress) inherited() progress {
	child := progress{built: p.built}
	if p.pass != nil {
		child.pass = new(*p.pass)
		child.pass.from = 0
	}
	return child
}

// miss notes that changes will not be queued.
func (p *progress) miss() {
	if p.pass == nil {
		p.pass, p.passed = newPass(), p.followed
	}
	p.pass.repeat = !p.pass.began.IsZero()
}

// finishPass ends the pass, and starts the next if that is necessary.
func (p *progress) finishPass() {
	done := p.pass
	p.built, p.pass = true, nil
	if done.repeat {
		p.pass, p.passed = &pass{since: done.began}, done.from
	}
}

// reset makes the part one that has never been built.
func (p *part) reset() { p.progress = progress{followed: p.peer.applied, pass: newPass()} }

func (x *derived) addLocked(peer *peer, from progress) *part {
	p := &part{index: x, peer: peer, progress: from}
	for _, other := range x.parts {
		if other.peer.overlaps(peer.keyRange) {
			other.overlaps++
			other.reset()
			p.overlaps++
			p.reset()
		}
	}
	x.parts[peer.group], x.reshaped = p, true
	loop.Signal(x.wake)
	return p
}

func (x *derived) removeLocked(p *part) {
	delete(x.parts, p.peer.group)
	for _, other := range x.parts {
		if other.peer.overlaps(p.peer.keyRange) {
			other.overlaps--
		}
	}
	x.reshaped = true
	loop.Signal(x.wake)
}

// gapsLocked returns the key ranges that belong to no part.
func (x *derived) gapsLocked() (gaps []keyRange) {
	ranges := make([]keyRange, 0, len(x.parts))
	for _, p := range x.parts {
		ranges = append(ranges, p.peer.keyRange)
	}
	slices.SortFunc(ranges, func(a, b keyRange) int { return bytes.Compare(a.lo, b.lo) })
	var next []byte
	for _, r := range ranges {
		if bytes.Compare(next, r.lo) < 0 {
			gaps = append(gaps, keyRange{next, r.lo})
		}
		if len(r.hi) == 0 {
			return gaps
		}
		if r.endsAfter(next) {
			next = r.hi
		}
	}
	return append(gaps, keyRange{lo: next})
}

// batch is changes that are indexed together.
type batch struct {
	// keys maps each changed key to the keyspace of its item.
	keys  map[string]layout.Keyspace
	bytes int64
	// applied is how far each part is followed once the batch is done.
	applied map[*part]uint64
	since   time.Time
	done    chan struct{}
}

// enqueueLocked queues the keys of a commit. If they do not fit, the part needs a pass.
func (x *derived) enqueueLocked(p *part, keys iter.Seq[string]) {
	if x.queue == nil {
		x.queue = &batch{keys: map[string]layout.Keyspace{}, applied: map[*part]uint64{}, since: time.Now(), done: make(chan struct{})}
		loop.Signal(x.wake)
	}
	s, b := x.service, x.queue
	b.applied[p] = p.peer.applied
	if p.overlaps > 0 {
		return
	}
	for key := range keys {
		if _, queued := b.keys[key]; !queued {
			size := int64(len(key) + keyOverhead)
			if !x.fitsLocked(size) {
				p.miss()
				return
			}
			b.bytes += size
			s.mu.queuedBytes += size
		}
		b.keys[key] = p.peer.keyspace
	}
}

// fitsLocked reports whether the queue may grow by size. Long queues leave a quarter of the memory to
// short ones, so that one overloaded index does not force the others into passes.
func (x *derived) fitsLocked(size int64) bool {
	s := x.service
	limit := s.opts.MemoryBytes / queueShare
	if x.queue.bytes > limit/64 {
		limit -= limit / 4
	}
	return s.mu.queuedBytes+size <= limit && len(x.queue.keys)*x.def.Dimensions < maxQueuedNumbers
}

// releaseLocked frees a batch, which may be nil, and wakes the searches that wait for it.
func (x *derived) releaseLocked(b *batch) {
	if b != nil {
		x.service.mu.queuedBytes -= b.bytes
		close(b.done)
	}
}

// backlogLocked returns the number of keys that wait to be indexed, and for how long the oldest has.
func (x *derived) backlogLocked() (keys int, lag time.Duration) {
	for _, b := range [...]*batch{x.queue, x.working} {
		if b != nil && len(b.keys) > 0 {
			keys, lag = keys+len(b.keys), time.Since(b.since)
		}
	}
	return keys, lag
}
