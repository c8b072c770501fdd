package command

import (
	"encoding/binary"
	"reflect"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/index"
)

// MaxBackfillKeyBytes bounds BackfillPosition.Next.
const MaxBackfillKeyBytes = 8 << 10

// BackfillPosition is how far a partition's backfill has come. The zero value is the start.
type BackfillPosition struct {
	// Next is the key at which it continues, unless Done says that it has visited all items.
	Next string
	Done bool
	// Items counts the visited items.
	Items uint64
}

// After reports whether p is further than q.
func (p BackfillPosition) After(q BackfillPosition) bool {
	return !q.Done && (p.Done || p.Next > q.Next)
}

// ContinuesBackfill reports whether s directly follows last, and needs nothing new of existing items.
func (s *Settings) ContinuesBackfill(last *Settings) bool {
	added := func(d index.Definition) bool {
		return !d.Partitioned && !slices.ContainsFunc(last.Indexes, func(old index.Definition) bool {
			old.Building = d.Building
			return reflect.DeepEqual(old, d)
		})
	}
	return s.Epoch == last.Epoch+1 && s.TTLAttribute == last.TTLAttribute && !slices.ContainsFunc(s.Indexes, added)
}

// HasBackfillPosition reports whether s carries the position of an unfinished backfill.
func (s *Settings) HasBackfillPosition() bool {
	return !s.Backfilled && s.Backfill.After(BackfillPosition{})
}

// The states of a backfill in encoded settings.
const (
	backfillPending = iota
	backfillComplete
	backfillAtPosition
)

func (s *Settings) appendBackfill(dst []byte) []byte {
	if !s.HasBackfillPosition() {
		return appendBool(dst, s.Backfilled)
	}
	dst = codec.AppendBytes(append(dst, backfillAtPosition), s.Backfill.Next)
	return binary.AppendUvarint(appendBool(dst, s.Backfill.Done), s.Backfill.Items)
}

func (s *Settings) readBackfill(r *codec.Reader) {
	switch r.Byte() {
	case backfillPending:
	case backfillComplete:
		s.Backfilled = true
	case backfillAtPosition:
		s.Backfill = BackfillPosition{Next: string(r.Bytes()), Done: readBool(r), Items: r.Uvarint()}
		if !s.HasBackfillPosition() || len(s.Backfill.Next) > MaxBackfillKeyBytes {
			r.Fail("invalid backfill position")
		}
	default:
		r.Fail("unknown backfill state")
	}
}
