package union

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/dispatch"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/replication/union/internal/embedded"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// cutOverTimeout bounds how long a request waits for a fenced table to switch partitions. It
// covers the election of another coordinator.
const cutOverTimeout = 8 * time.Second

// redirect handles the failure of a request to a multi-region cluster. It returns nil if the
// request changed nothing and the table has moved into the region, where the caller repeats it.
// Otherwise it returns the error for the client.
func (s *Store) redirect(ctx context.Context, t *catalog.Table, cause error) error {
	kind := storage.KindOf(cause)
	if kind != storage.ResourceNotFound && kind != storage.Unavailable {
		return cause
	}
	home := s.home.Catalog()
	state := home.State()
	if _, there, _ := s.nodes.Find(t); kind == storage.ResourceNotFound || t.Strong.Serves(s.region) && there == nil {
		// The table is fenced or released, which this node's catalog may not show yet.
		ctx, cancel := context.WithTimeout(ctx, cutOverTimeout)
		defer cancel()
		err := home.Refresh(ctx)
		if state = home.State(); err == nil && kind == storage.ResourceNotFound {
			state, err = home.Await(ctx, func(s *catalog.State) bool {
				now, ok := s.TableByID(t.ID)
				return !ok || now.Moving() == nil || now.Local() || now.Status == catalog.Deleting
			})
		}
		if err != nil {
			return storage.Errorf(storage.Unavailable, "table %s is not available in its multi-region cluster, and has not moved into the region: %w", t.Name, err)
		}
	}
	if now, ok := state.TableByID(t.ID); ok && now.Local() {
		return nil
	}
	return cause
}

// fenceError is the error of a write, including its refusal by a fence.
func fenceError(res *command.Result, err error) error {
	if err == nil && res.Err != nil && res.Err.Kind == storage.ResourceNotFound {
		return res.Err
	}
	return err
}

// routed runs a request on a strong table where the table's items are.
func routed[T any](ctx context.Context, s *Store, t *catalog.Table, do func(*router.Router, *catalog.Table) (T, error)) (out T, err error) {
	r, there, err := s.routerFor(t)
	if err == nil {
		if out, err = do(r, there); err == nil {
			return out, nil
		}
	}
	if err = s.redirect(ctx, t, err); err != nil {
		return out, err
	}
	return do(s.Router, t)
}

// redirectAll repeats in the region those commands whose tables have moved there.
func (s *Store) redirectAll(ctx context.Context, cmds []router.TableCommand, outcomes []router.Outcome) {
	waiting, cancel := context.WithTimeout(ctx, cutOverTimeout)
	defer cancel()
	var again []router.TableCommand
	var at []int
	for i, c := range cmds {
		err := fenceError(&outcomes[i].Result, outcomes[i].Err)
		if err == nil || c.Table.Local() {
			continue
		}
		if outcomes[i] = (router.Outcome{Err: s.redirect(waiting, c.Table, err)}); outcomes[i].Err == nil {
			again, at = append(again, c), append(at, i)
		}
	}
	for i, out := range s.Router.ExecuteAll(ctx, again) {
		outcomes[at[i]] = out
	}
}

// clusterEvents reads stream records in a multi-region cluster. Releasing a moved table closes
// its shards there, but they continue in the region, so a reader must not see them end.
func (s *Store) clusterEvents(ctx context.Context, l *embedded.Node, table string, p *catalog.Partition, req dispatch.EventsRequest) (machine.Events, error) {
	events, err := l.Router().Events(ctx, p, req)
	if n := len(events.Streams); err != nil || p.Retired() || n == 0 || events.Streams[n-1].End == 0 {
		return events, err
	}
	home := s.home.Catalog()
	if err := home.Refresh(ctx); err != nil {
		return machine.Events{}, err
	}
	if t := home.State().Tables[table]; t != nil && t.Local() {
		if moved := copyOf(t, p); moved != nil {
			return s.Router.Events(ctx, moved, req)
		}
	}
	return events, nil
}
