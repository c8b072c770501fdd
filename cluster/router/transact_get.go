package router

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// TableKey identifies an item.
type TableKey struct {
	Table *catalog.Table
	Key   []byte
}

// GetAll reads a consistent snapshot of items, including every write that this region
// acknowledged before the call. It fails with TransactionConflict if the items change too
// often.
//
// It locks the items that keep changing while it reads them.
func (r *Router) GetAll(ctx context.Context, keys []TableKey) ([]layout.Record, error) {
	read, wait := &snapshotRead{keys: keys, hot: make([]bool, len(keys))}, r.newBackoff()
	found, err := r.validatedSnapshot(ctx, read, func() bool { return wait.retries == 0 && wait.retry(ctx) })
	if storage.KindOf(err) != storage.TransactionConflict {
		return found, err
	}
	if found, err = r.lockedSnapshot(ctx, read); storage.KindOf(err) == storage.TransactionConflict {
		read.hot = slices.Repeat([]bool{true}, len(keys))
		found, err = r.lockedSnapshot(ctx, read)
	}
	if found != nil || err != nil {
		return found, err
	}
	// A fence or an abandoned lock keeps others from locking an item, but also from changing it.
	return r.validatedSnapshot(ctx, read, func() bool { return wait.retry(ctx) })
}

// snapshotRead is what the rounds of one GetAll have seen.
type snapshotRead struct {
	keys []TableKey
	last []layout.Record
	// hot is set for an item that has changed, or was locked.
	hot []bool
}

// observe records a round.
func (s *snapshotRead) observe(found []layout.Record) {
	differs := differences(s.last, found)
	for i := range found {
		s.hot[i] = s.hot[i] || found[i].Lock != nil || differs(i)
	}
	s.last = found
}

// validatedSnapshot reads a snapshot without locks. After each failure, retry says whether to go on.
//
// A single partition is read atomically. Several are reread until two rounds return the
// same versions, which proves that those versions coexisted between the rounds. If only one partition
// changes during three rounds, its second state coexisted with the others.
func (r *Router) validatedSnapshot(ctx context.Context, read *snapshotRead, retry func() bool) ([]layout.Record, error) {
	var before []layout.Record
	var changedBefore []*partitionKeys
	for {
		found, parts, err := r.getAll(ctx, read.keys)
		if err != nil {
			return nil, err
		}
		if r.faults.ReadOnce {
			return found, nil
		}
		read.observe(found)
		again := before != nil
		changed := changedPartitions(parts, before, found)
		valid := len(parts) == 1 || again && changed == nil
		if !valid && len(changed) == 1 && len(changedBefore) == 1 && slices.Equal(changed[0].at, changedBefore[0].at) &&
			checkSize(before) == nil && checkSize(found) == nil {
			for _, i := range changed[0].at {
				found[i] = before[i]
			}
			valid = true
		}
		if valid {
			decided, err := r.resolveReadLocks(ctx, read.keys, found)
			if err != nil {
				return nil, err
			}
			if !decided {
				return found, checkSize(found)
			}
			again, found, changed = true, nil, nil // resolving the locks may have changed items
		}
		if again && !retry() {
			return nil, machine.Conflict()
		}
		before, changedBefore = found, changed
	}
}

// differences returns a function that reports whether an item differs between two rounds. The first may be nil.
func differences(a, b []layout.Record) func(i int) bool {
	hasItems := checkSize(b) == nil // see readParts
	return func(i int) bool {
		// A merge of an older write from another region changes an item, but not its version.
		return a != nil && (a[i].Version != b[i].Version || a[i].Size != b[i].Size || hasItems && !a[i].Holds(b[i].Item))
	}
}

func changedPartitions(parts []*partitionKeys, a, b []layout.Record) (changed []*partitionKeys) {
	differs := differences(a, b)
	for _, p := range parts {
		if slices.ContainsFunc(p.at, differs) {
			changed = append(changed, p)
		}
	}
	return changed
}

func checkSize(found []layout.Record) error { return machine.CheckTransactSize(totalSize(found)) }

func totalSize(found []layout.Record) (size int) {
	for _, s := range found {
		size += s.Size
	}
	return size
}

// dropItems keeps only versions, sizes and locks, and no reference to the reply that held them.
func dropItems(found []layout.Record) {
	for i, s := range found {
		found[i] = layout.Record{Exists: s.Exists, Tombstone: s.Tombstone, Version: s.Version, Size: s.Size}
		if s.Lock != nil {
			lock := *s.Lock
			lock.Key, lock.Primary.Key = bytes.Clone(lock.Key), bytes.Clone(lock.Primary.Key)
			found[i].Lock = &lock
		}
	}
}

// resolveReadLocks resolves the locks that a read encountered, and reports whether any was decided.
func (r *Router) resolveReadLocks(ctx context.Context, keys []TableKey, found []layout.Record) (bool, error) {
	var locks []tableLock
	for i, s := range found {
		if s.Lock != nil {
			locks = append(locks, tableLock{keys[i].Table.ID, *s.Lock})
		}
	}
	if locks == nil {
		return false, nil
	}
	return r.resolveTableLocks(ctx, locks)
}

// getAll reads items, atomically within each partition, and returns the partitions.
func (r *Router) getAll(ctx context.Context, keys []TableKey) ([]layout.Record, []*partitionKeys, error) {
	for {
		parts, err := r.groupByPartition(keys)
		if err != nil {
			return nil, nil, err
		}
		found := make([]layout.Record, len(keys))
		errs := r.readParts(ctx, parts, found)
		misrouted := false
		for i, err := range errs {
			if isRefusal(err) {
				misrouted, err = true, r.reroute(ctx, parts[i].partition)
			}
			if err != nil {
				return nil, nil, err
			}
		}
		if !misrouted {
			return found, parts, nil
		}
	}
}

// readParts reads partitions concurrently into found, and returns the error of each. It keeps only
// the items that fit a transaction. An excess is no error yet, because one round is not a snapshot.
func (r *Router) readParts(ctx context.Context, parts []*partitionKeys, found []layout.Record) []error {
	account, errs := budget.AccountOf(ctx), make([]error, len(parts))
	var size atomic.Int64
	var wg sync.WaitGroup
	for i, p := range parts {
		wg.Go(func() {
			some, err := r.dispatcher.GetAll(ctx, r.target(p.partition), p.keys)
			if size.Add(int64(totalSize(some))) > command.MaxTransactSize {
				dropItems(some)
			}
			if err == nil {
				err = account.Charge(dispatch.StoredBytes(some))
			}
			if errs[i] = err; err != nil {
				return
			}
			for j, s := range some {
				found[p.at[j]] = s
			}
		})
	}
	wg.Wait()
	// The reservation stays. With budget.Weight, it covers this round beside the next.
	account.Refund(dispatch.StoredBytes(found))
	return errs
}

// partitionKeys holds the keys of one partition and their positions in the request.
type partitionKeys struct {
	partition *catalog.Partition
	keys      [][]byte
	at        []int
}

func (r *Router) groupByPartition(keys []TableKey) (parts []*partitionKeys, err error) {
	for i, k := range keys {
		owner, err := r.find(k.Table, k.Key)
		if err != nil {
			return nil, err
		}
		var part *partitionKeys
		for _, p := range parts {
			if p.partition.Group == owner.Group {
				part = p
			}
		}
		if part == nil {
			part = &partitionKeys{partition: owner}
			parts = append(parts, part)
		}
		part.keys, part.at = append(part.keys, k.Key), append(part.at, i)
	}
	return parts, nil
}
