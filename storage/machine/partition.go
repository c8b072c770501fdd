package machine

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// ErrClosed is the error of a partition after Close.
var ErrClosed error = storage.Errorf(storage.Unavailable, "the partition is closed on this node")

// Partition is an open partition. Apply has one caller at a time; everything
// else is safe for concurrent use, with Apply too, and sees whole entries.
type Partition struct {
	engine *engine.Engine
	ks     layout.Keyspace
	group  uint64
	region string
	// registry is nil if the partition was opened without one.
	registry *keyspace.Registry
	// observer may be nil.
	observer Observer

	// journal reads stream and conflict records.
	journal journal.Journal
	// journalState is the change journal as of the last commit.
	journalState atomic.Pointer[journal.State]

	// applier belongs to the caller of Apply, and scout to that of Priors.
	applier applier
	scout   scout
	// applying keeps CorrectCounts out of Apply.
	applying sync.Mutex
	// deep counts the items that either of them had to look for in Badger.
	deep       atomic.Uint64
	prefetched prefetchedEntries
	// locked counts the locks of transactions over several partitions, and undone those that
	// were committed here and may not have finished.
	locked lockCount
	undone atomic.Int64
	tokens tokenStore
	due    dueCursor
	// strayCursor is where StaleIndexEntries resumes.
	strayCursor atomic.Pointer[strayCursor]
	// skipLimit is maxSkippedKeys, except in tests.
	skipLimit int
	// garbageLimit is MaxPageGarbage, except in tests.
	garbageLimit int
	// deletions gives absent keys a version, for GetAll.
	deletions recentDeletions

	// meta and consumers are what the last commit left. Neither is changed once
	// it is here.
	meta      atomic.Pointer[layout.Meta]
	consumers atomic.Pointer[map[string]ConsumerState]
	// readFenced says that one of the consumers is a read fence.
	readFenced atomic.Bool
	// leastEpochs has the epoch of each epoch fence. Like readFenced, it changes before the commit.
	leastEpochs atomic.Pointer[[]command.ClientEpoch]
	// retired is set just before a split is committed.
	retired atomic.Bool

	// mismatch is the result of the last check of the counts.
	mismatch atomic.Pointer[layout.CountMismatch]

	// stopped is why the partition can no longer be used.
	stopped atomic.Pointer[error]

	mu struct {
		sync.Mutex
		changed, journalChanged chan struct{} // nil until somebody asks
	}
}

// Open opens the partition of a group in a keyspace. region is the name of the
// region that the node belongs to.
func Open(e *engine.Engine, ks layout.Keyspace, group uint64, region string) (*Partition, error) {
	view := e.View()
	defer view.Close()
	m, err := layout.ReadMeta(view, ks, group)
	if err != nil {
		return nil, fmt.Errorf("machine: open group %d in keyspace %d: %w", group, ks, err)
	}
	consumers, err := loadConsumers(view, ks, group)
	if err != nil {
		return nil, fmt.Errorf("machine: consumers of group %d: %w", group, err)
	}
	table, err := loadSessions(view, ks, group)
	if err != nil {
		return nil, fmt.Errorf("machine: sessions of group %d: %w", group, err)
	}
	p := &Partition{engine: e, ks: ks, group: group, region: region, journal: journal.New(e, ks, group), skipLimit: maxSkippedKeys}
	p.garbageLimit = MaxPageGarbage
	p.tokens = tokenStore{engine: e, ks: ks, group: group}
	p.retired.Store(m.Retired())
	p.meta.Store(&m)
	p.deletions.floor = m.GCFloor
	p.consumers.Store(&consumers)
	p.applier = newApplier(p, m, consumers, table)
	if p.applier.locks, err = loadLocks(view, ks, &m); err != nil {
		return nil, fmt.Errorf("machine: locks of group %d: %w", group, err)
	}
	if p.applier.positions, err = loadPositions(view, ks, group); err != nil {
		return nil, fmt.Errorf("machine: positions of group %d: %w", group, err)
	}
	if p.applier.recorder, err = p.journal.OpenRecorder(view); err != nil {
		return nil, fmt.Errorf("machine: journal of group %d: %w", group, err)
	}
	p.journalState.Store(new(p.applier.recorder.State))
	p.locked.set(len(p.applier.locks.items))
	p.undone.Store(int64(len(p.applier.locks.commitRecords)))
	return p, nil
}

// Inject makes the partition wrong on purpose. It is a control for tests, to be
// called before the first Apply.
func (p *Partition) Inject(f Faults) { p.applier.faults = f }

// Keyspace is where the partition lives on this node.
func (p *Partition) Keyspace() layout.Keyspace { return p.ks }

// ViewUrgency is that of the engine. It applies to work that pauses with an open Snapshot, and to CountSplit.
func (p *Partition) ViewUrgency() float64 { return p.engine.ViewUrgency() }

// Meta is the state that the last commit left.
func (p *Partition) Meta() layout.Meta { return *p.meta.Load() }

// Consumers is the registered consumers and how far they are.
func (p *Partition) Consumers() map[string]ConsumerState { return maps.Clone(*p.consumers.Load()) }

// Get returns the state of a key. A key outside the partition's range is
// refused with storage.WrongPartition.
func (p *Partition) Get(key []byte) (layout.Record, error) {
	if p.readFenced.Load() {
		return layout.Record{}, errFenced()
	}
	s, err := p.get(key)
	if p.readFenced.Load() { // the item may have been purged meanwhile
		return layout.Record{}, errFenced()
	}
	return s, err
}

func (p *Partition) get(key []byte) (layout.Record, error) {
	if !p.meta.Load().Contains(key) {
		return layout.Record{}, errWrongPartition()
	}
	if err := p.usable(); err != nil {
		return layout.Record{}, err
	}
	var lock *layout.Lock
	if p.locked.nonzero() {
		// Before the item: a lock that comes later is of a transaction that does.
		var err error
		if lock, err = p.lockOf(key, p.engine.Get); err != nil {
			return layout.Record{}, err
		}
	}
	b, err := p.engine.Get(layout.ItemKey(p.ks, key))
	// Checked after the read: before it, Close could come between.
	if err := p.serving(); err != nil {
		return layout.Record{}, err
	}
	if errors.Is(err, engine.ErrNotFound) {
		return layout.Record{Lock: lock}, nil
	}
	if err != nil {
		return layout.Record{}, p.readError(err)
	}
	s, err := layout.DecodeRecord(b, p.region)
	s.Lock = lock
	return s, err
}

// find is the state of an item's key in the engine, for Apply and Priors. deep says
// that it took long.
func (p *Partition) find(key []byte) (s layout.Record, deep bool, err error) {
	record, deep, err := p.engine.Find(key)
	if deep {
		p.deep.Add(1)
	}
	switch {
	case err == nil:
		s, err = layout.DecodeRecord(record, p.region)
	case errors.Is(err, engine.ErrNotFound):
		err = nil
	}
	return s, deep, err
}

// Changed returns a channel that is closed when entries have been applied after
// the call. Ask for it first, then look at what matters, then wait.
func (p *Partition) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.changed == nil {
		p.mu.changed = make(chan struct{})
	}
	return p.mu.changed
}

func (p *Partition) announce() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.changed != nil {
		close(p.mu.changed)
		p.mu.changed = nil
	}
}

// Close ends the use of the partition; its data stays. Every later call returns
// storage.Unavailable, a read that is under way either completes or does so too,
// and whoever waits for changes is woken. Apply must not be running.
func (p *Partition) Close() {
	p.stopped.CompareAndSwap(nil, &ErrClosed)
	p.announce()
}

func (p *Partition) usable() error {
	if err := p.stopped.Load(); err != nil {
		return *err
	}
	return nil
}

// readError says of an engine's error what it means to a reader: a closed
// engine is a node that is going away.
func (p *Partition) readError(err error) error {
	if errors.Is(err, engine.ErrClosed) {
		return storage.Errorf(storage.Unavailable, "the node is stopping: %w", err)
	}
	if errors.Is(err, engine.ErrDamagePending) { // another peer can answer
		return &storage.Error{Kind: storage.Unavailable, Message: "a file with this partition's data cannot be read", Err: err}
	}
	return fmt.Errorf("machine: group %d: %w", p.group, err)
}

func errWrongPartition() *storage.Error {
	return storage.Errorf(storage.WrongPartition, "the key is not in this partition")
}
