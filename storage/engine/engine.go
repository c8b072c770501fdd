// Package engine is the node's key-value store: one Badger for the state of
// all partitions of a node, and the only package that imports Badger.
//
// It promises four things to package machine, and knows nothing of what the
// keys mean.
//
//   - Commit is atomic and visible when it returns, whatever its size.
//   - A View sees the same state for as long as it is open.
//   - Commits are not durable. Checkpoint makes everything durable that was
//     committed before it was called. The engine also makes checkpoints itself.
//   - Whatever ended the process, Open returns exactly the state of the last
//     checkpoint. Every partition then resumes from its Raft log, which is kept
//     for as long as a checkpoint does not cover it.
//
// # How
//
// The state is what Badger holds at one timestamp, visible, and on top of it
// deltas in memory: the newest write of each key that was committed since.
//
//	Commit ──► active delta ──freeze──► frozen delta ──flush──► Badger ──Checkpoint──► synced
//	                                                       └──► value log ──┘
//
// Large values go to a value log, and Badger holds pointers to them: in Badger
// each would be copied into a memtable and its log, into a table, and again by
// compactions.
//
// A commit only copies its writes into the active delta, and takes the engine's lock only to publish them.
// When the delta is full, or a checkpoint is asked for, it is frozen and another
// takes its place. The flusher, the only goroutine that writes to Badger, writes
// the frozen delta in the order of its keys, as transactions or whole SSTables at
// growing timestamps; then, in one step, visible moves to the last of them and the delta
// goes. What is overwritten or deleted between two flushes never reaches Badger:
// a partition's Meta, most outcomes and changes.
//
// Nothing is lost by this: what no checkpoint covers is taken back by Open in
// any case. It may have reached the disk wholly, in part, or with holes (a
// crash in the midst of a flush; after a power cut an older memtable's log can
// be shorter than a newer one's is complete). The file CHECKPOINT holds the
// timestamp up to which everything is durable, and Badger may not discard what a
// reader at that timestamp sees.
//
// Memory is bounded: while a delta is flushed and the next one is full, Commit
// waits. An open View keeps what it sees of the deltas.
//
// A compaction that fails is retried. Any other failed write is fatal: it is reported once
// through Options.Fatal, and every later call that writes returns it. A full disk is
// not: what is committed stays in memory, as far as there is some, until there is room,
// and reads go on. Space says long before that it is time to write less.
//
// A damaged file never causes a wrong result. Open or the read that meets it returns a
// storage.DamageError, which is fatal too unless the owner repairs it: see Options.Damaged.
package engine

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/internal/diskread"
	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Errors to compare with errors.Is.
var (
	// ErrNotFound says that there is no such key.
	ErrNotFound = errors.New("engine: key not found")
	// ErrClosed says that the engine was closed.
	ErrClosed = errors.New("engine: closed")
	// ErrDiskFull says that so little space is left that the next write to a
	// mapped file could kill the process. Nothing was written, and the same will
	// be possible when there is space again.
	ErrDiskFull = errors.New("engine: the disk is almost full")
)

// Limits of what a Batch may hold.
const (
	// MaxKeySize is the longest key. A key is not empty and does not begin with
	// 0xff.
	MaxKeySize = limits.MaxEngineKeyBytes
	// MaxValueSize is the longest value. Badger's own value log is never used: its
	// collector may leave pointers on the disk to values that are not there yet.
	MaxValueSize = limits.MaxEngineValueBytes
)

// Engine is an open store. It is safe for concurrent use.
type Engine struct {
	opts Options
	db   *badger.DB
	// tree reads and writes the SSTables. It is nil for a store in memory.
	tree *lsm.Tree
	// opened is set at the end of Open, before the engine's goroutines start.
	opened bool
	// confining says that damage to stored keys does not stop the engine. It does not change after Open.
	confining bool
	// plan is what the memory budget and the machine came to.
	plan plan
	// sharedReserve is the disk reserve of the other stores on the same disk.
	sharedReserve atomic.Int64
	reserved      reservations
	debt          debt
	pacing        pacing

	// deltas is replaced under mu. Readers do not take that lock.
	deltas atomic.Pointer[deltas]
	mu     struct {
		sync.RWMutex
		waiting int // commits that wait for the frozen delta to go
	}
	// room is where Commit waits for the frozen delta to go. Its lock is mu.
	room *sync.Cond
	// visible is the timestamp at which Badger is read. A flush moves it before the frozen delta goes.
	visible atomic.Uint64

	// values is the value log, nil for a store in memory. The flusher's goroutine
	// owns it, everybody reads.
	values *valuelog.Log
	// memValues holds the large values of a store in memory.
	memValues memValues
	// cache holds what was read of late.
	cache  cache
	filter sharedFilter
	// reads measures the reads of SSTables and the value log. readDelay is 0 except in tests.
	reads      diskread.Monitor
	readDelay  atomic.Int64
	prefetches prefetches
	lookups    atomic.Int64

	views openViews
	// discarded is the timestamp up to which Badger may drop versions that a
	// newer one, also up to it, has replaced.
	discarded  atomic.Uint64
	discarding sync.Mutex
	// ingesting admits one ingestion at a time, which bounds their memory. ingestions counts the finished ones.
	ingesting  chan struct{}
	ingestions atomic.Uint64
	compactors compactors
	skips      skipTracker
	// maintenance has the goroutines of the reclaimer, the estimator, the sweeper and prepareGap.
	maintenance sync.WaitGroup

	// repairing admits one repair of the damaged files at a time. discards is the end of their list.
	damaged   damagedFiles
	reindexed []*storage.DamageError
	repairing chan struct{}
	discards  atomic.Pointer[discard]

	// What follows belongs to the flusher's goroutine. next and durable are the
	// timestamps of the next transaction and of the last checkpoint.
	flusher   flusher
	next      uint64
	durable   uint64
	collector collector
	sweeper   sweeper
	anchor    anchor
	reclaimer reclaimer
	estimator estimator
	// checkpointDue forces the next checkpoint, even if nothing has changed.
	checkpointDue bool

	// failed is the first fatal error, and broken is closed once there is one.
	failed  atomic.Pointer[error]
	broken  chan struct{}
	stall   stall
	trials  atomic.Uint64
	refs    atomic.Int64
	closing atomic.Bool
	idle    chan struct{} // one token when refs came to 0 while closing
}

// Open opens the store in Options.Dir, or creates it, and takes back what no
// checkpoint covers. It returns ErrDiskFull if there is no space for that.
func Open(opts Options) (*Engine, error) {
	if err := opts.ensureDefaults(); err != nil {
		return nil, err
	}
	e := &Engine{opts: opts, plan: opts.plan(), idle: make(chan struct{}, 1), broken: make(chan struct{})}
	e.ingesting, e.repairing = make(chan struct{}, 1), make(chan struct{}, 1)
	e.discards.Store(new(discard))
	e.compactors.init()
	e.skips.noted = make(chan struct{}, 1)
	e.initStall()
	e.deltas.Store(&deltas{active: newDelta(0)})
	e.room = sync.NewCond(&e.mu)
	e.cache.init(e.plan.cache)
	e.prefetches.init(opts.MemoryBudget)
	covered, report, err := e.prepare()
	if err == nil {
		e.enlargeLevel0()
		err = e.openBadger()
	}
	if err != nil {
		return nil, convert("engine.Open", err)
	}
	e.assemble()
	durable := covered.ts
	e.durable, e.next = durable, durable+1
	e.visible.Store(durable)
	if err = e.openValues(covered.values); err == nil {
		err = e.readOwnKeys()
	}
	if err == nil {
		err = e.rollBack()
	}
	if err != nil {
		return nil, errors.Join(err, e.closeStores())
	}
	if report.Newest > durable {
		e.opts.Logger.Info("rolled the store back to its last checkpoint", "commits", report.Newest-durable)
	}
	e.opened, e.confining = true, true
	e.moveDiscard(durable) // a compaction may be due before the first checkpoint
	if e.tree != nil {
		e.updateLevel0Debt()
	}
	e.startFlusher()
	e.compactors.done.Go(e.runCleanup)
	for range e.plan.compactors {
		e.compactors.done.Go(e.runCompactions)
	}
	return e, nil
}

// prepare checks the files before it changes any, recovers the memtables, and returns the checkpoint.
func (e *Engine) prepare() (c covered, report lsm.Report, err error) {
	if e.opts.InMemory {
		return c, report, nil
	}
	if err := lsm.CheckVersion(); err != nil {
		return c, report, err
	}
	if err := os.MkdirAll(e.opts.Dir, 0o700); err != nil {
		return c, report, err
	}
	unlock, err := lsm.Lock(e.opts.Dir)
	if err != nil {
		return c, report, err
	}
	defer unlock()
	if c, report, err = e.inspectAndReindex(); err != nil {
		return c, report, err
	}
	if err := valuelog.NewSizes(e.opts.Dir).CheckLength(c.values); err != nil {
		return c, report, err
	}
	if err := e.requireSpaceToOpen(); err != nil {
		return c, report, err
	}
	if c.ts == 0 { // from here on, a missing checkpoint is damage
		if err := writeCheckpoint(e.opts.Dir, c, syncPath); err != nil {
			return c, report, err
		}
	}
	store := e.opts.store(c)
	store.Compress = e.opts.Compress()
	return c, report, store.Recover(report, e.plan.badger, syncPath)
}

// openBadger opens Badger and takes over the SSTables.
func (e *Engine) openBadger() (err error) {
	if e.db, err = badger.OpenManaged(e.plan.badger.WithLogger(e.opts.badgerLog)); err != nil || e.opts.InMemory {
		return err
	}
	e.tree = lsm.NewTree(e.db, e.treeOptions())
	if err := e.tree.VerifyManifest(); err != nil { // Badger may skip an SSTable that it cannot read
		return errors.Join(err, e.closeStores())
	}
	return nil
}

// Close cancels the compactions, waits for open views, makes a checkpoint and closes the store. On a
// full disk it skips the checkpoint, and returns ErrDiskFull. If the disk hangs, it leaves goroutines
// behind and returns an error: the process must end.
func (e *Engine) Close() error {
	if e.closing.Swap(true) {
		return ErrClosed
	}
	e.compactors.cancel(ErrClosed)
	done := make(chan error, 1)
	go func() { done <- e.close() }()
	return e.awaitDisk("engine.Close", "timed out closing the store", done)
}

// awaitDisk waits for a result, but not for long once the engine has failed, since the disk may hang.
func (e *Engine) awaitDisk(op, timedOut string, done <-chan error) error {
	select {
	case err := <-done:
		return err
	case <-e.broken:
	}
	select {
	case err := <-done:
		return err
	case <-time.After(e.opts.abandonAfter):
		return &storage.Error{Op: op, Message: timedOut, Err: *e.failed.Load()}
	}
}

func (e *Engine) close() error {
	for e.refs.Load() > 0 {
		<-e.idle
	}
	e.awaitCanceled(&e.compactors.done) // their unfinished output may take the space of the checkpoint
	close(e.flusher.stop)
	<-e.flusher.done
	e.awaitCanceled(&e.maintenance)
	e.stall.looking.Wait()
	return errors.Join(e.flusher.err, e.closeStores())
}

func (e *Engine) closeStores() error {
	closeBadger := e.db.Close
	if e.tree != nil {
		closeBadger = e.tree.Close
	}
	err := e.timed(closeBadger)
	if e.values != nil {
		err = errors.Join(err, e.values.Close())
	}
	return convert("engine.Close", err)
}

// Commit writes batches as one: all of them or nothing, visible when Commit
// returns, not durable. Batches of several owners cost one commit.
func (e *Engine) Commit(batches ...*Batch) error {
	if err := e.acquire(); err != nil {
		return err
	}
	defer e.release()
	e.pacing.noteUse()
	for _, b := range batches {
		if b.err != nil {
			return b.err
		}
	}
	if err := e.failure(); err != nil {
		return err
	}
	if !slices.ContainsFunc(batches, func(b *Batch) bool { return b.Len() > 0 }) {
		return nil
	}
	if err := e.awaitRoom(); err != nil {
		return err
	}
	target := e.deltas.Load().active
	writes := target.stage(make([]stagedWrite, 0, 16), batches)
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.makeRoomLocked(); err != nil {
		return err
	}
	d := e.deltas.Load()
	if d.active != target { // it was frozen meanwhile
		writes = d.active.stage(writes[:0], batches)
	}
	d.active.publish(writes)
	if d.frozen != nil {
		e.updateDeltaDebtLocked()
	} else if d.active.bytes >= e.plan.delta {
		e.freezeFullLocked()
	}
	return nil
}

// awaitRoom keeps a commit from staging its writes in a delta that is known to be full.
func (e *Engine) awaitRoom() error {
	if e.debt.delta.load() < 1 {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.makeRoomLocked()
}

// makeRoomLocked makes sure that the active delta is not full, which may mean
// to wait for a flush. Commits of any size then fit: one alone may exceed the
// limit.
func (e *Engine) makeRoomLocked() error {
	for e.deltas.Load().active.bytes >= e.plan.delta {
		if err := e.failure(); err != nil {
			return err
		}
		if e.deltas.Load().frozen == nil {
			e.freezeFullLocked()
			return nil
		}
		e.mu.waiting++
		end := e.opts.Stalled()
		e.room.Wait()
		end()
		e.mu.waiting--
	}
	return nil
}

// Get returns the value that the newest commit left at key, or ErrNotFound. The
// value must not be changed: others may be given the same. It may keep 64 KiB of other
// values in memory, so a caller that retains it must copy it.
func (e *Engine) Get(key []byte) ([]byte, error) {
	value, _, err := e.Find(key)
	return value, err
}

// Find is Get that also says whether Badger had to be asked, which takes some ten
// times as long as to find a key in memory. A store with the same commits is then
// likely to have to do so, too.
func (e *Engine) Find(key []byte) (value []byte, deep bool, err error) {
	e.pacing.noteUse()
	if err := e.acquire(); err != nil {
		return nil, false, err
	}
	defer e.release()
	value, freezes, err := e.findInDeltas(key)
	if value != nil || err != nil {
		return value, false, err
	}
	// What Badger, and with it the cache, comes to hold of the key from here on
	// is newer than what was just looked at.
	value, ok := e.cache.find(key)
	if !ok {
		if value, err = e.read(key); err != nil && !errors.Is(err, ErrNotFound) {
			return nil, true, err
		}
		e.cache.fill(key, value, freezes)
	}
	if value == nil {
		return nil, !ok, ErrNotFound
	}
	return value, !ok, nil
}

// findInDeltas returns the value that was committed of key since Badger's state,
// ErrNotFound if it was deleted, or else what the cache must be told if the value
// is then read from Badger.
func (e *Engine) findInDeltas(key []byte) (value []byte, freezes uint64, err error) {
	freezes = e.cache.freezes.Load() // first, so that it is outdated once the active delta below is flushed
	d := e.deltas.Load()
	w, ok := d.active.layer().find(key)
	if !ok {
		w, ok = d.frozen.layer().find(key)
	}
	if ok {
		value, err = w.result()
	}
	return value, freezes, err
}

// read returns a copy of the value that Badger has of key, which is not nil.
func (e *Engine) read(key []byte) ([]byte, error) {
	for {
		ts, discards := e.visible.Load(), e.discards.Load()
		value, err := e.get(ts, key)
		if lost := discards.check(key, nil); lost != nil {
			return nil, lost
		}
		// Not even the time it takes to register a view is spent: if discarding
		// overtook ts meanwhile, the version looked for, or the file of its value,
		// may have gone.
		if e.discarded.Load() <= ts {
			return value, e.observe(err)
		}
	}
}

// get reads one key at a timestamp. The value is the caller's, and not nil.
func (e *Engine) get(ts uint64, key []byte) ([]byte, error) {
	if e.prefetches.count.Load() > 0 {
		if value, ok := e.prefetches.take(e.prefetchID(ts, key)); ok && value == nil {
			return nil, ErrNotFound
		} else if ok {
			return value, nil
		}
	}
	value, isPointer, err := e.lookUp(ts, key)
	if err == nil {
		value, err = e.resolve(key, value, isPointer)
	}
	return value, convert("engine.Get", err)
}

// resolve returns the value for what lookUp has found. It is not nil.
func (e *Engine) resolve(key, stored []byte, isPointer bool) ([]byte, error) {
	switch {
	case isPointer:
		return e.follow(key, stored)
	case stored == nil:
		return []byte{}, nil
	}
	return stored, nil
}

// lookUp returns a copy of what Badger stores for a key, or badger.ErrKeyNotFound. On damage it
// fails instead of returning an older version.
func (e *Engine) lookUp(ts uint64, key []byte) (stored []byte, isPointer bool, err error) {
	e.lookups.Add(1)
	e.delayRead()
	if e.readsTree() {
		stored, meta, found, err := e.tree.Get(key, ts)
		if err != nil || !found {
			return nil, false, cmp.Or(e.observe(err), badger.ErrKeyNotFound)
		}
		return stored, meta == pointerMeta, nil
	}
	txn := e.db.NewTransactionAt(ts, false)
	defer txn.Discard()
	item, err := txn.Get(key)
	if err != nil {
		return nil, false, err
	}
	stored, err = item.ValueCopy(nil)
	return stored, item.UserMeta() == pointerMeta, err
}

// readsTree reports whether reads go through the tree, which detects damage, rather than through Badger.
func (e *Engine) readsTree() bool { return e.tree != nil && !e.opts.IgnoreDamage }

// acquire keeps the store open until release.
func (e *Engine) acquire() error {
	e.refs.Add(1)
	if e.closing.Load() {
		e.release()
		return ErrClosed
	}
	return nil
}

func (e *Engine) release() {
	if e.refs.Add(-1) == 0 && e.closing.Load() {
		signal(e.idle)
	}
}

// fail records the first fatal error, reports it and returns it.
func (e *Engine) fail(err error) error {
	if e.failed.CompareAndSwap(nil, &err) {
		e.mu.Lock() // whoever waits has not seen the error, or waits by now
		e.room.Broadcast()
		e.mu.Unlock()
		close(e.broken)
		e.compactors.cancel(err)
		e.opts.Fatal(err)
		return err
	}
	return *e.failed.Load()
}

func (e *Engine) failure() error {
	if err := e.failed.Load(); err != nil {
		return fmt.Errorf("engine stopped: %w", *err)
	}
	return nil
}

// moveDiscard lets Badger drop versions up to ts that newer ones have replaced,
// as far as no open view needs them. ts must be visible already.
func (e *Engine) moveDiscard(ts uint64) {
	e.discarding.Lock()
	defer e.discarding.Unlock()
	ts = min(ts, e.views.oldest())
	if ts > e.discarded.Load() {
		e.discarded.Store(ts)
	}
	if e.opts.InMemory && e.anchor.holds(e) {
		e.db.SetDiscardTs(e.discarded.Load())
	}
}

// discardLogger is the logger of an engine that was given none.
var discardLogger = slog.New(slog.DiscardHandler)
