package router

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Verified is the result of checking a range of a table's indexes against its items. The
// differences it counts have been repaired, except those in Rebuilding.
type Verified struct {
	// Items and Entries count what was examined.
	Items   int `json:"items"`
	Entries int `json:"entries"`
	// Missing counts added entries. Stale counts removed entries under an item's former index
	// key, and LeftOver removed entries of items that do not belong in the index.
	Missing  int `json:"missing"`
	Stale    int `json:"stale"`
	LeftOver int `json:"leftOver"`
	// Rebuilding counts the differences in partitioned indexes, which are rebuilt in the background.
	Rebuilding int `json:"rebuilding,omitempty"`
	// Next is the cursor for the next call, empty at the end.
	Next []byte `json:"next,omitempty"`
}

const (
	// verifyItems is how many items and entries are compared at once.
	verifyItems = 1000
	// verifyDuration is the approximate duration of one VerifyIndexes call.
	verifyDuration = time.Second
)

// UsePacing has VerifyIndexes call the pause that start returns between its steps.
func (r *Router) UsePacing(start func(context.Context) (pause func() error)) { r.pace = start }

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
	todo, err := r.parseVerifyCursor(ctx, t, from)
	sum := Verified{}
	pause := loop.Pace(ctx, r.pace)
	for end := time.Now().Add(verifyDuration); err == nil; _ = pause() {
		if todo, err = r.verifyNext(ctx, t, todo, &sum); err != nil {
			break
		}
		if len(todo) == 0 {
			return sum, nil
		}
		if time.Now().After(end) {
			sum.Next = encodeVerifyCursor(todo)
			return sum, nil
		}
	}
	return Verified{}, err
}

// verifyPosition is where the verification of one partition resumes.
type verifyPosition struct {
	partition *catalog.Partition
	from      []byte
}

// verifyNext verifies one range at the first position of todo, and returns the remaining positions.
// There are several after a split, because both children resume where their parent stopped.
func (r *Router) verifyNext(ctx context.Context, t *catalog.Table, todo []verifyPosition, sum *Verified) ([]verifyPosition, error) {
	p, from := todo[0].partition, todo[0].from
	next, err := r.verify(ctx, p, from, sum)
	switch {
	case isRefusal(err):
		children, err := r.childrenOf(ctx, t, p)
		if err != nil {
			return nil, err
		}
		return append([]verifyPosition{{children[0], from}, {children[1], from}}, todo[1:]...), nil
	case err != nil:
		return nil, err
	case next != nil:
		todo[0].from = next
		return todo, nil
	case len(todo) > 1 || len(p.Hi) == 0:
		return todo[1:], nil
	}
	p, err = r.find(t, p.Hi)
	return []verifyPosition{{partition: p}}, err
}

// childrenOf returns the children of a partition that has refused a request.
func (r *Router) childrenOf(ctx context.Context, t *catalog.Table, p *catalog.Partition) (children [2]*catalog.Partition, err error) {
	if err := r.reroute(ctx, p); err != nil {
		return children, err
	}
	if _, err := r.current(t); err != nil {
		return children, err
	}
	state := r.catalog.State()
	if parent := state.Groups[p.Group]; parent != nil && parent.Split != nil {
		children = [2]*catalog.Partition{recordOf(state, parent.Split.Left), recordOf(state, parent.Split.Right)}
	}
	if children[0] == nil || children[1] == nil {
		return children, errVerifyCursor(t)
	}
	return children, nil
}

// encodeVerifyCursor encodes one position as its group and key. Several positions follow a zero byte,
// which is no group, and have the length of each key.
func encodeVerifyCursor(todo []verifyPosition) []byte {
	if len(todo) == 1 {
		return append(binary.AppendUvarint(nil, uint64(todo[0].partition.Group)), todo[0].from...)
	}
	cursor := []byte{0}
	for _, at := range todo {
		cursor = codec.AppendBytes(binary.AppendUvarint(cursor, uint64(at.partition.Group)), at.from)
	}
	return cursor
}

// parseVerifyCursor decodes a cursor. An empty one is the start of the table.
func (r *Router) parseVerifyCursor(ctx context.Context, t *catalog.Table, cursor []byte) ([]verifyPosition, error) {
	first, err := r.find(t, nil)
	if err != nil || len(cursor) == 0 {
		return []verifyPosition{{partition: first}}, err
	}
	if todo := decodeVerifyCursor(r.catalog.State(), t, cursor); todo != nil {
		return todo, nil
	}
	// The cursor may come from a node that knows of a newer split.
	if err := r.catalog.Refresh(ctx); err != nil {
		return nil, err
	}
	if todo := decodeVerifyCursor(r.catalog.State(), t, cursor); todo != nil {
		return todo, nil
	}
	return nil, errVerifyCursor(t)
}

// decodeVerifyCursor returns nil if the cursor is malformed or names a group that t does not have.
func decodeVerifyCursor(s *catalog.State, t *catalog.Table, cursor []byte) (todo []verifyPosition) {
	in := codec.Reader{Rest: cursor}
	several := cursor[0] == 0
	if several {
		in.Byte()
	}
	for len(in.Rest) > 0 {
		at := verifyPosition{partition: recordOf(s, cluster.GroupID(in.Uvarint()))}
		if several {
			at.from = in.BytesOrNil()
		} else {
			at.from, in.Rest = in.Rest, nil
		}
		if in.Failed() || at.partition == nil || at.partition.TableID != t.ID {
			return nil
		}
		todo = append(todo, at)
	}
	return todo
}

func errVerifyCursor(t *catalog.Table) error {
	return storage.Validationf("the cursor matches no partition of table %s: restart the verification", t.Name)
}

// verify checks and repairs one range of a partition, and returns the next position. If a repair
// fails, it counts only the repairs that were made, because the range is examined again.
func (r *Router) verify(ctx context.Context, p *catalog.Partition, from []byte, sum *Verified) ([]byte, error) {
	target := r.target(p)
	found, err := r.dispatcher.Compare(ctx, target, from, verifyItems)
	if err != nil {
		return nil, err
	}
	var writes []dispatch.Write
	for _, key := range slices.Concat(found.Missing, found.Stale, found.LeftOver) {
		writes = append(writes, dispatch.Write{Target: target, Command: &command.Command{Kind: command.Reindex, Key: key}})
	}
	for i, out := range r.dispatcher.ExecuteAll(ctx, writes) {
		switch failure := cmp.Or(out.Err, refusalOf(&out)); {
		case failure != nil:
			err = cmp.Or(err, failure)
		case i < len(found.Missing):
			sum.Missing++
		case i < len(found.Missing)+len(found.Stale):
			sum.Stale++
		default:
			sum.LeftOver++
		}
	}
	if err != nil {
		return nil, err
	}
	sum.Items += found.Items
	sum.Entries += found.Entries
	return found.Next, nil
}
