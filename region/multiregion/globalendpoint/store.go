package globalendpoint

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

var errNotRun error = storage.Errorf(storage.ReadOnly, "The transaction has not run in this region.")

type visitKey struct{}

// visit is the state of a request on items in one region.
type visit struct {
	// home is the signed region.
	home  string
	route route

	// The rest is about the current attempt. The statements of a batch run concurrently.
	epoch                   *command.ClientEpoch
	refused, mayHaveWritten atomic.Bool
}

func withVisit(r *http.Request, home string, from route) *http.Request {
	return r.WithContext(auth.AcceptRegion(context.WithValue(r.Context(), visitKey{}, &visit{home: home, route: from}), home))
}

// SignedRegion returns that of a request on items that has come through the global endpoint, or else "". r may be nil.
func SignedRegion(r *http.Request) string {
	if r == nil || visitOf(r.Context()) == nil {
		return ""
	}
	return visitOf(r.Context()).home
}

func (v *visit) begin(epoch *command.ClientEpoch) {
	v.epoch = epoch
	v.refused.Store(false)
}

// refusedWhole reports whether a fence has refused a part of the request, and no other part has changed anything.
func (v *visit) refusedWhole() bool { return v.refused.Load() && !v.mayHaveWritten.Load() }

// The methods below accept a nil visit, which is that of a request to the ordinary port.

func visitOf(ctx context.Context) *visit {
	v, _ := ctx.Value(visitKey{}).(*visit)
	return v
}

// epochFor returns nil for a strong table, which has no fences, and whose cluster may have a lower version.
func (v *visit) epochFor(t *catalog.Table) *command.ClientEpoch {
	if v == nil || t.Global == nil || t.Strong != nil {
		return nil
	}
	return v.epoch
}

func (v *visit) reading(ctx context.Context, t *catalog.Table, consistent bool) context.Context {
	if e := v.epochFor(t); e != nil && consistent {
		return dispatch.WithEpoch(ctx, e)
	}
	return ctx
}

func (v *visit) noteRead(err error) {
	if v != nil && storage.KindOf(err) == storage.ReadOnly {
		v.refused.Store(true)
	}
}

// noteWrite reports whether a fence has refused a write.
func (v *visit) noteWrite(res *command.Result, err error) (refused bool) {
	switch {
	case v == nil:
	case storage.KindOf(err) == storage.ReadOnly, err == nil && res.Err != nil && res.Err.Kind == storage.ReadOnly:
		v.refused.Store(true)
		return true
	default:
		v.mayHaveWritten.Store(true)
	}
	return false
}

// Store gives the reads and writes of the global endpoint their epoch, and notes which of them a fence refuses.
type Store struct{ items.Store }

// Get implements items.Store.
func (s Store) Get(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (item.Encoded, error) {
	v := visitOf(ctx)
	found, err := s.Store.Get(v.reading(ctx, t, consistent), t, key, consistent)
	v.noteRead(err)
	return found, err
}

// GetAll implements items.Store.
func (s Store) GetAll(ctx context.Context, keys []router.TableKey) ([]layout.Record, error) {
	v := visitOf(ctx)
	if v != nil && v.route.Replay { // a transaction that only reads has nothing to repeat
		return nil, errNotRun
	}
	if i := slices.IndexFunc(keys, func(k router.TableKey) bool { return v.epochFor(k.Table) != nil }); i >= 0 {
		ctx = v.reading(ctx, keys[i].Table, true)
	}
	found, err := s.Store.GetAll(ctx, keys)
	v.noteRead(err)
	return found, err
}

// Page implements items.Store.
func (s Store) Page(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	v := visitOf(ctx)
	page, err := s.Store.Page(v.reading(ctx, t, consistent), t, req, consistent)
	v.noteRead(err)
	return page, err
}

// Execute implements items.Store.
func (s Store) Execute(ctx context.Context, t *catalog.Table, cmd *command.Command) (command.Result, error) {
	v := visitOf(ctx)
	cmd.Epoch = v.epochFor(t)
	res, err := s.Store.Execute(ctx, t, cmd)
	v.noteWrite(&res, err)
	return res, err
}

// ExecuteAll implements items.Store. If a fence refuses only some writes of a batch, the client gets them back as unprocessed.
func (s Store) ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome {
	v := visitOf(ctx)
	v.stamp(cmds)
	outcomes := s.Store.ExecuteAll(ctx, cmds)
	var refused []int
	for i := range outcomes {
		if v.noteWrite(&outcomes[i].Result, outcomes[i].Err) {
			refused = append(refused, i)
		}
	}
	if len(refused) < len(outcomes) {
		for _, i := range refused {
			outcomes[i] = router.Outcome{Err: storage.Errorf(storage.Unavailable, "the clients of region %s are moving", v.home)}
		}
	}
	return outcomes
}

// Transact implements items.Store.
func (s Store) Transact(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (command.Result, error) {
	v := visitOf(ctx)
	if v != nil && v.route.Replay {
		return s.replay(ctx, cmds, token)
	}
	v.stamp(cmds)
	res, err := s.Store.Transact(ctx, cmds, token)
	v.noteWrite(&res, err)
	return res, err
}

func (s Store) replay(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (res command.Result, err error) {
	found := false
	if token != nil {
		res, found, err = s.ReplayOrCancel(ctx, cmds, token)
	}
	if !found {
		err = cmp.Or(err, errNotRun)
	}
	return res, err
}

func (v *visit) stamp(cmds []router.TableCommand) {
	for _, c := range cmds {
		c.Command.Epoch = v.epochFor(c.Table)
	}
}
