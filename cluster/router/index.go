package router

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Each partition indexes its own items, so a page of an index is merged from all of
// them. Most tables have one, which has the whole answer.

// indexPage is Page for entries of an index.
func (r *Router) indexPage(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	current, ok := r.catalog.State().TableByID(t.ID)
	if !ok || len(current.Partitions) == 0 {
		_, err := r.find(t, nil)
		return machine.Page{}, err
	}
	read := func(p *catalog.Partition, req machine.PageRequest) (machine.Page, error) {
		page, err := r.partPage(ctx, t, p, req, consistent)
		if !consistent && storage.KindOf(err) == storage.Unavailable && ctx.Err() == nil {
			// An index is ACTIVE once the leaders have built it. This peer may still be behind.
			return r.partPage(ctx, t, p, req, true)
		}
		return page, err
	}
	if len(current.Partitions) == 1 {
		return read(current.Partitions[0], req)
	}
	m := merger{reverse: req.Reverse}
	for _, p := range current.Partitions {
		s := &partEntries{next: portion(req, len(current.Partitions))}
		s.read = func(req machine.PageRequest) (machine.Page, error) { return read(p, req) }
		m.sources = append(m.sources, s)
	}
	if err := m.begin(); err != nil {
		return machine.Page{}, err
	}
	return machine.Select(req, m.take)
}

const (
	// leastItems and leastBytes are what a partition is asked for at least, if there is
	// a limit: entries are not spread evenly.
	leastItems = 8
	leastBytes = 16 << 10
)

// portion asks one of n partitions for its part of a page, whole: what is filtered out
// counts towards the limits, too.
func portion(req machine.PageRequest, n int) machine.PageRequest {
	req.Filter, req.Projection, req.CountOnly, req.WithTombstones = nil, nil, false, true
	if req.Limit > 0 {
		req.Limit = min(req.Limit, req.Limit/n+leastItems)
	}
	req.MaxBytes = max(req.MaxBytes/n, leastBytes)
	return req
}

// partEntries is the entries of one partition, read a portion at a time.
type partEntries struct {
	read func(machine.PageRequest) (machine.Page, error)
	next machine.PageRequest
	// ready are entries that were read, and more says that others follow.
	ready []machine.Stored
	more  bool
}

func (s *partEntries) fill() error {
	page, err := s.read(s.next)
	if err != nil {
		return err
	}
	s.ready, s.more = page.Stored, page.More
	if s.more && page.Last == nil {
		return storage.Errorf(storage.Internal, "a page of an index has more but no last key")
	}
	if s.next.Reverse {
		s.next.Hi = page.Last
	} else {
		s.next.Lo = append(slices.Clone(page.Last), 0)
	}
	return nil
}

// merger takes entries of several partitions in order.
type merger struct {
	sources []*partEntries
	reverse bool
}

// begin reads the first portion of each partition, side by side.
func (m *merger) begin() error {
	errs := make([]error, len(m.sources))
	var wg sync.WaitGroup
	for i, s := range m.sources {
		wg.Go(func() { errs[i] = s.fill() })
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// take returns the next entry, false after the last.
func (m *merger) take() (machine.Stored, bool, error) {
	var first *partEntries
	for _, s := range m.sources {
		for len(s.ready) == 0 && s.more {
			if err := s.fill(); err != nil {
				return machine.Stored{}, false, err
			}
		}
		if len(s.ready) > 0 && (first == nil || m.before(s.ready[0].Key, first.ready[0].Key)) {
			first = s
		}
	}
	if first == nil {
		return machine.Stored{}, false, nil
	}
	next := first.ready[0]
	first.ready = first.ready[1:]
	return next, true, nil
}

func (m *merger) before(a, b []byte) bool { return (bytes.Compare(a, b) < 0) != m.reverse }
