package group

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/keyspace"
)

// ErrPassed says that a peer has applied entries beyond the index of a Pin.
var ErrPassed = storage.Errorf(storage.Unavailable, "the peer has already applied later entries")

// Pin is a request for a snapshot of a peer at exactly one log index.
type Pin struct {
	group *Group
	index uint64
	// taken is closed once snapshot and err are set.
	taken    chan struct{}
	snapshot *keyspace.Snapshot
	err      error
}

// Pin asks for a snapshot at an index that the peer is at, or will reach. A peer has one pending Pin
// at a time. The caller must call Wait.
func (g *Group) Pin(index uint64) (*Pin, error) {
	p := &Pin{group: g, index: index, taken: make(chan struct{})}
	if !g.pin.CompareAndSwap(nil, p) {
		return nil, storage.Errorf(storage.Unavailable, "group %v: another snapshot is pending", g.opts.ID)
	}
	g.takePinned()
	return p, nil
}

// Wait returns the snapshot, which the caller must close.
func (p *Pin) Wait(ctx context.Context) (*keyspace.Snapshot, error) {
	ctx, cancel := p.group.untilStopped(ctx)
	defer cancel()
	if err := wait(ctx, p.taken); err != nil && p.group.pin.CompareAndSwap(p, nil) {
		return nil, err
	}
	<-p.taken
	return p.snapshot, p.err
}

// takePinned completes the pending Pin if the state has reached its index.
func (g *Group) takePinned() {
	p := g.pin.Load()
	if p == nil || g.opts.Machine.Meta().AppliedIndex < p.index || !g.pin.CompareAndSwap(p, nil) {
		return
	}
	defer close(p.taken)
	// A batch that began before the Pin was set is not cut at its index.
	if p.snapshot, p.err = g.opts.Machine.Snapshot(); p.err == nil && p.snapshot.Meta().AppliedIndex != p.index {
		p.snapshot.Close()
		p.snapshot, p.err = nil, ErrPassed
	}
}

// applyPinned is applyLocked, and stops in between to complete a pending Pin.
func (f *fsm) applyPinned(logs []*raft.Log) ([][]command.Result, error) {
	cut := len(logs)
	if p := f.group.pin.Load(); p != nil {
		if i := slices.IndexFunc(logs, func(l *raft.Log) bool { return l.Index == p.index }); i >= 0 {
			cut = i + 1
		}
	}
	results, err := f.applyLocked(logs[:cut])
	f.group.takePinned()
	if err != nil || cut == len(logs) {
		return results, err
	}
	rest, err := f.applyPinned(logs[cut:])
	return append(results, rest...), err
}

// PadTo makes a leader extend its log to an index with empty batches, if commands do not get it there.
func (g *Group) PadTo(index uint64) {
	g.padTo.Store(index)
	g.notify()
}

// padOnce makes a leader append an entry, unless it is already padding.
func (g *Group) padOnce() {
	if index, last := g.padTo.Load(), g.raft.LastIndex(); index <= last && g.padTo.CompareAndSwap(index, last+1) {
		g.notify()
	}
}

// pad proposes one batch for PadTo, and reports whether it did.
func (p *proposer) pad() bool {
	index := p.padTo.Load()
	if index <= p.raft.LastIndex() || !p.leadership.Load().ready || !p.gate.enter() {
		return false
	}
	defer p.gate.leave()
	if _, err := p.commit(nil); err != nil {
		p.padTo.CompareAndSwap(index, 0) // the pins time out
	}
	return true
}

// Withhold marks the peer's state as wrong. The mark lasts until the peer is closed.
func (g *Group) Withhold() { g.withheld.Store(true) }

// Withheld reports whether the peer's state is wrong, and so must not be read.
func (g *Group) Withheld() bool { return g.withheld.Load() }
