package strong

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// cutOverTimeout bounds how long a request waits for a fenced table to switch partitions. It
// covers the election of another coordinator.
const cutOverTimeout = 8 * time.Second

// liftInterval is how often a request is repeated while the fences of a failed cut-over are being lifted.
const liftInterval = 50 * time.Millisecond

// errNotSwitched says that a fence has refused a request, but the table stays in its multi-region cluster.
var errNotSwitched = errors.New("the table has not switched partitions")

// cutOverWait is the time that one request may spend on cut-overs. It starts at the first failure.
type cutOverWait struct{ until time.Time }

func (w *cutOverWait) deadline() time.Time {
	if w.until.IsZero() {
		w.until = time.Now().Add(cutOverTimeout)
	}
	return w.until
}

// redirect handles the failure of a request to a multi-region cluster. It returns nil if the
// request changed nothing and the table has moved into the region, where the caller repeats it.
// After errNotSwitched the caller repeats it in the cluster. Any other error is for the client.
func (s *Store) redirect(ctx context.Context, t *catalog.Table, cause error, wait *cutOverWait) error {
	kind := storage.KindOf(cause)
	if kind != storage.ResourceNotFound && kind != storage.Unavailable {
		return cause
	}
	regional := s.regional.Catalog()
	state := regional.State()
	if _, shared, _ := s.nodes.Find(t); kind == storage.ResourceNotFound || t.Strong.Serves(s.region) && shared == nil {
		// The table is fenced or released, which this node's catalog may not show yet.
		ctx, cancel := context.WithDeadline(ctx, wait.deadline())
		defer cancel()
		err := regional.Refresh(ctx)
		if state = regional.State(); err == nil && kind == storage.ResourceNotFound {
			state, err = regional.Await(ctx, func(s *catalog.State) bool {
				now, ok := s.TableByID(t.ID)
				return !ok || now.Moving() == nil || !now.CuttingOver()
			})
			if err == nil && stillMoving(state, t) {
				if err = ctx.Err(); err == nil {
					return errNotSwitched
				}
			}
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

func stillMoving(state *catalog.State, t *catalog.Table) bool {
	now, ok := state.TableByID(t.ID)
	return ok && now.Moving() != nil && !now.Local() && now.Status != catalog.Deleting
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
	for wait := (cutOverWait{}); ; loop.Sleep(ctx, liftInterval) {
		r, shared, err := s.routerFor(t)
		if err == nil {
			if out, err = do(r, shared); err == nil {
				return out, nil
			}
		}
		if err = s.redirect(ctx, t, err, &wait); err == nil {
			return do(s.Router, t)
		} else if !errors.Is(err, errNotSwitched) {
			return out, err
		}
	}
}

// redirectAll repeats the commands that a cut-over has refused, in the region if their tables have moved there.
func (s *Store) redirectAll(ctx context.Context, cmds []router.TableCommand, outcomes []router.Outcome, wait *cutOverWait) {
	var moved, stayed []router.TableCommand
	var movedAt, stayedAt []int
	for i, c := range cmds {
		err := fenceError(&outcomes[i].Result, outcomes[i].Err)
		if err == nil || c.Table.Local() {
			continue
		}
		if outcomes[i] = (router.Outcome{Err: s.redirect(ctx, c.Table, err, wait)}); outcomes[i].Err == nil {
			moved, movedAt = append(moved, c), append(movedAt, i)
		} else if errors.Is(outcomes[i].Err, errNotSwitched) {
			stayed, stayedAt = append(stayed, c), append(stayedAt, i)
		}
	}
	for i, out := range s.Router.ExecuteAll(ctx, moved) {
		outcomes[movedAt[i]] = out
	}
	if len(stayed) > 0 {
		loop.Sleep(ctx, liftInterval)
		for i, out := range s.executeAll(ctx, stayed, wait) {
			outcomes[stayedAt[i]] = out
		}
	}
}

// clusterEvents reads stream records in a multi-region cluster. Releasing a moved table closes
// its shards there, but they continue in the region, so a reader must not see them end.
func (s *Store) clusterEvents(ctx context.Context, l *embedded.Node, table string, p *catalog.Partition, req dispatch.EventsRequest) (journal.Events, error) {
	events, err := l.Router().Events(ctx, p, req)
	if n := len(events.Streams); err != nil || p.Retired() || n == 0 || events.Streams[n-1].End == 0 {
		return events, err
	}
	regional := s.regional.Catalog()
	if err := regional.Refresh(ctx); err != nil {
		return journal.Events{}, err
	}
	if t := regional.State().Tables[table]; t != nil && t.Local() {
		if moved := copyOf(t, p); moved != nil {
			return s.Router.Events(ctx, moved, req)
		}
	}
	return events, nil
}
