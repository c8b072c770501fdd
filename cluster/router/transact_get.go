package router

import (
	"cmp"
	"context"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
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
// A single partition is read atomically. Several are reread until two rounds return the
// same versions, which proves that those versions coexisted between the rounds.
func (r *Router) GetAll(ctx context.Context, keys []TableKey) ([]machine.Stored, error) {
	var before []machine.Stored
	for wait := (conflictBackoff{}); ; {
		found, parts, err := r.getAll(ctx, keys)
		if err != nil {
			// A node that predates transactions does not know the call.
			return nil, cmp.Or(r.catalog.State().RequireUpgrade(command.ThirdLevel, "This transaction"), err)
		}
		if r.faults.ReadOnce {
			return found, nil
		}
		again := before != nil
		if parts == 1 || again && sameVersions(before, found) {
			decided, err := r.resolveReadLocks(ctx, keys, found)
			if err != nil {
				return nil, err
			}
			if !decided {
				return found, checkSize(found)
			}
			again, found = true, nil // resolving the locks may have changed items
		}
		if again && !wait.retry(ctx) {
			return nil, machine.Conflict()
		}
		before = found
	}
}

func sameVersions(a, b []machine.Stored) bool {
	for i := range a {
		// A merge of an older write from another region changes an item, but not its version.
		if a[i].Version != b[i].Version || !a[i].Holds(b[i].Item) {
			return false
		}
	}
	return true
}

func checkSize(found []machine.Stored) error {
	size := 0
	for _, s := range found {
		size += s.Size
	}
	return machine.CheckTransactSize(size)
}

// resolveReadLocks resolves the locks that a read encountered, and reports whether any was decided.
func (r *Router) resolveReadLocks(ctx context.Context, keys []TableKey, found []machine.Stored) (bool, error) {
	any := false
	for i, s := range found {
		if s.Lock == nil {
			continue
		}
		decided, err := r.resolveLocks(ctx, keys[i].Table, []machine.Lock{*s.Lock})
		if err != nil {
			return false, err
		}
		any = any || decided
	}
	return any, nil
}

// getAll reads items, atomically within each partition, and returns the number of partitions.
func (r *Router) getAll(ctx context.Context, keys []TableKey) ([]machine.Stored, int, error) {
	for {
		parts, err := r.groupByPartition(keys)
		if err != nil {
			return nil, 0, err
		}
		found := make([]machine.Stored, len(keys))
		errs := make([]error, len(parts))
		var wg sync.WaitGroup
		for i, p := range parts {
			wg.Go(func() {
				var some []machine.Stored
				some, errs[i] = r.dispatcher.GetAll(ctx, r.target(p.partition), p.keys)
				for j, s := range some {
					found[p.at[j]] = s
				}
			})
		}
		wg.Wait()
		misrouted := false
		for i, err := range errs {
			if isRefusal(err) {
				misrouted, err = true, r.reroute(ctx, parts[i].partition)
			}
			if err != nil {
				return nil, 0, err
			}
		}
		if !misrouted {
			return found, len(parts), nil
		}
	}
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
