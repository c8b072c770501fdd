package router

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// readLocks lets this node's reads of the same items share one set of locks. Locks are exclusive, so those
// reads would otherwise wait for each other. The zero value is ready to use.
type readLocks struct {
	mu sync.Mutex
	// pending has the locks that are being taken, by their encoded items. No read joins later, so they are held briefly.
	pending map[string]*sharedLock
	// queues keeps reads away from an item while it is locked for one, and during the pause afterwards.
	queues itemQueues
}

// readPause is how many times as long as they had locked an item a node's reads then leave it to writers.
const readPause = 3

// sharedLock is a transaction that only checks items, and never commits.
type sharedLock struct {
	// ready is closed once txn is set, to nil if the items could not be locked.
	ready   chan struct{}
	txn     *transaction
	readers sync.WaitGroup
}

// join returns the lock of some items. The first reader must have it taken, and each must call readers.Done.
func (l *readLocks) join(items string) (s *sharedLock, first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending == nil {
		l.pending = map[string]*sharedLock{}
	}
	if first = l.pending[items] == nil; first {
		l.pending[items] = &sharedLock{ready: make(chan struct{})}
	}
	l.pending[items].readers.Add(1)
	return l.pending[items], first
}

func (l *readLocks) publish(items string, txn *transaction) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.pending[items]
	delete(l.pending, items)
	s.txn = txn
	close(s.ready)
}

// lockedSnapshot reads items while the hot ones are locked. It returns nil if it could not take or keep the locks,
// and fails with TransactionConflict if another item keeps changing or is locked.
func (r *Router) lockedSnapshot(ctx context.Context, read *snapshotRead) ([]layout.Record, error) {
	var checks []TableCommand
	for i, k := range read.keys {
		if read.hot[i] {
			checks = append(checks, TableCommand{Table: k.Table, Command: &command.Command{Kind: command.Check, Key: k.Key}})
		}
	}
	if checks == nil {
		return nil, machine.Conflict()
	}
	slices.SortFunc(checks, compareItems)
	items := string(command.AppendItemRefs(nil, placesOf(checks)))
	lock, first := r.readLocks.join(items)
	defer lock.readers.Done()
	if first {
		r.readLocks.publish(items, r.holdForReaders(ctx, checks, lock))
	}
	if !lock.await(ctx) {
		return nil, nil
	}
	found, err := r.readUnderLocks(ctx, read, lock.txn.id)
	if storage.KindOf(err) == storage.TransactionConflict { // the previous round preceded the wait for the locks
		return r.readUnderLocks(ctx, read, lock.txn.id)
	}
	return found, err
}

// readUnderLocks reads one round. Its snapshot is of the moment of the call: after all locks were taken, and
// between two reads of the other items.
func (r *Router) readUnderLocks(ctx context.Context, read *snapshotRead, id command.TxnID) ([]layout.Record, error) {
	found, _, err := r.getAll(ctx, read.keys)
	if err != nil {
		return nil, err
	}
	differs := differences(read.last, found)
	read.last = found
	for i, s := range found {
		if read.hot[i] && (s.Lock == nil || s.Lock.ID != id) {
			return nil, nil
		}
		if !read.hot[i] && (s.Lock != nil || differs(i)) {
			return nil, machine.Conflict()
		}
	}
	return found, checkSize(found)
}

// await reports whether the items have been locked.
func (s *sharedLock) await(ctx context.Context) bool {
	defer trace.BeginWait(ctx, trace.LockWait).End(nil)
	select {
	case <-s.ready:
		return s.txn != nil
	case <-ctx.Done():
		return false
	}
}

// holdForReaders takes a shared lock, and releases it once its readers are done. It returns nil if it cannot.
func (r *Router) holdForReaders(ctx context.Context, checks []TableCommand, lock *sharedLock) (x *transaction) {
	queues := &r.readLocks.queues
	ticket, admitted := queues.enter(ctx, checks, r.queueTimeout())
	if admitted {
		x = r.lockForRead(ctx, checks)
	}
	if x == nil {
		queues.leave(ticket)
		return nil
	}
	locked := time.Now()
	r.background.run(func(ctx context.Context) {
		defer queues.leave(ticket)
		lock.readers.Wait()
		x.abort(ctx, r)
		loop.Sleep(ctx, min(readPause*(x.stepTime+time.Since(locked)), r.queueTimeout()/2))
	})
	return x
}

// lockForRead returns a transaction that has locked the items of sorted checks, or nil.
func (r *Router) lockForRead(ctx context.Context, checks []TableCommand) *transaction {
	order := newLockOrder(checks)
	order.contended[0] = true
	for wait := r.newBackoff(); ; {
		x, err := r.begin(checks, nil)
		if err != nil {
			return nil
		}
		res, err := x.prepare(ctx, r, order)
		if err == nil && res.Applied {
			return x
		}
		x.abort(ctx, r)
		if met, only := conflictsOf(checks, &res); !only || !r.awaitLocks(ctx, &wait, met) {
			return nil
		}
	}
}
