package router

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Each partition indexes its own items, so an index page is merged from all partitions.
// Most tables have only one and need no merge.

// errRerouted says that a partition has refused a read, and that its successors are known.
var errRerouted = errors.New("router: the partition has split")

// indexPage is Page for entries of an index. If a partition has split, the whole page is read again.
func (r *Router) indexPage(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	for {
		current, err := r.current(t)
		if err != nil {
			return machine.Page{}, err
		}
		page, err := r.mergedPage(ctx, current, req, consistent)
		if !errors.Is(err, errRerouted) {
			return page, err
		}
	}
}

// mergedPage reads a page of an index from the partitions of t.
func (r *Router) mergedPage(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	read := func(p *catalog.Partition, req machine.PageRequest) (machine.Page, error) {
		page, err := r.partPage(ctx, t, p, req, consistent)
		if !consistent && storage.KindOf(err) == storage.Unavailable && ctx.Err() == nil {
			// An index is ACTIVE once the leaders have built it. This peer may still be behind.
			page, err = r.partPage(ctx, t, p, req, true)
		}
		if isRefusal(err) {
			err = cmp.Or(r.reroute(ctx, p), errRerouted)
		}
		if err == nil {
			err = budget.AccountOf(ctx).Charge(dispatch.StoredBytes(page.Stored))
		}
		return page, err
	}
	partitions := indexPartitions(t, req)
	if len(partitions) == 1 {
		return read(partitions[0], req)
	}
	m := merger{read: read, request: req, partitions: len(partitions)}
	if err := m.start(r.batches(partitions, consistent), req.Lo, req.Hi); err != nil {
		return machine.Page{}, err
	}
	page, err := machine.Select(req, m.take)
	if page.Garbage = m.garbage; m.stoppedAt != nil {
		page.More, page.Last = true, m.stoppedAt
	}
	return page, err
}

// batches groups the partitions that one node can read in one scan: those with a peer on this node,
// and those that are on the same other nodes. The children of a split share their index entries, and
// separate reads would each pass all of them. A consistent read needs each partition's own leader.
func (r *Router) batches(partitions []*catalog.Partition, consistent bool) (batches [][]*catalog.Partition) {
	if consistent {
		return slices.Collect(slices.Chunk(partitions, 1))
	}
	at := make(map[string]int)
	for _, p := range partitions {
		var nodes []string
		if !r.dispatcher.HasPeer(p.Group) {
			for _, peer := range p.Peers {
				nodes = append(nodes, string(peer.Node))
			}
			slices.Sort(nodes)
		}
		key := strings.Join(nodes, " ")
		if _, ok := at[key]; !ok {
			at[key], batches = len(batches), append(batches, nil)
		}
		batches[at[key]] = append(batches[at[key]], p)
	}
	return batches
}

// indexPartitions returns the partitions that can have entries in the range of req. A query of a
// local index stays within one item collection, so only the owner of that collection has any.
func indexPartitions(t *catalog.Table, req machine.PageRequest) []*catalog.Partition {
	local := func(x schema.Index) bool { return x.ID == req.Index && x.Local }
	if len(t.Partitions) == 1 || !slices.ContainsFunc(t.Indexes, local) {
		return t.Partitions
	}
	value, ok := index.PartitionValue(req.Lo, req.Hi, t.Partition.Kind)
	if !ok {
		return t.Partitions
	}
	prefix, err := t.PartitionPrefix(value)
	if err != nil {
		return t.Partitions
	}
	owner := t.Find(prefix)
	if len(owner.Hi) > 0 && bytes.HasPrefix(owner.Hi, prefix) {
		return t.Partitions // a partition boundary divides the collection
	}
	return []*catalog.Partition{owner}
}

const (
	// minChunkItems and minChunkBytes keep the per-partition limits from getting too small,
	// because entries are unevenly distributed.
	minChunkItems = 8
	minChunkBytes = 16 << 10
)

// chunkRequest builds the request for some of n partitions. It drops the filter and projection,
// because filtered entries also count toward the page limits.
func chunkRequest(req machine.PageRequest, some, n int) machine.PageRequest {
	req.Filter, req.Projection, req.CountOnly, req.WithTombstones = nil, nil, false, true
	if req.Limit > 0 {
		req.Limit = min(req.Limit, req.Limit/n*some+req.Limit%n*some/n+minChunkItems)
	}
	req.MaxBytes = max(req.MaxBytes/n*some, minChunkBytes)
	if req.MaxGarbage > 0 {
		req.MaxGarbage = max(req.MaxGarbage/n*some, 1)
	}
	return req
}

// indexIterator reads the index entries of a batch of partitions in chunks.
type indexIterator struct {
	// partitions are read by requests to the first. lo and hi bound the entries that are left.
	partitions []*catalog.Partition
	lo, hi     []byte
	// ready buffers entries already read. more is set if the partitions have further entries.
	ready []layout.Record
	more  bool
	// last is how far they were scanned. After a split, that may be a sibling's entry. It may also be a deleted one.
	last []byte
	// garbage is that of the last chunk.
	garbage int
}

// position returns the key of the next entry if it has been read, and otherwise a key that it follows.
func (s *indexIterator) position() []byte {
	if len(s.ready) > 0 {
		return s.ready[0].Key
	}
	return s.last
}

// merger merges the entries of several partitions in key order.
type merger struct {
	read       func(*catalog.Partition, machine.PageRequest) (machine.Page, error)
	request    machine.PageRequest
	partitions int
	sources    []*indexIterator
	// garbage is the sum over all chunks. stoppedAt is how far all sources were merged, if that has ended the page.
	garbage   int
	stoppedAt []byte
}

// start adds a source for each batch, and reads their first chunks concurrently.
func (m *merger) start(batches [][]*catalog.Partition, lo, hi []byte) error {
	sources := make([]*indexIterator, len(batches))
	for i, batch := range batches {
		sources[i] = &indexIterator{partitions: batch, lo: lo, hi: hi}
	}
	m.sources = append(m.sources, sources...)
	return m.fill(sources...)
}

// fill reads the next chunk of sources that are at the same position. Partitions that the answering
// node has left out become sources of their own.
func (m *merger) fill(sources ...*indexIterator) error {
	lo, hi := sources[0].lo, sources[0].hi
	omitted, errs := make([][]*catalog.Partition, len(sources)), make([]error, len(sources))
	var wg sync.WaitGroup
	for i, s := range sources[1:] {
		wg.Go(func() { omitted[i+1], errs[i+1] = m.readChunk(s) })
	}
	omitted[0], errs[0] = m.readChunk(sources[0])
	wg.Wait()
	for _, s := range sources {
		m.garbage += s.garbage
	}
	rest := slices.Concat(omitted...)
	if err := cmp.Or(errs...); err != nil || len(rest) == 0 {
		return err
	}
	return m.start(slices.Collect(slices.Chunk(rest, 1)), lo, hi)
}

// readChunk advances s, and removes and returns the partitions that the chunk does not cover.
func (m *merger) readChunk(s *indexIterator) (omitted []*catalog.Partition, err error) {
	req := chunkRequest(m.request, len(s.partitions), m.partitions)
	req.Lo, req.Hi, req.Include = s.lo, s.hi, nil
	for _, p := range s.partitions[1:] {
		req.Include = append(req.Include, uint64(p.Group))
	}
	page, err := m.read(s.partitions[0], req)
	if err != nil {
		return nil, err
	}
	s.ready, s.more, s.last, s.garbage = page.Stored, page.More, page.Last, page.Garbage
	if s.more && page.Last == nil {
		return nil, storage.Errorf(storage.Internal, "a page of an index has more but no last key")
	}
	if req.Reverse {
		s.hi = page.Last
	} else {
		s.lo = append(slices.Clone(page.Last), 0)
	}
	if len(page.Included) == len(req.Include) {
		return nil, nil
	}
	slices.Sort(page.Included)
	covered := []*catalog.Partition{s.partitions[0]}
	for _, p := range s.partitions[1:] {
		if _, ok := slices.BinarySearch(page.Included, uint64(p.Group)); ok {
			covered = append(covered, p)
		} else {
			omitted = append(omitted, p)
		}
	}
	s.partitions = covered
	return omitted, nil
}

// take returns the next entry, false after the last. It reads only from partitions that may have
// that entry: one without entries in the range would otherwise skip all those of its siblings.
func (m *merger) take() (layout.Record, bool, error) {
	for {
		var first *indexIterator
		for _, s := range m.sources {
			if (len(s.ready) > 0 || s.more) && (first == nil || m.before(s, first)) {
				first = s
			}
		}
		if first == nil {
			return layout.Record{}, false, nil
		}
		if len(first.ready) > 0 {
			next := first.ready[0]
			first.ready = first.ready[1:]
			return next, true, nil
		}
		if m.garbage > m.request.MaxGarbage {
			m.stoppedAt = first.last
			return layout.Record{}, false, nil
		}
		if err := m.fill(first); err != nil {
			return layout.Record{}, false, err
		}
	}
}

// before reports whether the next entry of a may precede that of b.
func (m *merger) before(a, b *indexIterator) bool {
	order := bytes.Compare(a.position(), b.position())
	if order == 0 {
		return len(a.ready) > 0
	}
	return (order < 0) != m.request.Reverse
}
