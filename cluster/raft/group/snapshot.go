package group

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

var (
	errNoCheckpoint = errors.New("group: no checkpoint function is configured")
	errOutOfBand    = errors.New("group: snapshots are received out of band")
)

// snapshotStore shows raft the one snapshot that there is: the machine as it
// stands. Listing it costs nothing, so raft starts from the applied index, and
// opening it pins a consistent view that package host can send.
type snapshotStore struct {
	machine *machine.Partition
	// forgetful is the log, for Faults.ReplayLog.
	forgetful Log
	// appliedBytes is the stored size of the entries applied since the start.
	appliedBytes atomic.Uint64
	// mergeHeadroom is how far replicated writes may exceed writeLimit, so that clients cannot starve them.
	mergeHeadroom atomic.Uint64
	// writeLimit is the lowest pacing.limit in force, or 0. refused is set when a write exceeds it.
	writeLimit atomic.Uint64
	refused    atomic.Bool
	// outgrown is set from when a retention exceeds its limit until a follower has caught up.
	outgrown atomic.Bool

	mu struct {
		sync.Mutex
		open     map[*openSnapshot]struct{}
		retained map[*retention]struct{}
	}
}

// openSnapshot is a view that raft has opened in order to have it sent. While
// it is open the log keeps every entry after it, within a limit (retain.go).
type openSnapshot struct {
	*keyspace.Snapshot
	retention retention
	// usable ends when the log no longer continues the snapshot.
	usable context.Context
	store  *snapshotStore
	once   sync.Once
	// refs and taken are guarded by the store's mutex. refs counts raft and the
	// sender, taken says that it has its sender.
	refs  int
	taken bool
}

func newSnapshotStore(m *machine.Partition) *snapshotStore {
	s := &snapshotStore{machine: m}
	s.mu.open = make(map[*openSnapshot]struct{})
	s.mu.retained = make(map[*retention]struct{})
	return s
}

// List implements raft.SnapshotStore.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	meta := s.machine.Meta()
	if meta.AppliedIndex == 0 {
		return nil, nil
	}
	shown := snapshotMeta(meta)
	if s.forgetful != nil {
		if err := s.forget(shown); err != nil {
			return nil, err
		}
	}
	return []*raft.SnapshotMeta{shown}, nil
}

// forget makes a snapshot look as if it ended where the log begins.
func (s *snapshotStore) forget(shown *raft.SnapshotMeta) error {
	first, err := s.forgetful.FirstIndex()
	if err != nil || first == 0 || first >= shown.Index {
		return err
	}
	var entry raft.Log
	if err := s.forgetful.GetLog(first, &entry); err != nil {
		return err
	}
	shown.Index, shown.Term = first, entry.Term
	return nil
}

// Open implements raft.SnapshotStore. What it returns may be newer than what
// List did: the log has every entry after it.
func (s *snapshotStore) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	view, err := s.machine.Snapshot()
	if err != nil {
		return nil, nil, fmt.Errorf("group: open snapshot: %w", err)
	}
	snap := &openSnapshot{Snapshot: view, store: s, refs: 1}
	index := view.Meta().AppliedIndex
	snap.retention = retention{index: index, firstIndex: index, firstBytes: s.appliedBytes.Load()}
	snap.usable, snap.retention.cancel = context.WithCancelCause(context.Background())
	s.mu.Lock()
	s.mu.open[snap], s.mu.retained[&snap.retention] = struct{}{}, struct{}{}
	s.mu.Unlock()
	return snapshotMeta(view.Meta()), snap, nil
}

// Create implements raft.SnapshotStore. Nothing is ever written to the sink.
func (s *snapshotStore) Create(_ raft.SnapshotVersion, index, _ uint64, _ raft.Configuration, _ uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return snapshotSink{id: snapshotID(index)}, nil
}

// take finds a snapshot at an index that has no sender yet. Two that raft has
// opened for two peers at one index are alike, but each has one reader at a time.
func (s *snapshotStore) take(index uint64) (*openSnapshot, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for snap := range s.mu.open {
		if !snap.taken && snap.Meta().AppliedIndex == index {
			snap.taken = true
			snap.refs++
			return snap, true
		}
	}
	return nil, false
}

func (s *snapshotStore) release(snap *openSnapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if snap.refs--; snap.refs == 0 {
		delete(s.mu.open, snap)
		delete(s.mu.retained, &snap.retention)
		snap.Snapshot.Close()
	}
}

// giveBack ends a take, so that an interrupted transfer can take the snapshot again.
func (s *snapshotStore) giveBack(snap *openSnapshot) {
	s.mu.Lock()
	snap.taken = false
	s.mu.Unlock()
	s.release(snap)
}

// Read implements io.Reader for raft, which never reads: the state travels out
// of band.
func (s *openSnapshot) Read([]byte) (int, error) { return 0, io.EOF }

// Close is raft's.
func (s *openSnapshot) Close() error {
	s.once.Do(func() { s.store.release(s) })
	return nil
}

// Transfer is one attempt to send a snapshot to a follower.
type Transfer struct {
	group *Group
	open  *openSnapshot
	stop  func()
}

// BeginTransfer takes the snapshot that raft has opened at an index and asks to be sent to a peer.
// The context that it returns also ends when the log no longer continues the snapshot. The caller
// must call Release.
func (g *Group) BeginTransfer(ctx context.Context, index uint64) (*Transfer, context.Context, error) {
	snap, ok := g.snapshots.take(index)
	if !ok {
		return nil, nil, storage.Errorf(storage.Internal, "group %v: no snapshot is open at index %d", g.opts.ID, index)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(snap.usable, func() { cancel(context.Cause(snap.usable)) })
	return &Transfer{group: g, open: snap, stop: func() { stop(); cancel(nil) }}, ctx, nil
}

// Snapshot returns what is to be sent. It is valid until Release.
func (t *Transfer) Snapshot() *keyspace.Snapshot { return t.open.Snapshot }

// Release ends the attempt.
func (t *Transfer) Release() {
	t.stop()
	t.group.snapshots.giveBack(t.open)
}

func snapshotID(index uint64) string { return "applied-" + strconv.FormatUint(index, 10) }

func snapshotMeta(m layout.Meta) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version:            raft.SnapshotVersionMax,
		ID:                 snapshotID(m.AppliedIndex),
		Index:              m.AppliedIndex,
		Term:               m.AppliedTerm,
		Configuration:      raft.DecodeConfiguration(m.Config),
		ConfigurationIndex: m.ConfigIndex,
	}
}

type snapshotSink struct{ id string }

func (s snapshotSink) ID() string                { return s.id }
func (s snapshotSink) Write([]byte) (int, error) { return 0, errOutOfBand }
func (s snapshotSink) Close() error              { return nil }
func (s snapshotSink) Cancel() error             { return nil }

// checkpointed is the raft.FSMSnapshot: there is nothing to write, only to
// wait until what was applied is durable. Raft cuts the log after that.
type checkpointed struct{ group *Group }

func (c checkpointed) Persist(raft.SnapshotSink) error {
	ctx, cancel := c.group.untilStopped(context.Background())
	defer cancel()
	if err := c.group.opts.Checkpoint(ctx); err != nil {
		return fmt.Errorf("wait for a checkpoint: %w", err)
	}
	return nil
}

func (c checkpointed) Release() {}
