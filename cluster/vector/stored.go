package vector

import (
	"errors"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// An index has these keys in layout.VectorKeyspace:
//
//	index ID | 'd' | …  → package ann's data
//	index ID | 'p'      → format u8, then for each part: group, keyspace, followed and built
//	                      as uvarints, and the cursor of its pass if it has one
//
// The format is 2 if the index has filters and only long labels, and otherwise 1.
//
// The progress is committed after the data that it describes, and a crash keeps a prefix of the
// engine's commits. Data without readable progress is garbage.
const (
	dataSection     = 'd'
	progressSection = 'p'
	progressFormat  = 1
	upgradedFormat  = 2

	// maxSavedCursor shortens a cursor, which only repeats some work, so that the record stays small.
	maxSavedCursor = 64
)

func (id indexID) key(section byte) []byte {
	return append(append(layout.KeyspacePrefix(layout.VectorKeyspace), id[:]...), section)
}

// savedPart is the stored progress of a part. cursor is nil without a pass.
type savedPart struct {
	keyspace layout.Keyspace
	followed uint64
	built    bool
	cursor   []byte
	// upgraded is the same in all parts of an index.
	upgraded bool
}

// encodeProgressLocked returns the progress record of the index.
func (x *derived) encodeProgressLocked() []byte {
	record := []byte{progressFormat}
	if x.upgraded {
		record[0] = upgradedFormat
	}
	for group, p := range x.parts {
		var built uint64
		if p.built {
			built = 1
		}
		var cursor []byte
		if p.pass != nil {
			if cursor = []byte{}; !p.pass.repeat {
				cursor = append(cursor, p.pass.cursor[:min(len(p.pass.cursor), maxSavedCursor)]...)
			}
		}
		record = codec.AppendOptional(codec.AppendUvarints(record, group, uint64(p.peer.keyspace), p.followed, built), cursor)
	}
	return record
}

// decodeProgress returns nil for a record that is missing or cannot be read.
func decodeProgress(record []byte) map[uint64]savedPart {
	r := codec.Reader{Rest: record}
	format := r.Byte()
	if format != progressFormat && format != upgradedFormat {
		return nil
	}
	parts := map[uint64]savedPart{}
	for len(r.Rest) > 0 {
		group := r.Uvarint()
		parts[group] = savedPart{
			keyspace: layout.Keyspace(r.Uvarint()), followed: r.Uvarint(), built: r.Uvarint() == 1, cursor: r.Optional(),
			upgraded: format == upgradedFormat,
		}
	}
	if r.Failed() {
		return nil
	}
	return parts
}

// restore returns the progress of a peer that the node has found at its start, or of any other if saved is nil.
func restore(saved map[uint64]savedPart, p *peer, parent uint64) progress {
	own, ok := saved[p.group]
	if !ok {
		own = saved[parent]
	}
	restored := progress{built: own.built && own.keyspace == p.keyspace, followed: p.applied, pass: newPass()}
	switch {
	case !ok || own.keyspace != p.keyspace || own.followed != p.applied:
	case own.cursor == nil:
		restored.pass = nil
	case len(own.cursor) > 0:
		restored.pass.cursor, restored.pass.began = own.cursor, restored.pass.since
	}
	return restored
}

// loadProgress finds all stored indexes. After an error, it returns those before it.
func loadProgress(e *engine.Engine) (map[indexID]map[uint64]savedPart, error) {
	view := e.View()
	defer view.Close()
	all := map[indexID]map[uint64]savedPart{}
	for next := layout.KeyspacePrefix(layout.VectorKeyspace); ; {
		var id indexID
		it := view.Iterate(next, layout.KeyspacePrefix(layout.VectorKeyspace+1), false)
		found := it.Next()
		if found {
			copy(id[:], it.Key()[layout.KeyspaceSize:])
		}
		err := it.Err()
		if it.Close(); err != nil || !found {
			return all, err
		}
		record, err := view.Get(id.key(progressSection))
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			return all, err
		}
		all[id], next = decodeProgress(record), id.key(0xff)
	}
}
