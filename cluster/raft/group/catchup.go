package group

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// A follower appends entries faster than it applies them, and Raft queues up to 128 batches of each
// group for the state machine. So the entries in that queue give up their data, and are read again,
// a chunk at a time, by a limited number of a node's groups. Nothing that Raft's main loop does waits
// for that limit, unless its queue is full, and a group with a slot waits for no other group.

const (
	// catchUpChunk is how many plain bytes are read again at a time. One entry may exceed it.
	catchUpChunk = 1 << 20
	// smallCatchUp is how many need no slot, so that a peer that lags a little does not wait.
	smallCatchUp = 64 << 10
)

// CatchUp keeps committed entries out of memory while they wait to be applied. The zero value does not.
type CatchUp struct {
	// Unload drops the data of an entry, and leaves its command.PlainSize as the length. Transport must restore
	// the data before it sends the entry. Unloaded reports whether Unload has done so.
	Unload   func(*raft.Log)
	Unloaded func(*raft.Log) bool
	// Slots is a semaphore that the groups of a node share. nil is no limit.
	Slots chan struct{}
}

func (c *CatchUp) isUnloaded(entry *raft.Log) bool { return c.Unloaded != nil && c.Unloaded(entry) }

// unloadQueued unloads an entry if it is committed, and others are to be applied before it.
func (g *Group) unloadQueued(entry *raft.Log) {
	select {
	case <-g.started:
	default:
		return
	}
	if entry.Index <= g.raft.CommitIndex() && entry.Index > g.opts.Machine.Meta().AppliedIndex+recentEntries {
		g.opts.CatchUp.Unload(entry)
	}
}

// nextChunk returns how many entries to apply next, and how many of their bytes are unloaded.
func (c *CatchUp) nextChunk(logs []*raft.Log) (n, bytes int) {
	for ; n < len(logs) && bytes < catchUpChunk; n++ {
		if c.isUnloaded(logs[n]) {
			bytes += len(logs[n].Data)
		}
	}
	return n, bytes
}

// awaitSlot waits until a chunk may be read again, or the group stops. A log-only peer reads nothing.
func (g *Group) awaitSlot(bytes int) (release func()) {
	if slots := g.opts.CatchUp.Slots; slots != nil && bytes > smallCatchUp && !g.opts.LogOnly {
		select {
		case slots <- struct{}{}:
			return func() { <-slots }
		case <-g.stopping:
		}
	}
	return func() {}
}

// withData returns entries with their data. It does not change logs, which Raft keeps for longer.
func (g *Group) withData(logs []*raft.Log) ([]*raft.Log, error) {
	unloaded := g.opts.CatchUp.isUnloaded
	if !slices.ContainsFunc(logs, unloaded) {
		return logs, nil
	}
	logs = slices.Clone(logs)
	for i, entry := range logs {
		if !unloaded(entry) {
			continue
		}
		logs[i] = new(raft.Log)
		if err := g.opts.Log.GetLog(entry.Index, logs[i]); err != nil {
			return nil, fmt.Errorf("group %v: read entry %d: %w", g.opts.ID, entry.Index, err)
		}
		if logs[i].Term != entry.Term {
			return nil, fmt.Errorf("group %v: committed entry %d has been replaced", g.opts.ID, entry.Index)
		}
	}
	return logs, nil
}
