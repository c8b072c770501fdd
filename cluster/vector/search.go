package vector

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/cluster/vector/ann"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// staleAfter is how far a peer or its index may lag and still be preferred, as for other
	// eventually consistent reads.
	staleAfter = 10 * time.Second
	// maxScanBytes bounds the items that one request reads in place of an index.
	maxScanBytes = 16 << 20
	// maxTies ends a search after so many items in a row that are exactly as near as its last result.
	maxTies = 4096
)

// Query is a search of one index.
type Query struct {
	// Table is the table's ID.
	Table  string
	Index  index.Vector
	Vector []float32
	TopK   int
	// Equal holds the values that the items must have.
	Equal item.Encoded
	// Condition, unless it is nil, must hold too.
	Condition *expr.Condition
	// Attributes names the attributes to return, nil for all. Omit is left out even so.
	Attributes []string
	Omit       string
}

// Match is an item that a search has found.
type Match struct {
	Key   []byte
	Item  item.Encoded
	Score float64
	// weight is what the item counts in a response, once fitting has computed that.
	weight int
}

// request asks a node to search some of its peers.
type request struct {
	*Query
	groups []cluster.GroupID
	// lenient accepts peers and indexes however far they lag, and scans small partitions.
	lenient bool
}

// reply is a node's answer. It has searched the covered groups, and no others.
type reply struct {
	covered, retired []cluster.GroupID
	matches          []Match
	examinedBytes    int64
}

// check refuses a query that does not fit its index.
func (q *Query) check() error {
	switch {
	case !q.Index.Valid() || len(q.Vector) != q.Index.Dimensions:
		return storage.Validationf("The search vector has %d dimensions, but index %s has %d", len(q.Vector), q.Index.Name, q.Index.Dimensions)
	case slices.ContainsFunc(q.Vector, func(f float32) bool { return math.IsNaN(float64(f)) || math.IsInf(float64(f), 0) }):
		return storage.Validationf("The search vector has a value that is no finite 32-bit floating point number")
	case q.TopK < 1 || q.TopK > limits.MaxVectorTopK:
		return storage.Validationf("Provided TopK value is out of valid range")
	case q.Index.Hash != nil && index.Attribute(q.Equal, q.Index.Hash.Name) == nil:
		return storage.Validationf("SearchConditionExpression must be provided when SearchSchema has a HASH key")
	case q.Condition != nil:
		_, err := q.Condition.SearchCondition()
		return err
	}
	return nil
}

// byScore orders matches, the best first.
func byScore(metric ann.Metric) func(a, b Match) int {
	return func(a, b Match) int {
		return cmp.Or(cmp.Compare(metric.Distance(a.Score), metric.Distance(b.Score)), bytes.Compare(a.Key, b.Key))
	}
}

// source is a local peer that takes part in a search.
type source struct {
	group     cluster.GroupID
	partition *machine.Partition
	keyRange
	bytes int64
}

// search answers a request for as many groups as this node can.
func (s *Service) search(ctx context.Context, req request) (_ reply, err error) {
	var x *derived
	var wanted map[*part]uint64
	wait := trace.BeginWait(ctx, trace.IndexWait)
	if id := idOf(req.Table, &req.Index); s.opts.AwaitWrites {
		x, wanted, err = s.awaitWrites(ctx, id)
	} else {
		x = s.awaitQueue(ctx, id)
	}
	if wait.End(err); err != nil {
		return reply{}, err
	}
	wait = trace.BeginWait(ctx, trace.Admission)
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
		wait.End(nil)
	case <-ctx.Done():
		wait.End(ctx.Err())
		return reply{}, ctx.Err()
	}
	sources, retired, err := s.sources(req)
	if err != nil {
		return reply{}, err
	}
	c := newCollector(s, req.Query)
	c.account = budget.AccountOf(ctx)
	defer func() { c.account.Refund(c.charged) }()
	var indexed, scanned []source
	if x != nil {
		x.open.RLock()
		indexed, scanned = s.choose(x, x.open.index != nil, sources, req.lenient, wanted)
		err = c.searchIndex(ctx, x, indexed)
		x.open.RUnlock()
	} else {
		_, scanned = s.choose(nil, false, sources, req.lenient, nil)
	}
	for i := 0; i < len(scanned) && err == nil; i++ {
		err = c.scan(ctx, scanned[i])
	}
	if err != nil {
		return reply{}, err
	}
	answer := reply{retired: retired, examinedBytes: c.examinedBytes}
	for _, from := range slices.Concat(indexed, scanned) {
		if from.partition.Readable() != nil {
			return reply{retired: retired}, nil // its keys may have been deleted during the search
		}
		answer.covered = append(answer.covered, from.group)
	}
	answer.matches = c.best[:min(fitting(c.best)+1, len(c.best))]
	return answer, nil
}

// sources returns the peers that may answer a request, in key order, and the groups that have split.
func (s *Service) sources(req request) (sources []source, retired []cluster.GroupID, err error) {
	for _, id := range req.groups {
		g, ok := s.opts.Peer(id)
		if !ok || g.Withheld() {
			continue
		}
		m := g.Machine().Meta()
		if m.Table != req.Table || m.ConfigIndex == 0 {
			continue
		}
		switch err := g.Machine().Readable(); {
		case m.Retired():
			retired = append(retired, id)
		case storage.KindOf(err) == storage.ResourceNotFound: // a read fence
			return nil, nil, err
		case err == nil && (req.lenient || g.Fresh(staleAfter)):
			sources = append(sources, source{group: id, partition: g.Machine(), keyRange: keyRange{m.Lo, m.Hi}, bytes: m.Bytes})
		}
	}
	slices.SortFunc(sources, func(a, b source) int { return bytes.Compare(a.lo, b.lo) })
	return sources, retired, nil
}

// choose decides which sources are searched in the index, and which are scanned. x may be nil unless it is open.
// wanted is the result of awaitWrites, or nil.
func (s *Service) choose(x *derived, open bool, sources []source, lenient bool, wanted map[*part]uint64) (indexed, scanned []source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var parts map[uint64]*part
	var lag time.Duration
	if open && x.damage == nil {
		parts = x.parts
		_, lag = x.backlogLocked()
	}
	scannable := int64(maxScanBytes)
	for _, from := range sources {
		p := parts[uint64(from.group)]
		built := p != nil && p.built && p.peer.partition == from.partition && p.indexed() >= wanted[p]
		switch {
		case built && (wanted != nil || p.pass == nil && lag <= staleAfter):
			indexed = append(indexed, from)
		case !lenient:
		case from.bytes <= scannable:
			scanned, scannable = append(scanned, from), scannable-from.bytes
		case built:
			indexed = append(indexed, from)
		}
	}
	return indexed, scanned
}

// collector keeps the best items of a search.
type collector struct {
	service *Service
	*Query
	filter        filter // may be nil
	metric        ann.Metric
	order         func(a, b Match) int
	best          []Match
	ties          int
	scratch       []float32
	examinedBytes int64
	// account has been charged for the results. denied is its error, which ends the search.
	account *budget.Account
	charged int
	denied  error
}

func newCollector(s *Service, q *Query) *collector {
	metric := metrics[q.Index.Distance]
	return &collector{service: s, Query: q, filter: filterOf(q), metric: metric, order: byScore(metric), scratch: make([]float32, q.Index.Dimensions)}
}

// searchIndex verifies the candidates that an open index proposes for sources, which are in key order.
func (c *collector) searchIndex(ctx context.Context, x *derived, sources []source) error {
	if len(sources) == 0 {
		return nil
	}
	owner := func(key []byte) *source {
		at, found := slices.BinarySearchFunc(sources, key, func(s source, key []byte) int { return bytes.Compare(s.lo, key) })
		if !found {
			at--
		}
		if at < 0 || !sources[at].endsAfter(key) {
			return nil
		}
		return &sources[at]
	}
	q := ann.Query{Vector: c.Vector, K: c.TopK, Group: groupOf(&c.Index, c.Equal)}
	if c.filter != nil {
		q.Match, q.Covers = c.filter.mayMatch, c.filter.covers()
	}
	if !coverAll(sources) {
		q.Accept = func(key []byte) bool { return owner(key) != nil }
	}
	var readErr error
	examined, err := x.open.index.Search(ctx, q, func(candidate ann.Candidate) (float64, bool) {
		if from := owner(candidate.Key); from != nil {
			var it item.Encoded
			it, readErr = c.service.readItem(from.partition.Keyspace(), candidate.Key)
			c.offer(candidate.Key, it)
		}
		more := readErr == nil && c.denied == nil && ctx.Err() == nil
		if len(c.best) < c.TopK {
			return math.Inf(1), more
		}
		return c.metric.Distance(c.best[c.TopK-1].Score), more && c.ties < maxTies
	})
	c.examinedBytes += examined.Bytes
	cacheFull := examined.Uncached > 0 && c.service.cache.Full()
	c.service.mu.Lock()
	x.cacheUse.note(examined, cacheFull)
	c.service.mu.Unlock()
	if storage.KindOf(err) == storage.Corrupt {
		c.service.mu.Lock()
		x.damage = err
		c.service.mu.Unlock()
		loop.Signal(x.wake)
		return storage.Errorf(storage.Unavailable, "vector index %s is being rebuilt", c.Index.Name)
	}
	return cmp.Or(readErr, c.denied, ctx.Err(), err)
}

// coverAll reports whether sources, which are in key order, have all keys.
func coverAll(sources []source) bool {
	var next []byte
	for _, s := range sources {
		if !bytes.Equal(s.lo, next) {
			return false
		}
		next = s.hi
	}
	return len(next) == 0
}

// scan offers all items of a source.
func (c *collector) scan(ctx context.Context, from source) error {
	return c.service.scanItems(from.partition.Keyspace(), from.keyRange, func(key []byte, it item.Encoded) (bool, error) {
		c.offer(key, it)
		return true, cmp.Or(c.denied, ctx.Err())
	})
}

// offer keeps an item, which may be nil, if it matches and is among the best.
func (c *collector) offer(key []byte, it item.Encoded) {
	for wanted, _ := c.Equal.Fields(); wanted.Next(); {
		if !bytes.Equal(index.Attribute(it, string(wanted.Name)), wanted.Value) {
			return
		}
	}
	if c.filter != nil && !c.filter.matches(it) || !c.Index.Read(c.scratch, it) {
		return
	}
	c.examinedBytes += int64(4 * len(c.scratch))
	m := Match{Key: key, Score: c.metric.Score(c.Vector, c.scratch)}
	if c.ties++; len(c.best) < c.TopK || m.Score != c.best[c.TopK-1].Score {
		c.ties = 0
	}
	at, _ := slices.BinarySearchFunc(c.best, m, c.order)
	// An item that changes during the search may be proposed twice.
	if at == c.TopK || slices.ContainsFunc(c.best, func(had Match) bool { return bytes.Equal(had.Key, key) }) {
		return
	}
	m.Key, m.Item = bytes.Clone(key), c.project(it)
	c.charge(len(m.Item))
	c.best = slices.Insert(c.best[:min(len(c.best), c.TopK-1)], at, m)
	// The search fails if the item that makes the response too large is among the best of all nodes.
	// Otherwise it does not need those after it, so only their scores are kept.
	for i := fitting(c.best) + 1; i < len(c.best); i++ {
		c.best[i].Item = nil
	}
}

// charge reserves memory for TopK items of a size, so that a search without memory ends early.
func (c *collector) charge(itemBytes int) {
	if total := min(c.TopK*itemBytes, limits.MaxVectorResultSize); total > c.charged && c.denied == nil {
		if c.denied = c.account.Charge(total - c.charged); c.denied == nil {
			c.charged = total
		}
	}
}

// bytes returns the memory of a reply's items.
func (r *reply) bytes() (n int) {
	for _, m := range r.matches {
		n += len(m.Item)
	}
	return n
}

// project copies the requested attributes of an item, which was checked when it was written.
func (c *collector) project(it item.Encoded) item.Encoded {
	projected := item.Encode(item.Item{})
	for fields, _ := it.Fields(); fields.Next(); {
		if name := string(fields.Name); name != c.Omit && (c.Attributes == nil || slices.Contains(c.Attributes, name)) {
			projected = item.AppendField(projected, fields.Name, fields.Value)
		}
	}
	return projected
}

// fitting returns how many of the first matches fit a response. An item counts at least half its
// encoding, so that a reply fits a message.
func fitting(matches []Match) int {
	total := 0
	for _, m := range matches {
		total += len(m.Item)
	}
	if total <= limits.MaxVectorResultSize/2 {
		return len(matches) // no size is twice its encoding, and sizes take long to compute
	}
	total = 0
	for i := range matches {
		m := &matches[i]
		if m.weight == 0 {
			size, _ := m.Item.Size() // the item was checked when it was written
			m.weight = max(size, len(m.Item)/2)
		}
		if total += m.weight; total > limits.MaxVectorResultSize {
			return i
		}
	}
	return len(matches)
}
