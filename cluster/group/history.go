package group

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// inFlight is how many entries of a leader may be uncommitted at a time: its batches, and
// before them what raft begins a term with, or among them a change of members.
func (g *Group) inFlight() uint64 {
	if g.opts.Tuning.CrossRegion {
		return pipelineDepth + 1
	}
	return 2
}

// committed is up to where the log of this peer is known to be committed. After a start
// that is more than has been applied: a leader had to commit an entry before it could
// append others of its term behind it.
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

// errOvertaken is what raft is told after ApplyRest.
var errOvertaken = errors.New("the rest of the log was applied without raft")

// ApplyRest applies all that is left in the log, committed or not. It is for a peer whose
// group has another history, before its state is read: raft must have no more of it, until
// the group is started anew on another state.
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
