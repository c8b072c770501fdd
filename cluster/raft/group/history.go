package group

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// inFlight returns how many entries of a leader may be uncommitted at once: its batches, plus either the no-op that
// starts a Raft term or a membership change.
func (g *Group) inFlight() uint64 {
	if g.opts.Tuning.CrossRegion {
		return pipelineDepth + 1
	}
	return 2
}

// committed returns the index up to which this peer's log is known to be committed. After a restart that can exceed
// the applied index: a leader had to commit an entry before it could append more than inFlight further entries in
// its term.
func (g *Group) committed() uint64 {
	known := g.opts.Machine.Meta().AppliedIndex
	select {
	case <-g.started:
		known = max(known, g.raft.CommitIndex())
	default:
	}
	index, err := g.opts.Log.LastIndex()
	if err != nil || index <= known+g.inFlight() {
		return known
	}
	var last, earlier raft.Log
	err = errors.Join(g.opts.Log.GetLog(index, &last), g.opts.Log.GetLog(index-g.inFlight(), &earlier))
	if err != nil || last.Term != earlier.Term {
		return known
	}
	return earlier.Index
}

// errOvertaken is the error that Raft gets after ApplyRest.
var errOvertaken = errors.New("the rest of the log was applied without raft")

// ApplyRest applies all remaining log entries, committed or not. Call it before reading the state of a peer whose
// history has diverged from its group's. Raft cannot apply entries afterwards, until the group is restarted with
// another state.
func (g *Group) ApplyRest() error {
	if g.Withheld() {
		return fmt.Errorf("group %v: the state of this peer is wrong", g.opts.ID)
	}
	g.applying.Lock()
	defer g.applying.Unlock()
	g.overtaken = true
	last, err := g.opts.Log.LastIndex()
	if err != nil {
		return fmt.Errorf("group %v: apply the rest of the log: %w", g.opts.ID, err)
	}
	f := &fsm{group: g}
	for index := g.opts.Machine.Meta().AppliedIndex + 1; index <= last; index++ {
		entry := new(raft.Log)
		if err := g.opts.Log.GetLog(index, entry); err != nil {
			return fmt.Errorf("group %v: apply the rest of the log: entry %d: %w", g.opts.ID, index, err)
		}
		if entry.Type != raft.LogCommand && entry.Type != raft.LogConfiguration {
			continue // as raft does
		}
		if _, err := f.applyLocked([]*raft.Log{entry}); err != nil {
			return err
		}
	}
	return nil
}
