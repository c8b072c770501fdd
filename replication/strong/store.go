package strong

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Store routes item operations to the region's cluster or to a multi-region cluster.
type Store struct {
	*router.Router
	site
	nodes *embedded.Supervisor
	ctx   context.Context // ends at Close
}

// Store returns the store that serves this node's clients.
func (m *Manager) Store() *Store { return &Store{m.regional.Router(), m.site, m.nodes, m.ctx} }

// routerFor returns the router of the cluster that stores a table, and that cluster's record of it.
func (s *Store) routerFor(t *catalog.Table) (*router.Router, *catalog.Table, error) {
	if t.Local() {
		return s.Router, t, nil
	}
	l, shared, err := s.nodes.Find(t)
	if err != nil {
		return nil, nil, err
	}
	return l.Router(), shared, nil
}

// Execute executes one command exactly once.
func (s *Store) Execute(ctx context.Context, t *catalog.Table, cmd *command.Command) (command.Result, error) {
	if t.Local() {
		return s.Router.Execute(ctx, t, cmd)
	}
	return routed(ctx, s, t, func(r *router.Router, t *catalog.Table) (command.Result, error) {
		res, err := r.Execute(ctx, t, cmd)
		return res, fenceError(&res, err)
	})
}

// ExecuteAll executes commands concurrently, in no particular order.
func (s *Store) ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome {
	if !slices.ContainsFunc(cmds, onStrongTable) {
		return s.Router.ExecuteAll(ctx, cmds)
	}
	return s.executeAll(ctx, cmds, new(cutOverWait))
}

func (s *Store) executeAll(ctx context.Context, cmds []router.TableCommand, wait *cutOverWait) []router.Outcome {
	outcomes := make([]router.Outcome, len(cmds))
	parts, at := map[*router.Router][]router.TableCommand{}, map[*router.Router][]int{}
	for i, c := range cmds {
		r, t, err := s.routerFor(c.Table)
		if err != nil {
			outcomes[i].Err = err
			continue
		}
		parts[r], at[r] = append(parts[r], router.TableCommand{Table: t, Command: c.Command}), append(at[r], i)
	}
	for r, part := range parts {
		for i, out := range r.ExecuteAll(ctx, part) {
			outcomes[at[r][i]] = out
		}
	}
	s.redirectAll(ctx, cmds, outcomes, wait)
	return outcomes
}

// Get reads one item, nil when there is none.
func (s *Store) Get(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (item.Encoded, error) {
	if t.Local() {
		return s.Router.Get(ctx, t, key, consistent)
	}
	return routed(ctx, s, t, func(r *router.Router, t *catalog.Table) (item.Encoded, error) {
		return r.Get(ctx, t, key, consistent)
	})
}

// Page reads items in key order.
func (s *Store) Page(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	if t.Local() {
		return s.Router.Page(ctx, t, req, consistent)
	}
	return routed(ctx, s, t, func(r *router.Router, t *catalog.Table) (machine.Page, error) {
		return r.Page(ctx, t, req, consistent)
	})
}

// SearchVectors searches a vector index.
func (s *Store) SearchVectors(ctx context.Context, t *catalog.Table, q router.VectorQuery) (router.VectorResult, error) {
	if t.Local() {
		return s.Router.SearchVectors(ctx, t, q)
	}
	return routed(ctx, s, t, func(r *router.Router, t *catalog.Table) (router.VectorResult, error) {
		return r.SearchVectors(ctx, t, q)
	})
}

// VectorIndexSizes returns the sizes of a table's vector indexes by ID.
func (s *Store) VectorIndexSizes(ctx context.Context, t *catalog.Table) (map[uint16]router.VectorIndexSize, error) {
	r, shared, err := s.routerFor(t)
	if err != nil {
		return nil, err
	}
	return r.VectorIndexSizes(ctx, shared)
}

// TableSize returns a table's item count and size in bytes.
func (s *Store) TableSize(t *catalog.Table) (items, bytes int64) { return s.IndexSize(t, 0) }

// IndexSize is TableSize of one of the table's indexes.
func (s *Store) IndexSize(t *catalog.Table, index uint16) (items, bytes int64) {
	if t.Local() {
		return s.regional.IndexSize(t, index)
	}
	l, shared, err := s.nodes.Find(t)
	if err != nil {
		return 0, 0
	}
	return l.IndexSize(shared, index)
}
