package router

import (
	"cmp"
	"context"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// TableKey is the key of an item of a table.
type TableKey struct {
	Table *catalog.Table
	Key   []byte
}

// GetAll reads items as they were at one moment, with every write of this region that was
// acknowledged before it began. It is refused with TransactionConflict if they change so often
// that there is no such moment.
//
// Items of one partition are read at once. Others are read until two rounds have found the
// same versions: then they were all so between the two.
func (r *Router) GetAll(ctx context.Context, keys []TableKey) ([]machine.Stored, error) {
	var before []machine.Stored
	for wait := (patience{}); ; {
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
			decided, err := r.settleFound(ctx, keys, found)
			if err != nil {
				return nil, err
			}
			if !decided {
				return found, checkSize(found)
			}
			again, found = true, nil // some items are others now
		}
		if again && !wait.on(ctx) {
			return nil, machine.Conflict()
		}
		before = found
	}
}

func sameVersions(a, b []machine.Stored) bool {
	for i := range a {
		if a[i].Version != b[i].Version || a[i].Exists != b[i].Exists {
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

// settleFound settles the locks that a read has met, and reports whether one was decided.
func (r *Router) settleFound(ctx context.Context, keys []TableKey, found []machine.Stored) (bool, error) {
	any := false
	for i, s := range found {
		if s.Lock == nil {
			continue
		}
		decided, err := r.settle(ctx, keys[i].Table, []machine.Lock{*s.Lock})
		if err != nil {
			return false, err
		}
		any = any || decided
	}
	return any, nil
}

// getAll reads items, those of each partition at once, and says of how many partitions they
// are.
func (r *Router) getAll(ctx context.Context, keys []TableKey) ([]machine.Stored, int, error) {
	for {
		revision := r.catalog.State().Revision
		parts, err := r.divide(keys)
		if err != nil {
			return nil, 0, err
		}
		found := make([]machine.Stored, len(keys))
		errs := make([]error, len(parts))
		var wg sync.WaitGroup
		for i, p := range parts {
			wg.Go(func() {
				var some []machine.Stored
				some, errs[i] = r.dispatcher.GetAll(ctx, p.target, p.keys)
				for j, s := range some {
					found[p.at[j]] = s
				}
			})
		}
		wg.Wait()
		misrouted := false
		for _, err := range errs {
			if err != nil && storage.KindOf(err) != storage.WrongPartition {
				return nil, 0, err
			}
			misrouted = misrouted || err != nil
		}
		if !misrouted {
			return found, len(parts), nil
		}
		if !r.newer(ctx, revision) {
			return nil, 0, errOldMap
		}
	}
}

// keysOf is the keys of one partition, and where they stand in the request.
type keysOf struct {
	target dispatch.Target
	keys   [][]byte
	at     []int
}

func (r *Router) divide(keys []TableKey) (parts []*keysOf, err error) {
	for i, k := range keys {
		target, err := r.locate(k.Table, k.Key)
		if err != nil {
			return nil, err
		}
		var part *keysOf
		for _, p := range parts {
			if p.target.Group == target.Group {
				part = p
			}
		}
		if part == nil {
			part = &keysOf{target: target}
			parts = append(parts, part)
		}
		part.keys, part.at = append(part.keys, k.Key), append(part.at, i)
	}
	return parts, nil
}
