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

// Verified is the result of checking a range of a table's indexes against its items. The
// differences it counts have been repaired.
type Verified struct {
	// Items and Entries count what was examined.
	Items   int `json:"items"`
	Entries int `json:"entries"`
	// Missing counts added entries. Stale counts removed entries under an item's former index
	// key, and LeftOver removed entries of items that do not belong in the index.
	Missing  int `json:"missing"`
	Stale    int `json:"stale"`
	LeftOver int `json:"leftOver"`
	// Next is the cursor for the next call, empty at the end.
	Next []byte `json:"next,omitempty"`
}

const (
	// verifyItems is how many items and entries are compared at once.
	verifyItems = 1000
	// verifyDuration is the approximate duration of one VerifyIndexes call.
	verifyDuration = time.Second
)

// VerifyIndexes checks a range of a table's indexes against its items and repairs
// differences. from is the previous cursor, or nil to start. It throttles itself so that
// writes are not starved.
func (r *Router) VerifyIndexes(ctx context.Context, table string, from []byte) (Verified, error) {
	t, err := r.Lookup(table)
	if err != nil {
		return Verified{}, err
	}
	if len(t.Indexes) == 0 {
		return Verified{}, storage.Validationf("table %s has no indexes", table)
	}
	at, from, err := parseVerifyCursor(t, from)
	sum := Verified{}
	d := duty.New(ctx.Done())
	for end := time.Now().Add(verifyDuration); err == nil; d.Pause() {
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

// parseVerifyCursor decodes a cursor into a partition index and a position in that partition.
func parseVerifyCursor(t *catalog.Table, from []byte) (int, []byte, error) {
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

// verify checks and repairs one range of a partition, and returns the next position.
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
