package archive

import (
	"context"
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// A block is the payload of a segment or snapshot chunk:
//
//	block   predecessor's ID, record*
//	record  flags, key, time (varint), optional item, optional old item
const flagHasOld = 1

// hashBytes is the size of the hash that starts every key.
const hashBytes = 8

func appendRecord(dst []byte, r Record) []byte {
	var flags byte
	if r.HasOld {
		flags = flagHasOld
	}
	dst = binary.AppendVarint(codec.AppendBytes(append(dst, flags), r.Key), r.Time)
	return codec.AppendOptional(codec.AppendOptional(dst, r.Item), r.Old)
}

// block iterates over records without copying them.
type block struct {
	name, previous string
	encrypted      bool
	r              codec.Reader
}

func (a *Archive) readBlock(ctx context.Context, dir Dir, ref Ref) (block, error) {
	name := dir.in(dataArea) + ref.ID
	payload, encrypted, err := a.objects.get(ctx, name, ref.Sum)
	if err != nil {
		return block{}, a.reportLoss(ctx, dir, ref, err)
	}
	b, err := openBlock(name, payload)
	b.encrypted = encrypted
	return b, err
}

func openBlock(name string, payload []byte) (block, error) {
	b := block{name: name, r: codec.Reader{Rest: payload}}
	if b.previous = string(b.r.Bytes()); !b.more() {
		return block{}, damaged(name, "no records")
	}
	return b, nil
}

func (b *block) more() bool { return len(b.r.Rest) > 0 }

func (b *block) next() (Record, error) {
	flags := b.r.Byte()
	r := Record{Key: b.r.Bytes(), Time: b.r.Varint(), Item: b.r.Optional(), Old: b.r.Optional(), HasOld: flags == flagHasOld}
	if b.r.Failed() || flags > flagHasOld || len(r.Key) < hashBytes {
		return Record{}, damaged(b.name, "invalid record")
	}
	return r, nil
}

// hashOf returns the hash of a key, or the lowest hash at or after a shorter range bound.
func hashOf(key []byte) uint64 {
	var hash [hashBytes]byte
	copy(hash[:], key)
	return binary.BigEndian.Uint64(hash[:])
}

func hashKey(hash uint64) []byte { return binary.BigEndian.AppendUint64(nil, hash) }
