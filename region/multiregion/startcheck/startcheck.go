// Package startcheck makes a region compare its state with the other regions after all its nodes have started,
// because their disks may have been restored from snapshots. Requests wait for that, but only for a few
// seconds. See docs/design/replica-lifecycle.md.
package startcheck

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// holdLimit is how long requests wait for other regions. An isolated region must stay usable.
const holdLimit = 5 * time.Second

// Service is one node's check. It is kept only in memory, since a restore would bring back a stored result.
type Service struct {
	env   *service.Env
	users Users

	// state is nil once nothing is left to confirm.
	state atomic.Pointer[state]
	// since is the time of the first batch that this node has proposed.
	since atomic.Uint64
	// start is command.Batch.Start, or 0 until this node has received or chosen one.
	start atomic.Uint64
	// progress wakes run.
	progress chan struct{}

	mu            sync.Mutex // serializes the changes of state, and guards confirmations
	confirmations map[string]*confirmations
}

// Users is an identity store that other regions may share.
type Users interface {
	// Exists reports whether this region has a store.
	Exists() bool
	// Confirm fetches the changes of another region, if that shares the store.
	Confirm(ctx context.Context, region string) error
}

// state is immutable.
type state struct {
	// prepared says that the node has joined its region, and has asked the other nodes.
	prepared bool
	// tables has the IDs of the global tables at the start. It is nil until the region has had a quorum.
	tables map[string]bool
	// pending is what each source has yet to confirm.
	pending map[string]pending
	// expired says that requests no longer wait.
	expired bool
	// confirmedByPeer says that another node of the region has finished its check, so the region was not restored since.
	confirmedByPeer bool
	// changed is closed when the state is replaced.
	changed chan struct{}
}

// pending is what a source has yet to confirm. A source is a linked region, or strongTables.
type pending struct {
	// access stands for users, keys and each replica's policies, tags and deletion protection.
	access bool
	// tables has the IDs of the tables whose rollback check has not passed, or that are being backfilled after a rollback.
	tables map[string]bool
	reason string
}

// strongTables is the source that stands for the multi-region clusters.
const strongTables = ""

// New returns a service whose hooks may be called before its Feature.
func New() *Service {
	s := &Service{progress: make(chan struct{}, 1), confirmations: map[string]*confirmations{}}
	s.state.Store(&state{changed: make(chan struct{})})
	return s
}

// Feature exports s. It must precede the feature that calls UseUsers.
func (s *Service) Feature(env *service.Env) (service.Service, error) {
	s.env = env
	nodeMethod.HandleFunc(env.Node().Transport(), s.serveNode)
	return service.Service{Prepare: s.prepare, Run: s.run, AdmitWrite: s.admitWrite, Problems: s.problems, Exports: []any{s}}, nil
}

// UseUsers adds the identity store to the check. Call it before the node starts.
func (s *Service) UseUsers(u Users) { s.users = u }

func (s *Service) catalog() *catalog.Catalog { return s.env.Node().Catalog() }

// update replaces the state with a changed copy, or with nil if nothing is left to confirm.
func (s *Service) update(change func(*state)) *state {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.state.Load()
	if old == nil {
		return nil
	}
	next := new(*old)
	next.changed = make(chan struct{})
	change(next)
	if next.pending = s.remainingLocked(next); next.tables != nil && len(next.pending) == 0 {
		next = nil
	}
	s.state.Store(next)
	close(old.changed)
	return next
}

func (st *state) holdsRequests() bool {
	if st == nil || !st.prepared || st.expired {
		return false
	}
	for _, p := range st.pending {
		if p.access {
			return true
		}
	}
	return false
}

// unconfirmed reports whether a global table may have lost writes.
func (st *state) unconfirmed(tableID string) bool {
	if st == nil || st.tables == nil {
		return st != nil
	}
	for _, p := range st.pending {
		if p.tables[tableID] {
			return true
		}
	}
	return false
}

// holdsWrites does not expire before the region has a quorum, or the first writes after that would be unchecked.
func (st *state) holdsWrites(tableID string) bool {
	return st.unconfirmed(tableID) && !st.released()
}

// released reports whether the time for the check is over.
func (st *state) released() bool { return st.confirmedByPeer || st.expired && st.tables != nil }

// await waits while the state holds a request, and reports whether it has stopped doing so.
func (s *Service) await(ctx context.Context, holds func(*state) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, holdLimit+time.Second)
	defer cancel()
	for st := s.state.Load(); holds(st); st = s.state.Load() {
		select {
		case <-st.changed:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// AwaitAccess delays a request while the users and policies that would authorize it are being confirmed.
func (s *Service) AwaitAccess(ctx context.Context) error {
	if s.state.Load().holdsRequests() && !s.await(ctx, (*state).holdsRequests) {
		return unavailable("This region has restarted, and is comparing its users and policies with the other regions. Try again.")
	}
	return nil
}

// admitWrite delays a write to a global table until the other replicas have checked this one.
func (s *Service) admitWrite(ctx context.Context, t *catalog.Table) error {
	if st := s.state.Load(); st == nil || !replicated(t) || !st.unconfirmed(t.ID) {
		return nil
	}
	var refusal error
	holds := func(st *state) bool {
		if latest, ok := s.catalog().State().TableByID(t.ID); ok {
			refusal = globaltable.RefillError(latest, s.env.Region)
		}
		return refusal == nil && st.holdsWrites(t.ID)
	}
	if !s.await(ctx, holds) {
		return unavailable("This region has restarted, and takes no writes to global tables until most of its nodes are running. Start them, or write to another region.")
	}
	return refusal
}

// HoldsExpiry reports whether TTL must leave a table alone, because its items may be outdated.
func (s *Service) HoldsExpiry(t *catalog.Table) bool {
	return replicated(t) && (s.state.Load().holdsWrites(t.ID) || globaltable.Refilling(t.Global, s.env.Region))
}

// UnconfirmedSince implements node.Config.UnconfirmedSince. Another node's word does not count here, because
// the nodes of one partition may have been restored without the others.
func (s *Service) UnconfirmedSince(group cluster.GroupID, now hlc.Timestamp) (since hlc.Timestamp, start uint64) {
	st := s.state.Load()
	if st == nil {
		return 0, 0
	}
	s.since.CompareAndSwap(0, uint64(now))
	if st.tables != nil { // before that, the groups may be running while the node is still being opened
		// The catalog learns of a split's children late.
		if p := s.catalog().State().Groups[group]; p != nil && !st.unconfirmed(p.TableID) {
			return 0, 0
		}
	}
	return hlc.Timestamp(s.since.Load()), s.start.Load()
}

func replicated(t *catalog.Table) bool { return t.Global != nil && t.Strong == nil }

// unavailable is an error that SDKs retry, and whose text clients see.
type unavailable string

func (e unavailable) Error() string         { return string(e) }
func (e unavailable) ClientMessage() string { return string(e) }
func (e unavailable) Unwrap() error         { return storage.Errorf(storage.Unavailable, "%s", string(e)) }

func (s *Service) problems(l *problem.List) {
	st := s.state.Load()
	if st == nil || !st.expired || st.confirmedByPeer {
		return
	}
	for _, source := range slices.Sorted(maps.Keys(st.pending)) {
		p := st.pending[source]
		if tables := s.servingTables(p); p.access || len(tables) > 0 {
			l.Add(problem.StateUnconfirmed, problem.Subject{RemoteRegion: source},
				"this region has restarted and could not compare its state with %s, so it would not notice a restore from old disks", describe(source)).
				Tables(tables...).Detail(p.reason)
		}
	}
}

// servingTables names the unconfirmed tables that serve clients.
func (s *Service) servingTables(p pending) (names []string) {
	state := s.catalog().State()
	for id := range p.tables {
		if t, ok := state.TableByID(id); ok && t.Status != catalog.Creating {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return names
}

func describe(source string) string {
	if source == strongTables {
		return "the other regions of its strong tables"
	}
	return "region " + source
}
