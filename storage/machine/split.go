package machine

import (
	"bytes"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A split divides a partition in place. Whatever is stored under an item's key stays where it is
// and belongs to the child whose range has that key. The commit writes only what is stored per group.
//
// The children need exact counts, and apply must not scan. So PrepareSplit starts to sum the changes
// left of the key, the leader counts that half in the background, and CommitSplit adds the two.

// applySplit executes a Split command.
func (a *applier) applySplit(req *command.SplitRequest, res *command.Result) error {
	m := &a.meta
	var status command.SplitStatus
	switch {
	case m.Retired() && m.Split.Left == req.Left:
		status = command.SplitCommitted
	case m.Retired() || req.Left <= m.CanceledSplit:
		status = command.SplitCanceled
	case req.Op == command.CancelSplit:
		m.CanceledSplit, status = req.Left, command.SplitCanceled
		if m.Split != nil && m.Split.Left <= req.Left {
			m.Split = nil
		}
	default:
		if res.Err = a.checkSplit(req); res.Err != nil {
			return nil
		}
		status = a.splitBlocker()
	}
	switch {
	case status != 0:
	case req.Op == command.PrepareSplit:
		a.prepareSplit(req)
		status = command.SplitPrepared
	case !isAttempt(m.Split, req) || m.Split.PreparedIndex != req.Count.PreparedIndex:
		status = command.SplitStale
	default:
		return a.commitSplit(&req.Count, res)
	}
	res.Seq = uint64(status)
	return nil
}

func isAttempt(s *layout.Split, req *command.SplitRequest) bool {
	return s != nil && s.Left == req.Left && s.Right == req.Right && bytes.Equal(s.Key, req.Key)
}

func (a *applier) checkSplit(req *command.SplitRequest) *storage.Error {
	m := &a.meta
	switch {
	case req.Left <= m.Group || req.Right <= m.Group || req.Left == req.Right:
		return storage.Validationf("group %d cannot split into groups %d and %d", m.Group, req.Left, req.Right)
	case !isInnerKey(m, req.Key):
		return storage.Validationf("the split key is not inside the partition")
	case m.HasLocalIndex() && len(req.Key) > layout.HashSize:
		return storage.Validationf("the item collections of a table with a local secondary index cannot be split")
	}
	return nil
}

// isInnerKey reports whether key divides the partition's range into two.
func isInnerKey(m *layout.Meta, key []byte) bool {
	return m.Contains(key) && !bytes.Equal(key, m.Lo) && len(key) <= command.MaxKeySize
}

// splitBlocker returns why the partition cannot split now, or 0.
func (a *applier) splitBlocker() command.SplitStatus {
	m := &a.meta
	switch {
	case a.locks.closed:
		return command.SplitClosed
	case a.fenced:
		return command.SplitFenced
	case m.Import != nil && !m.Import.Done:
		return command.SplitImporting
	case m.Settings != nil && !m.Settings.Backfilled || m.Counting():
		return command.SplitBackfilling
	case a.millis < m.UnkeyedTokensUntil:
		return command.SplitOldTokens
	}
	return 0
}

// prepareSplit starts an attempt unless it is in progress. It cancels all earlier attempts.
func (a *applier) prepareSplit(req *command.SplitRequest) {
	if isAttempt(a.meta.Split, req) {
		return
	}
	a.meta.CanceledSplit = req.Left - 1
	a.meta.Split = &layout.Split{
		Key: slices.Clone(req.Key), Left: req.Left, Right: req.Right,
		PreparedIndex: a.index, Delta: a.meta.ZeroTotals(),
	}
}

// unprepareSplit discards a preparation after a change that invalidates it. The attempt may be
// prepared again.
func (a *applier) unprepareSplit() {
	if !a.meta.Retired() {
		a.meta.Split = nil
	}
}

// perform is performEffect, and keeps the sum of the changes left of a prepared split.
func (a *applier) perform(key []byte, old *layout.Record, e effect, res *command.Result) error {
	s := a.meta.Split
	if s == nil || bytes.Compare(key, s.Key) >= 0 {
		return a.performEffect(key, old, e, res)
	}
	s.Delta.Add(new(a.meta.Totals()), -1)
	err := a.performEffect(key, old, e, res)
	s.Delta.Add(new(a.meta.Totals()), +1)
	return err
}

// commitSplit adds both children to the batch and retires the partition.
func (a *applier) commitSplit(count *command.SplitCount, res *command.Result) error {
	s := a.meta.Split
	halves, ok := divideTotals(&a.meta, &count.Totals)
	if !ok {
		res.Err = storage.Validationf("the count of the left half does not fit the partition's counts")
		return nil
	}
	children := [2]uint64{s.Left, s.Right}
	firstSeq, err := a.copyChangeLog(children)
	if err != nil {
		return err
	}
	bounds := [...][]byte{a.meta.Lo, s.Key, a.meta.Hi}
	for i, group := range children {
		child := a.childMeta(group, bounds[i], bounds[i+1])
		child.FirstSeq = firstSeq
		child.SetTotals(halves[i])
		layout.InitMeta(&a.batch, a.p.ks, child)
		a.positions.copyTo(&a.batch, a.p.ks, group)
	}
	a.recorder.Split(&a.batch, children, a.resolvedTime())
	a.retire()
	res.Seq, res.Applied = uint64(command.SplitCommitted), true
	return nil
}

// divideTotals returns the children's counts, given those of the left half at the preparation.
func divideTotals(m *layout.Meta, prepared *command.Totals) (halves [2]command.Totals, ok bool) {
	left, right := m.ZeroTotals(), m.Totals()
	if len(prepared.Indexes) != len(left.Indexes) {
		return halves, false
	}
	left.Add(prepared, +1)
	left.Add(&m.Split.Delta, +1)
	right.Add(&left, -1)
	negative := func(t command.Totals) bool {
		return min(t.Items, t.Bytes, t.Tombstones) < 0 ||
			slices.ContainsFunc(t.Indexes, func(x command.IndexTotal) bool { return min(x.Items, x.Bytes) < 0 })
	}
	return [2]command.Totals{left, right}, !negative(left) && !negative(right)
}

// childMeta returns what both children inherit. They start in the term of the commit, which tells
// apart the children of two histories of the parent.
func (a *applier) childMeta(group uint64, lo, hi []byte) layout.Meta {
	m := &a.meta
	child := layout.Meta{
		Group: group, Table: m.Table, Lo: lo, Hi: hi, Parent: m.Group,
		AppliedIndex: layout.InitialIndex, AppliedTerm: m.AppliedTerm, ConfigIndex: layout.InitialIndex, Config: m.Config,
		ClusterVersion: m.ClusterVersion, WallMillis: m.WallMillis, MaxTime: m.MaxTime, GCFloor: m.GCFloor, GCRounds: m.GCRounds, Unconfirmed: m.Unconfirmed,
		NextSeq: m.NextSeq, InheritedSeq: m.NextSeq - 1,
		Settings: m.Settings, Counts: m.Counts, IndexState: m.IndexState,
		// The numbering continues, so an item's stream records are in order across shards.
		FirstEvent: m.NextEvent, NextEvent: m.NextEvent,
	}
	if m.Settings != nil {
		journal.ConfigureStream(&child, m.Settings.Stream, a.millis)
	}
	journal.InheritCursors(&child, m)
	if m.Import != nil {
		child.Import = &command.ImportCursor{Done: true} // late batches must still be refused
	}
	return child
}

// retire gives up everything that the children have taken over.
func (a *applier) retire() {
	m := &a.meta
	m.Split.Index, m.Split.Term, m.Split.Delta = a.index, m.AppliedTerm, command.Totals{}
	m.SetTotals(m.ZeroTotals())
	journal.ConfigureStream(m, command.StreamSettings{}, a.millis)
	a.locks = locks{dirty: true}
	a.loaded = nil
	a.positions.removeAll("")
	a.tokens.keyed = tokenQueue{}
	for _, name := range a.consumerNames() {
		a.dropConsumer(name, new(command.Result))
	}
}

// commitBatch commits the working batch, and tells the registry if it splits or empties the partition.
func (a *applier) commitBatch() error {
	p := a.p
	if a.meta.Emptied && !p.meta.Load().Emptied && p.registry != nil {
		return p.registry.CommitEmptied(&a.batch, p.ks, p.group)
	}
	if p.registry != nil {
		p.registry.TrackEntries(&a.batch, p.ks, &a.meta)
	}
	if !a.meta.Retired() || p.retired.Load() {
		return p.engine.Commit(&a.batch)
	}
	// Readers are refused first, because a child may be written as soon as it is registered.
	p.retired.Store(true)
	if p.registry == nil {
		return p.engine.Commit(&a.batch)
	}
	return p.registry.CommitSplit(&a.batch, p.group, [2]uint64{a.meta.Split.Left, a.meta.Split.Right})
}

// admitRetired reports whether a retired partition executes a command. It refuses whatever would
// take it for the owner of its range.
func (a *applier) admitRetired(c *command.Command) bool {
	switch c.Kind {
	case command.Split, command.Trim, command.Cursor:
		return true
	case command.Journal:
		op := c.Journal.Op
		return op == command.JournalAdvance || op == command.JournalFinish || op == command.JournalDrop || op == command.JournalRemove
	case command.Configure:
		// The sender must still reach the children, so the command is refused nonetheless.
		a.adoptRetention(&c.Settings)
	}
	return false
}

// adoptRetention applies the only settings that matter to a retired partition.
func (a *applier) adoptRetention(s *command.Settings) {
	next := command.Settings{Backfilled: true}
	if a.meta.Settings != nil {
		next = *a.meta.Settings
	}
	if s.Epoch > next.Epoch {
		next.Epoch, next.Stream.RetentionMillis, next.ConflictRetentionMillis = s.Epoch, s.Stream.RetentionMillis, s.ConflictRetentionMillis
		next.ConflictLimit = s.ConflictLimit
		a.meta.Settings = &next
	}
}

func errRetired() *storage.Error {
	return storage.Errorf(storage.WrongPartition, "the partition has split")
}

// serving is usable for reads of the partition's range. They call it after reading too, because
// the children write to the same keys.
func (p *Partition) serving() error {
	if err := p.usable(); err != nil {
		return err
	}
	if p.retired.Load() {
		return errRetired()
	}
	return nil
}

// Drained reports whether the partition is retired and has no stream, cursor, conflict record or
// journal consumer left. It reads only memory.
func (p *Partition) Drained() bool {
	m := p.meta.Load()
	return m.Retired() && len(m.Streams) == 0 && m.FirstEvent == m.NextEvent && m.FirstConflict == m.NextConflict &&
		len(m.Cursors) == 0 && len(p.Journal().Consumers) == 0
}

// Retired reports whether the partition has split. It is cheaper than Meta.
func (p *Partition) Retired() bool { return p.meta.Load().Retired() }
