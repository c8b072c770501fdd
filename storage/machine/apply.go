package machine

import (
	"errors"
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/change"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// commitBytes is when Apply commits before it goes on with the next entry. It
// bounds what is held in memory, here and by the engine beyond its budget, to
// this and one entry's writes.
const commitBytes = 1 << 20

// Apply applies entries in order and returns the result of each command of each
// entry, nil for a configuration. The entries are durable with the engine's
// next checkpoint.
//
// An error is fatal: the engine failed, or an invariant is broken, such as an
// entry that was applied before. The partition cannot be used after it.
func (p *Partition) Apply(entries []Entry) ([][]command.Result, error) { return p.apply(entries, true) }

// ApplyLog is Apply for a log with one entry in flight: only the last entry that has
// commands keeps its results. A peer that catches up would otherwise hold the item images
// of many entries, which nobody waits for.
func (p *Partition) ApplyLog(entries []Entry) ([][]command.Result, error) {
	return p.apply(entries, false)
}

func (p *Partition) apply(entries []Entry, keepAll bool) ([][]command.Result, error) {
	p.applying.Lock()
	defer p.applying.Unlock()
	if err := p.usable(); err != nil {
		return nil, err
	}
	a := &p.applier
	defer a.returnBatch(a.borrowBatch())
	results := make([][]command.Result, len(entries))
	err := a.apply(entries, results, keepAll)
	if err != nil {
		err = p.readError(err)
		p.stopped.CompareAndSwap(nil, &err)
		return nil, err
	}
	return results, nil
}

// batches has the buffers of commits. They grow to megabytes, so partitions do not keep their own.
var batches = sync.Pool{New: func() any { return new(engine.Batch) }}

// borrowBatch gives the applier a buffer, and returns the argument for returnBatch.
func (a *applier) borrowBatch() *engine.Batch {
	b := batches.Get().(*engine.Batch)
	a.batch = *b
	return b
}

// returnBatch drops what an idle partition does not need: the buffer, and the last log entry.
func (a *applier) returnBatch(b *engine.Batch) {
	*b, a.batch, a.decoded, a.upcoming = a.batch, engine.Batch{}, command.Command{}, nil
	b.Reset()
	batches.Put(b)
}

// applier is the working state of Apply: what was committed, and on top of it
// what the next commit will hold.
type applier struct {
	p      *Partition
	faults Faults

	// What came after the last commit is in batch; overlay says where in it an
	// item record is.
	batch   engine.Batch
	overlay map[string]int

	meta      layout.Meta
	consumers map[string]ConsumerState
	sessions  *sessions

	// regions is how many consumers are other regions.
	regions int
	// fenced says that one of the consumers is a write fence. A read-only fence does not count:
	// readOnly names it.
	fenced   bool
	readOnly string
	// handingOver and recovering say that a fence is that of a handover, or the RecoveryFence.
	handingOver, recovering bool
	// importing suppresses stream records while imported items are written.
	importing bool
	// loaded has every item key of a partition that is loading. It is nil unless this process has
	// applied the load from its start. It saves work, and never changes a result.
	loaded *engine.KeyFilter
	// consumersMoved says that consumers changed since the last commit.
	consumersMoved bool

	// index, level, time and millis are the entry's at hand: the rules that it was
	// written by, the least time of a version that it makes, and when it was made.
	// logged is how many records of changes it made, and start how many writes the
	// batch had before it.
	index  uint64
	level  command.ClusterVersion
	time   hlc.Timestamp
	millis int64
	logged int
	start  int
	// entryMillis is the entry's own wall time, which the partition clock may be ahead of.
	entryMillis int64
	// writer is the entry's command.Batch.Writer.
	writer uint64
	// unconfirmedSince is the entry's command.Batch.UnconfirmedSince.
	unconfirmedSince hlc.Timestamp
	// regionStart is the entry's command.Batch.Start.
	regionStart uint64
	// spent is what the commands of the entry at hand have used of its budget.
	spent spending
	// changes is what the entry at hand has changed since the last record, and fresh
	// the records since the last commit.
	changes change.Packer
	fresh   []changeRecord
	// reached is the greatest index ever applied, and again says that the entry
	// at hand is not beyond it, which only a fault allows.
	reached uint64
	again   bool
	// journal writes stream and conflict records.
	journal  journal.Writer
	trimming trimBudget
	// recorder writes the change journal.
	recorder journal.Recorder

	// countItems and maxCollection are the constants of these names, but in tests.
	countItems    int
	maxCollection int64
	// collections is the sizes of those that changed since the last commit.
	collections map[string]int64

	// earliestExpiry is the least time that was put in the TTL queue since the last commit, or 0.
	earliestExpiry int64

	// upcoming is the entry at hand and those after it, until they have been prefetched.
	upcoming []Entry

	backfillScan backfillScan

	tokens tokens
	locks  locks

	positions positions

	// reused memory
	key, scratch, vector []byte
	decoded              command.Command
}

func newApplier(p *Partition, m layout.Meta, consumers map[string]ConsumerState, table *sessions) applier {
	a := applier{p: p, meta: m, sessions: table, overlay: make(map[string]int), countItems: countItems, maxCollection: maxCollection}
	a.meta.Counts, a.meta.Split = m.Counts.Clone(), m.Split.Clone()
	a.consumers = consumers
	a.noteFences()
	a.journal = journal.Writer{Journal: p.journal}
	a.reached = m.AppliedIndex
	for name := range consumers {
		if isRegion(name) {
			a.regions++
		}
	}
	return a
}

func (a *applier) apply(entries []Entry, results [][]command.Result, keepAll bool) error {
	kept := 0
	for i := range entries {
		if a.meta.Counting() {
			if err := a.commit(); err != nil { // see countMore
				return err
			}
		}
		a.upcoming = entries[i:]
		var err error
		if results[i], err = a.entry(&entries[i]); err != nil {
			return err
		}
		if !keepAll && len(results[i]) > 0 && i > kept {
			results[kept], kept = nil, i
		}
		if a.batch.Bytes() >= commitBytes || a.tokens.newPeriod {
			if err := a.commit(); err != nil {
				return err
			}
		}
	}
	return a.commit()
}

// entry applies one entry to the working state.
func (a *applier) entry(e *Entry) ([]command.Result, error) {
	if e.Index <= a.meta.AppliedIndex && !a.faults.SkipAppliedCheck {
		return nil, storage.Errorf(storage.Internal, "entry %d comes again, %d was applied", e.Index, a.meta.AppliedIndex)
	}
	a.again, a.reached = e.Index <= a.reached, max(a.reached, e.Index)
	last := a.meta.AppliedIndex
	a.meta.AppliedIndex, a.meta.AppliedTerm = e.Index, e.Term
	if e.Configuration {
		a.meta.ConfigIndex, a.meta.Config = e.Index, append([]byte(nil), e.Data...)
		a.unprepareSplit()
		return nil, nil
	}
	batch, err := command.DecodeBatch(e.Data)
	if err != nil {
		return nil, err
	}
	a.index, a.logged, a.start = e.Index, 0, a.batch.Len()
	if batch.Level >= command.V8 && !a.keysTokens() {
		if err := a.noteUnkeyedTokens(); err != nil {
			return nil, err
		}
	}
	a.setTime(&batch)
	a.recorder.Begin(e.Term, a.time, a.meta.WallMillis)
	if a.level >= command.V8 {
		a.recorder.CheckClock(a.entryMillis)
	}
	a.trimming = newTrimBudget(&a.meta)
	if a.meta.Counting() && slices.ContainsFunc(batch.Commands, advancesCount) {
		if err := a.countMore(); err != nil {
			return nil, err
		}
	}
	results := make([]command.Result, len(batch.Commands))
	a.planBackfillScan(batch.Commands)
	defer a.backfillScan.close()
	a.spent = spending{}
	written := a.batch.Bytes()
	for i, encoded := range batch.Commands {
		if a.spent.written = a.batch.Bytes() - written; a.level >= command.V7 && a.spent.exhausted() {
			results[i].Err = ErrDeferred
			continue
		}
		var prior []byte
		if batch.Priors.Of != nil && batch.Priors.Base == last {
			prior = batch.Priors.Of[i]
		}
		if err := a.command(encoded, prior, &results[i]); err != nil {
			return nil, err
		}
	}
	return results, a.finishEntry()
}

// finishEntry writes what the entry has buffered, and deletes a bounded number of old records.
func (a *applier) finishEntry() error {
	a.flushChanges()
	a.recorder.Finish(&a.batch, a.trimming.extra, a.resolvedTime)
	if err := a.trim(); err != nil {
		return err
	}
	if err := a.trimEvents(); err != nil {
		return err
	}
	if err := a.trimTokens(); err != nil {
		return err
	}
	if err := a.trimConflicts(); err != nil {
		return err
	}
	a.positions.flush(&a.batch, a.p.ks, a.p.group)
	a.sessions.flush(&a.batch, a.p.ks, a.p.group, a.index)
	return nil
}

// setTime begins an entry: by its own rules, and at its own time.
func (a *applier) setTime(b *command.Batch) {
	a.entryMillis = min(b.WallMillis, maxTime.Millis())
	a.level, a.time, a.writer = b.Level, min(b.Time, maxTime), b.Writer
	a.noteStart(b)
	a.tokens.newPeriod = false
	if a.meta.ClusterVersion < command.V9 && b.Level >= command.V9 {
		journal.BeginCountingDropped(&a.meta)
	}
	a.meta.ClusterVersion = max(a.meta.ClusterVersion, b.Level)
	if b.Level < command.V2 {
		a.millis = a.time.Millis()
		return
	}
	before := tokenPeriod(a.meta.WallMillis)
	// Neither time goes back when a leader is behind the one before it, whether or
	// not that one's entries have made versions.
	a.meta.WallMillis = max(a.meta.WallMillis, a.entryMillis)
	a.millis = a.meta.WallMillis
	a.tokens.newPeriod = tokenPeriod(a.millis) != before
	if a.inFuture(a.time.Millis()) {
		a.time = 0 // the leader's hybrid clock remembers a time that was wrong, and may have been reset
	}
	a.time = max(a.time, hlc.FromMillis(a.millis))
	a.meta.MaxTime = max(a.meta.MaxTime, a.time)
}

// command applies one command of an entry, with its prior if there is a true one.
// An error is fatal; what is wrong with the command is in res.
func (a *applier) command(encoded, prior []byte, res *command.Result) error {
	c := &a.decoded
	if err := command.DecodeInto(c, encoded, a.level); err != nil {
		res.Err = storage.Errorf(storage.Internal, "%w", err)
		res.Err.Err = nil
		return nil
	}
	// Sessions are another defence against commands that come twice, and would
	// hide that this one is off.
	if c.Request.Session == 0 || a.again {
		return a.execute(c, prior, res)
	}
	known, found, err := a.sessions.lookup(a.p, c.Request)
	if found || err != nil {
		*res = known
		return err
	}
	if err := a.execute(c, prior, res); err != nil {
		return err
	}
	// A command for another partition was not for this one to remember: it can
	// come again, with the same id, when it was routed anew.
	if res.Err == nil || res.Err.Kind != storage.WrongPartition {
		a.sessions.record(c.Request, a.index, res, &a.meta.NextSession)
	}
	return nil
}

func (a *applier) execute(c *command.Command, prior []byte, res *command.Result) error {
	if res.Err = checkFields(c); res.Err != nil {
		return nil
	}
	if a.meta.Retired() && !a.admitRetired(c) {
		res.Err = errRetired()
		return nil
	}
	if a.meta.Emptied && !admitEmptied(c.Kind) {
		res.Err = errFenced()
		return nil
	}
	switch c.Kind {
	case command.Transact:
		if res.Err = a.checkOps(c.Ops); res.Err != nil {
			return nil
		}
		if c.Txn != nil {
			return a.transactOnce(c, res)
		}
		return a.transact(c, res)
	case command.Consumer:
		a.consumer(&c.Consumer, res)
		return nil
	case command.Configure:
		if res.Err = checkSettings(&c.Settings); res.Err == nil {
			a.configure(&c.Settings, res)
		}
		return nil
	case command.Turn:
		a.beginGCRound(c.Turn, res)
		return nil
	case command.Journal:
		a.applyJournal(c.Journal, res)
		return nil
	case command.Cursor:
		return a.journal.ExecuteCursor(&a.meta, c.Cursor, res)
	case command.Trim:
		return a.applyTrim(c.Trim, res)
	case command.PurgeItems:
		a.empty(res)
		return nil
	case command.Import:
		return a.applyImport(c.Import, res)
	case command.ImportTokens:
		res.Err = a.importTokens(c.Tokens)
		return nil
	case command.Load:
		return a.applyLoad(c.Load, res)
	case command.UpdateIndex:
		return a.applyIndexUpdate(c.Index, res)
	case command.Split:
		return a.applySplit(c.Split, res)
	case command.ResetVersion:
		return a.applyReset(c, res)
	case command.EndTask, command.EndJob:
		res.Err = a.positions.end(c)
		return nil
	case command.Reindex:
		return a.reindexEntry(c.Key, res)
	default:
		if res.Err = a.checkKey(c.Key); res.Err != nil {
			return nil
		}
		if c.Kind >= command.Commit {
			return a.decide(c, res)
		}
		if c.Position != nil {
			return a.changeOnce(c, prior, res)
		}
		return a.change(c, prior, res)
	}
}

// change carries out a command on one item, or locks the item for it.
func (a *applier) change(c *command.Command, prior []byte, res *command.Result) error {
	// The partition clock would refuse every deadline while it is in the future.
	if c.Deadline != 0 && a.entryMillis > c.Deadline {
		res.Err = storage.Errorf(storage.Unavailable, "the write reached its partition after its deadline")
		return nil
	}
	locked := a.locks.items[string(c.Key)] != nil
	if locked && c.Kind <= command.Merge {
		res.Err = Conflict()
		return nil
	}
	if c.Txn != nil {
		if joins, err := a.admitLock(c, res); err != nil || !joins {
			return err
		}
	}
	if a.fenced && c.Kind <= command.Check && !a.emptiesFenced(c) {
		res.Err = a.refuseWrite()
		return nil
	}
	if res.Err = a.refuseReadOnly(c); res.Err != nil {
		return nil
	}
	if res.Err = a.throttleForIndex(c); res.Err != nil {
		return nil
	}
	old, foreseen, err := a.before(c, prior)
	if err != nil {
		return err
	}
	if c.Kind == command.Merge && c.Turn == InferredDeletion {
		if applies, err := a.spareUnconfirmed(c, &old, res); err != nil || !applies {
			return err
		}
	}
	effect, err := a.evaluate(c, &old, foreseen, res)
	switch {
	case err != nil:
		return err
	case c.Txn != nil:
		if res.Err != nil {
			return nil
		}
		return a.lock(c, &old, effect, res)
	case locked && effect.action == expire:
		// Its time has come, but the transaction was first. A backfill does not come again.
		if a.level < command.V7 {
			return nil
		}
		effect.action = note
	case c.Kind == command.Merge && (c.Metadata != nil || old.Metadata != nil):
		res.Seq = a.logLosses(c.Key, effect.losses)
	case c.Kind == command.Merge && res.Err == nil:
		if res.Seq, err = a.detectConflict(c, &old, foreseen); err != nil {
			return err
		}
	}
	return a.perform(c.Key, &old, effect, res)
}

func (a *applier) checkKey(key []byte) *storage.Error {
	if len(key) == 0 || len(key) > a.level.MaxKeySize() {
		return storage.Validationf("a key of %d bytes", len(key))
	}
	if !a.meta.Contains(key) {
		return errWrongPartition()
	}
	return nil
}

// commit writes the batch, with Meta, and publishes the working state.
func (a *applier) commit() error {
	p := a.p
	if a.batch.Len() == 0 && a.meta.AppliedIndex == p.meta.Load().AppliedIndex {
		return nil
	}
	a.scratch = a.meta.Append(a.scratch[:0])
	a.batch.Put(layout.MetaKey(p.ks, p.group), a.scratch)
	journalState, consumersChanged := a.recorder.Save(&a.batch)
	moved := a.locks.dirty
	if moved {
		p.locked.set(max(len(a.locks.items), 1)) // readers may see either state
	}
	if err := a.commitBatch(); err != nil {
		return err
	}
	if moved {
		p.locked.set(len(a.locks.items))
		p.undone.Store(int64(len(a.locks.commitRecords)))
		a.locks.dirty = false
	}
	p.due.rewind(a.earliestExpiry)
	a.earliestExpiry = 0
	a.batch.Reset()
	a.fresh = a.fresh[:0]
	a.journal.Committed()
	a.sessions.committed()
	clear(a.tokens.pending)
	clear(a.collections)
	p.publishJournal(journalState, consumersChanged)
	m := a.meta
	m.Counts, m.Split = m.Counts.Clone(), m.Split.Clone()
	a.notifyObserver(p.meta.Swap(&m), &m)
	clear(a.overlay)
	if a.consumersMoved {
		a.publishConsumers()
	}
	p.announce()
	return nil
}

// asError makes a storage.Error of what an evaluation returned, for a Result:
// without operation and cause, which are not part of the state.
func asError(err error) *storage.Error {
	var e *storage.Error
	if errors.As(err, &e) {
		return &storage.Error{Kind: e.Kind, Message: e.Message, Item: e.Item}
	}
	return &storage.Error{Kind: storage.Internal, Message: err.Error()}
}
