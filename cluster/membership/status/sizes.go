package status

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// sizeTTL is how long remote sizes are cached. Counts are documented to be current within a minute.
const sizeTTL = 30 * time.Second

// minRefresh is how soon the cache is refreshed if it lacks a group, as it does after a split.
const minRefresh = time.Second

// SizesOptions configures a Sizes.
type SizesOptions struct {
	Host   Host
	Status *Collector
}

// Sizes computes table and index sizes.
type Sizes struct {
	opts SizesOptions
	// lock is held across requests. Unlike a mutex, a channel lets virtual time pass meanwhile.
	lock    chan struct{}
	fetched time.Time
	cached  map[cluster.GroupID]size
}

// NewSizes returns a Sizes.
func NewSizes(o SizesOptions) *Sizes {
	return &Sizes{opts: o, lock: make(chan struct{}, 1)}
}

// size is a partition's size according to its leader, or else its most advanced peer.
type size struct {
	items, bytes int64
	indexes      map[uint16]IndexSize
	// children is set if the partition has split.
	children []cluster.GroupID
	leads    bool
	applied  uint64
}

// of returns the size of an index, or of the partition for index 0.
func (s size) of(index uint16) (items, bytes int64) {
	if index == 0 {
		return s.items, s.bytes
	}
	x := s.indexes[index]
	return x.Items, x.Bytes
}

func indexSizes(m *layout.Meta) map[uint16]IndexSize {
	if m.Counts == nil {
		return nil
	}
	sizes := make(map[uint16]IndexSize, len(m.Counts.Indexes))
	for _, x := range m.Counts.Indexes {
		sizes[x.ID] = IndexSize{Items: x.Items, Bytes: x.Bytes}
	}
	return sizes
}

func childrenOf(m *layout.Meta) []cluster.GroupID {
	if !m.Retired() {
		return nil
	}
	return []cluster.GroupID{cluster.GroupID(m.Split.Left), cluster.GroupID(m.Split.Right)}
}

// Of returns the size of an index, or of the table for index 0. Partitions without a local peer
// come from the cache. One that has split counts as its children, whether or not the catalog says so yet.
func (sz *Sizes) Of(ctx context.Context, t *catalog.Table, index uint16) (items, bytes int64) {
	groups := make([]cluster.GroupID, len(t.Partitions))
	for i, p := range t.Partitions {
		groups[i] = p.Group
	}
	var elsewhere map[cluster.GroupID]size
	refreshed := false
	for i := 0; i < len(groups); i++ {
		s, ok := sz.local(groups[i])
		if !ok && elsewhere == nil {
			elsewhere = sz.remote(ctx)
		}
		if !ok {
			s, ok = elsewhere[groups[i]]
		}
		if split := len(t.Retired) > 0 || i >= len(t.Partitions); !ok && split && !refreshed {
			elsewhere, refreshed = sz.fetch(ctx, minRefresh), true
			s = elsewhere[groups[i]]
		}
		more, size := s.of(index)
		items, bytes, groups = items+more, bytes+size, append(groups, s.children...)
	}
	return items, bytes
}

// local returns the size of this node's peer. A new peer has none until its snapshot arrives.
func (sz *Sizes) local(id cluster.GroupID) (size, bool) {
	g, ok := sz.opts.Host.Group(id)
	if !ok {
		return size{}, false
	}
	meta := g.Machine().Meta()
	return size{items: meta.Items, bytes: meta.Bytes, indexes: indexSizes(&meta), children: childrenOf(&meta)}, meta.ConfigIndex != 0
}

// remote returns the sizes that all nodes report.
func (sz *Sizes) remote(ctx context.Context) map[cluster.GroupID]size { return sz.fetch(ctx, sizeTTL) }

// fetch refreshes the cache if it is older than maxAge. Concurrent callers share one refresh.
func (sz *Sizes) fetch(ctx context.Context, maxAge time.Duration) map[cluster.GroupID]size {
	sz.lock <- struct{}{}
	defer func() { <-sz.lock }()
	if now := time.Now(); sz.cached == nil || now.Sub(sz.fetched) >= maxAge {
		sz.cached, sz.fetched = sizesOf(sz.opts.Status.Region(ctx), sz.cached), now
	}
	return sz.cached
}

// sizesOf extracts sizes from reports. While a node is unreachable, unreported groups keep their
// previous size.
func sizesOf(nodes []Node, before map[cluster.GroupID]size) map[cluster.GroupID]size {
	sizes := map[cluster.GroupID]size{}
	for _, node := range nodes {
		for _, p := range node.Peers {
			best, known := sizes[p.Group]
			if !known || p.Leads && !best.leads || p.Leads == best.leads && p.Applied > best.applied {
				sizes[p.Group] = size{items: p.Items, bytes: p.Bytes, indexes: p.Indexes, children: p.Children, leads: p.Leads, applied: p.Applied}
			}
		}
	}
	if slices.ContainsFunc(nodes, func(node Node) bool { return !node.Reachable }) {
		for id, old := range before {
			if _, known := sizes[id]; !known {
				sizes[id] = old
			}
		}
	}
	return sizes
}
