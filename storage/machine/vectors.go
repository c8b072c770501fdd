package machine

import (
	"bytes"
	"slices"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// The entries of a vector index are not replicated state. Apply validates and meters the writes of
// clients, and an Observer learns which items have changed.

// checkVectors refuses a client's write that gives an item an invalid vector, HASH value or filter value.
func (a *applier) checkVectors(it, before item.Encoded) error {
	if !a.meta.HasVectors() {
		return nil
	}
	defs := a.meta.Settings.Vectors
	a.spent.work += expr.Work(len(defs) * (len(it) + len(before)))
	for i := range defs {
		err := defs[i].Check(it, before)
		switch {
		case err != nil:
		case a.level >= command.VersionNullFilters:
			err = defs[i].CheckNullableFilters(it, before)
		case a.level >= command.VersionVectorFilters:
			err = defs[i].CheckFilters(it, before)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// meterItem raises res.WriteSize to that of an item's old or new state.
func (a *applier) meterItem(it item.Encoded, size int, res *command.Result) {
	if a.level >= command.VersionVectorFilters && a.meta.HasVectors() {
		defs := a.meta.Settings.Vectors
		a.spent.work += expr.Work(len(defs) * len(it))
		res.WriteSize = max(res.WriteSize, index.WriteSize(defs, it, size))
	}
}

// chargeVectors lists in res what an effect writes in vector indexes.
func (a *applier) chargeVectors(old *layout.Record, e *effect, res *command.Result) error {
	if !a.meta.HasVectors() || !e.charged() {
		return nil
	}
	defs := a.meta.Settings.Vectors
	a.spent.work += expr.Work(len(defs) * (len(old.Item) + len(e.item)))
	for i := range defs {
		changes := [][2]item.Encoded{{old.Item, e.item}}
		if a.level >= command.VersionVectorFilters && defs[i].Moves(old.Item, e.item) {
			changes = [][2]item.Encoded{{old.Item, nil}, {nil, e.item}}
		}
		for _, change := range changes {
			written, err := defs[i].Written(change[0], change[1])
			if err != nil {
				return err
			}
			if written > 0 {
				res.Vectors = append(res.Vectors, command.VectorWrite{ID: defs[i].ID, Bytes: uint32(written)})
			}
		}
	}
	return nil
}

// changesOnlyVectors reports whether next adds or removes vector indexes, or keeps some, and asks
// nothing else of existing items that the partition has not done.
func (a *applier) changesOnlyVectors(next *command.Settings) bool {
	now := a.meta.Settings
	if now == nil {
		now = &command.Settings{Backfilled: true}
	}
	return now.Backfilled && len(now.Vectors)+len(next.Vectors) > 0 && bytes.Equal(backfilledPart(now), backfilledPart(next))
}

// backfilledPart encodes the settings whose change needs a backfill.
func backfilledPart(s *command.Settings) []byte {
	part := command.Settings{TTLAttribute: s.TTLAttribute, Indexes: slices.Clone(s.Indexes)}
	for i := range part.Indexes {
		part.Indexes[i].Building = false
	}
	return part.Append(nil)
}
