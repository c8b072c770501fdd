package strong

import (
	"context"
	"maps"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// A request waits up to catchUpTimeout for this node to learn of a table, and looks every catchUpEvery.
const (
	catchUpTimeout = 5 * time.Second
	catchUpEvery   = 10 * time.Millisecond
)

// refreshTimeout bounds RefreshTable.
const refreshTimeout = 2 * time.Second

// Lookup returns a table by name, with the partitions that have its items. Another node or region
// may already show a strong table as ACTIVE, so Lookup waits for a node that is behind. That also
// holds requests during a conversion, instead of failing them.
func (s *Store) Lookup(name string) (*catalog.Table, error) {
	t, err := s.Router.Lookup(name)
	if err != nil || t.Strong == nil {
		return t, err
	}
	if view, ok := s.view(t); ok {
		return view, nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, catchUpTimeout)
	defer cancel()
	if t.Status == catalog.Creating {
		if _, shared, _ := latestRecord(ctx, s.nodes, t); shared == nil || !shared.Strong.Settled() {
			return t, nil
		}
	}
	for {
		loop.Sleep(ctx, catchUpEvery)
		if t = s.state().Tables[name]; t == nil || t.Strong == nil {
			return s.Router.Lookup(name)
		}
		if view, ok := s.view(t); ok || ctx.Err() != nil {
			return view, nil
		}
	}
}

// RefreshTable returns nil once Lookup includes all changes that were made to a table before the call.
func (s *Store) RefreshTable(t *catalog.Table) error {
	ctx, cancel := context.WithTimeout(s.ctx, refreshTimeout)
	defer cancel()
	err := s.regional.Catalog().Refresh(ctx)
	if err == nil && !t.Local() {
		_, _, err = latestRecord(ctx, s.nodes, t)
	}
	return err
}

// view combines a strong table's regional record with the cluster's. It reports false if one of
// them is too far behind to serve requests.
func (s *Store) view(t *catalog.Table) (*catalog.Table, bool) {
	if t.Local() {
		return t, true
	}
	view := *t
	view.Partitions, view.Retired = nil, nil
	shared := s.nodes.Stored(t)
	if shared == nil {
		return &view, t.Status == catalog.Deleting
	}
	view.Partitions, view.Retired = shared.Partitions, shared.Retired
	if t.Status == catalog.Deleting {
		return &view, true
	}
	if shared.Strong.Extensions != t.Strong.Extensions && shared.Epoch > t.Epoch {
		view.Strong = t.Strong.Clone()
		view.Strong.SetExtensions(shared.Strong.Extensions)
	}
	if shared.Status == catalog.Active && shared.Epoch >= t.Epoch {
		view.Attributes, view.Indexes, view.VectorIndexes, view.Streams = shared.Attributes, shared.Indexes, shared.VectorIndexes, shared.Streams
	}
	return &view, t.Status != catalog.Creating && !converting(t)
}

// Past returns the region's deleted tables by ID, with the partitions that retain their streams.
// A strong table has none while this node is not connected to its multi-region cluster.
func (s *Store) Past() map[string]*catalog.Table {
	state := s.state()
	past := maps.Clone(state.Past)
	for id, t := range state.Past {
		if t.Local() {
			continue
		}
		view := *t
		view.Partitions, view.Retired, past[id] = nil, nil, &view
		if shared := s.nodes.Stored(t); shared != nil {
			view.Partitions, view.Retired = shared.Partitions, shared.Retired
		} else if l := s.nodes.Running(t.Strong.Cluster); state.Unions[t.Strong.Cluster] == nil || l.Joined() {
			delete(past, id) // the cluster no longer retains the stream
		}
	}
	return past
}

// Events reads stream records from a partition of an existing or deleted table.
func (s *Store) Events(ctx context.Context, p *catalog.Partition, req dispatch.EventsRequest) (journal.Events, error) {
	if embedded.TableOrPast(s.state(), p.TableID) != nil {
		return s.Router.Events(ctx, p, req)
	}
	for _, l := range s.nodes.All() {
		if shared := embedded.TableOrPast(l.Catalog().State(), p.TableID); shared != nil {
			return s.clusterEvents(ctx, l, shared.Name, p, req)
		}
	}
	// Group IDs are per cluster: the region's group of that ID belongs to another table.
	return journal.Events{}, storage.Errorf(storage.Unavailable, "this node is not connected to the cluster that stores the stream")
}
