package router

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/dispatch"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Verified is what a part of a table's indexes was like beside its items. What was wrong
// has been mended.
type Verified struct {
	// Items and Entries are how many were looked at.
	Items   int `json:"items"`
	Entries int `json:"entries"`
	// Missing entries were added. Stale ones, under which an item was once, and those that
	// were LeftOver of items that the index does not have, were removed.
	Missing  int `json:"missing"`
	Stale    int `json:"stale"`
	LeftOver int `json:"leftOver"`
	// Next is where to go on, empty at the end.
	Next []byte `json:"next,omitempty"`
}

const (
	// verifyItems is how many items and entries are compared at once.
	verifyItems = 1000
	// verifyFor is about how long one VerifyIndexes takes.
	verifyFor = time.Second
)

// VerifyIndexes compares a part of a table's indexes with its items, and mends what
// differs. It begins where an earlier call has ended, nil for the start, and keeps to a
// share of the time, so that writes go on beside it.
func (r *Router) VerifyIndexes(ctx context.Context, table string, from []byte) (Verified, error) {
	t, err := r.Lookup(table)
	if err != nil {
		return Verified{}, err
	}
	if len(t.Indexes) == 0 {
		return Verified{}, storage.Validationf("table %s has no indexes", table)
	}
	at, from, err := partitionAt(t, from)
	sum := Verified{}
	d := duty.New(ctx.Done())
	for end := time.Now().Add(verifyFor); err == nil; d.Pause() {
		if from, err = r.verify(ctx, t.Partitions[at], from, &sum); err != nil {
			break
		}
		if from == nil {
			if at++; at == len(t.Partitions) {
				return sum, nil
			}
		}
		if time.Now().After(end) {
			sum.Next = append(binary.AppendUvarint(nil, uint64(t.Partitions[at].Group)), from...)
			return sum, nil
		}
	}
	return Verified{}, err
}

// partitionAt is the partition at which to go on, and where in it.
func partitionAt(t *catalog.Table, from []byte) (int, []byte, error) {
	if len(t.Partitions) == 0 {
		return 0, nil, storage.Errorf(storage.Unavailable, "table %s has no partitions yet", t.Name)
	}
	if len(from) == 0 {
		return 0, nil, nil
	}
	id, n := binary.Uvarint(from)
	at := slices.IndexFunc(t.Partitions, func(p *catalog.Partition) bool { return p.Group == cluster.GroupID(id) })
	if n <= 0 || at < 0 {
		return 0, nil, storage.Validationf("the cursor matches no partition of table %s: restart the verification", t.Name)
	}
	return at, from[n:], nil
}

// verify compares a part of a partition, mends it, and returns where to go on.
func (r *Router) verify(ctx context.Context, p *catalog.Partition, from []byte, sum *Verified) ([]byte, error) {
	target := dispatch.Target{Group: p.Group, Peers: p.Peers}
	found, err := r.dispatcher.Compare(ctx, target, from, verifyItems)
	if err != nil {
		return nil, err
	}
	var writes []dispatch.Write
	for _, key := range slices.Concat(found.Missing, found.Stale, found.LeftOver) {
		writes = append(writes, dispatch.Write{Target: target, Command: &command.Command{Kind: command.Reindex, Key: key}})
	}
	for _, out := range r.dispatcher.ExecuteAll(ctx, writes) {
		if out.Err != nil {
			return nil, out.Err
		}
		if out.Result.Err != nil {
			return nil, out.Result.Err
		}
	}
	sum.Items += found.Items
	sum.Entries += found.Entries
	sum.Missing += len(found.Missing)
	sum.Stale += len(found.Stale)
	sum.LeftOver += len(found.LeftOver)
	return found.Next, nil
}
