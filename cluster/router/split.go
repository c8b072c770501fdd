package router

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// A split takes effect in the parent's log before the catalog publishes it. The parent's refusal
// proves that it has, so the router follows the intent in its cached catalog to the children.
//
// Resending a refused command is safe. The parent looks up its sessions before it checks the range,
// and the dispatcher keeps asking the parent until it answers. A refusal therefore means that no
// attempt was applied there, and none can be any more.

// splits holds what the router knows about splits beyond the catalog. The zero value is ready to use.
type splits struct {
	// committed is the set of unpublished splits whose parent has refused a request. Its key is the
	// left child's GroupID, which distinguishes an intent from an earlier, canceled one.
	committed sync.Map
	// refreshing is set while a catalog refresh is in flight.
	refreshing atomic.Bool
}

func (s *splits) isCommitted(p *catalog.Partition) bool {
	if !p.Splitting() {
		return false
	}
	_, ok := s.committed.Load(p.Split.Left)
	return ok
}

// prune forgets the splits that are no longer in progress.
func (s *splits) prune(state *catalog.State) {
	for left := range s.committed.Range {
		if state.Pending[left.(cluster.GroupID)] == nil {
			s.committed.Delete(left)
		}
	}
}

var errOldMap = storage.Errorf(storage.Unavailable, "the partition map is out of date")

// reroute handles a partition's refusal of a key in its range. If it returns nil, the next lookup
// finds another partition.
func (r *Router) reroute(ctx context.Context, refused *catalog.Partition) error {
	explains := func(s *catalog.State) bool {
		p := recordOf(s, refused.Group)
		return p == nil || p.Split != nil || !bytes.Equal(p.Lo, refused.Lo) || !bytes.Equal(p.Hi, refused.Hi)
	}
	state := r.catalog.State()
	if !explains(state) {
		r.refresh()
		ctx, cancel := context.WithTimeout(ctx, staleFor)
		defer cancel()
		wait := trace.BeginWait(ctx, trace.Reroute)
		var err error
		state, err = r.catalog.Await(ctx, explains)
		if wait.End(err); err != nil {
			return errOldMap
		}
	}
	if p := state.Groups[refused.Group]; p != nil && p.Splitting() && !r.splits.isCommitted(p) {
		r.splits.prune(r.catalog.State())
		r.splits.committed.Store(p.Split.Left, struct{}{})
	}
	return nil
}

// refresh asks the catalog's leader for the newest revision, so that this node need not wait for a
// heartbeat to learn it. It does not block, because the revision can also arrive without a quorum.
func (r *Router) refresh() {
	if !r.splits.refreshing.CompareAndSwap(false, true) {
		return
	}
	r.background.run(func(ctx context.Context) {
		defer r.splits.refreshing.Store(false)
		ctx, cancel := context.WithTimeout(ctx, staleFor)
		defer cancel()
		_ = r.catalog.Refresh(ctx) // reroute reports a catalog that stays behind
	})
}

// recordOf returns the record of a group, which may be an unpublished child, or nil.
func recordOf(s *catalog.State, id cluster.GroupID) *catalog.Partition {
	if p := s.Groups[id]; p != nil {
		return p
	}
	return s.Pending[id]
}

// owners returns t with the children in place of each partition that is known to have split.
func (r *Router) owners(s *catalog.State, t *catalog.Table) *catalog.Table {
	if len(s.Pending) == 0 || !slices.ContainsFunc(t.Partitions, r.splits.isCommitted) {
		return t
	}
	view := *t
	view.Partitions = nil
	for _, p := range t.Partitions {
		if r.splits.isCommitted(p) {
			view.Partitions = append(view.Partitions, s.Pending[p.Split.Left], s.Pending[p.Split.Right])
		} else {
			view.Partitions = append(view.Partitions, p)
		}
	}
	return &view
}

// owner returns p, or its child that contains key if p is known to have split.
func (r *Router) owner(s *catalog.State, p *catalog.Partition, key []byte) *catalog.Partition {
	switch {
	case !r.splits.isCommitted(p):
		return p
	case bytes.Compare(key, p.Split.Key) < 0:
		return s.Pending[p.Split.Left]
	default:
		return s.Pending[p.Split.Right]
	}
}

// target addresses a partition for the dispatcher.
func (r *Router) target(p *catalog.Partition) dispatch.Target {
	starting := p.Parent != 0 && r.catalog.State().Pending[p.Group] != nil
	return dispatch.Target{Group: p.Group, Peers: p.Peers, Starting: starting, Directory: r}
}

// Peers implements dispatch.Directory with the cached catalog.
func (r *Router) Peers(id cluster.GroupID) ([]cluster.PeerID, bool) {
	p := recordOf(r.catalog.State(), id)
	if p == nil {
		return nil, false
	}
	return p.Peers, true
}

// atOwner calls read with the partition that owns key, and again with its successor after a refusal.
func atOwner[T any](ctx context.Context, r *Router, t *catalog.Table, key []byte, read func(dispatch.Target) (T, error)) (T, error) {
	var none T
	for {
		p, err := r.find(t, key)
		if err != nil {
			return none, err
		}
		found, err := read(r.target(p))
		if !isRefusal(err) {
			return found, err
		}
		if err := r.reroute(ctx, p); err != nil {
			return none, err
		}
	}
}

func isRefusal(err error) bool { return storage.KindOf(err) == storage.WrongPartition }

func isMisrouted(out Outcome) bool {
	return isRefusal(out.Err) || out.Result.Err != nil && out.Result.Err.Kind == storage.WrongPartition
}

// followsSplits reports whether a command concerns one key. The others concern several or all keys
// of a partition, and one child's answer would pass for that of both.
func (c TableCommand) followsSplits() bool {
	switch c.Command.Kind {
	case command.Put, command.Update, command.Delete, command.Check, command.Merge, command.Forget, command.Tend,
		command.Commit, command.Resolve, command.Finish, command.CancelToken, command.ReopenToken, command.ClaimToken, command.RevokeClaim:
		return c.Group == 0
	}
	return false
}

// destination returns the partition that a command is sent to.
func (r *Router) destination(c TableCommand) (*catalog.Partition, error) {
	if c.Group == 0 {
		return r.find(c.Table, c.Command.Key)
	}
	if p := recordOf(r.catalog.State(), c.Group); p != nil {
		return p, nil
	}
	if _, err := r.find(c.Table, nil); err != nil {
		return nil, err
	}
	return nil, storage.Errorf(storage.WrongPartition, "partition %v no longer exists", c.Group)
}
