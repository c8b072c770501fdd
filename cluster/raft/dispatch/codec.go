package dispatch

import (
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Reads between nodes. Integers are unsigned varints and byte strings stand
// behind their length.
//
//	Get request    flags key
//	Get answer     flags version size item lock
//	Page request   flags lo hi limit maxBytes filter projection
//	Page answer    flags count scanned scannedBytes last n·item m·(key flags version size item lock) l·lock
//	lock           key id(16) anchor's table and key; where flagged, and at the end of a page
//
// A filter or projection is a byte string, empty when there is none.
const (
	flagConsistent byte = 1 << iota
	flagReverse
	flagCountOnly
	flagTombstones
	// flagAnyAge lets a peer answer that has not heard from its leader for long.
	flagAnyAge
	// flagShared says that expressions have the shared encoding.
	flagShared
	// flagVersions asks for Versions instead of a page.
	flagVersions
	// flagVerified is PageRequest.Verified.
	flagVerified
)

const (
	flagExists byte = 1 << iota
	flagTombstone
	flagMore
	flagLocked
	// flagIncluded says that a page covers further groups. It is set only if the request named some.
	flagIncluded
	// flagMetadata says that a state ends with its merge metadata and version vector.
	flagMetadata
	// flagGarbage says that a page has Page.Garbage. It is set only if the request had a limit.
	flagGarbage
)

func appendGet(dst, key []byte, consistent bool) []byte {
	dst = slices.Grow(dst, 1+len(key))
	return append(append(dst, flagIf(consistent, flagConsistent)), key...)
}

func decodeGet(b []byte) (key []byte, flags byte, err error) {
	r := codec.Reader{Rest: b}
	flags = r.Byte()
	return r.Rest, flags, r.Err(message)
}

// storedRoom is what a Get answer takes beside item and region.
const storedRoom = 16

func appendStored(dst []byte, s layout.Record) []byte {
	dst = slices.Grow(dst, storedRoom+len(s.Item)+len(s.Version.Region))
	dst = append(dst, flagIf(s.Exists, flagExists)|flagIf(s.Tombstone, flagTombstone)|flagIf(s.Lock != nil, flagLocked)|
		flagIf(s.Metadata != nil, flagMetadata))
	dst = s.Version.Append(dst)
	dst = binary.AppendUvarint(dst, uint64(s.Size))
	dst = codec.AppendBytes(dst, s.Item)
	if s.Lock != nil {
		dst = appendLock(dst, s.Lock)
	}
	if s.Metadata != nil {
		dst = codec.AppendOptional(codec.AppendBytes(dst, s.Metadata), s.Saw)
	}
	return dst
}

func appendLock(dst []byte, l *layout.Lock) []byte {
	dst = append(codec.AppendBytes(dst, l.Key), l.ID[:]...)
	return codec.AppendBytes(codec.AppendBytes(dst, l.Primary.Table), l.Primary.Key)
}

func decodeStored(b []byte) (layout.Record, error) {
	r := codec.Reader{Rest: b}
	s := readStored(&r)
	return s, r.Err(message)
}

func appendPageRequest(dst []byte, q machine.PageRequest, flags byte) []byte {
	dst = append(dst, flags|flagIf(q.Reverse, flagReverse)|
		flagIf(q.CountOnly, flagCountOnly)|flagIf(q.WithTombstones, flagTombstones)|flagIf(q.Verified, flagVerified))
	dst = codec.AppendBytes(dst, q.Lo)
	dst = codec.AppendBytes(dst, q.Hi)
	dst = binary.AppendUvarint(dst, uint64(q.Limit))
	dst = binary.AppendUvarint(dst, uint64(q.MaxBytes))
	e := expr.Encoder{Shared: flags&flagShared != 0}
	var filter, projection []byte
	if q.Filter != nil {
		filter = e.Condition(nil, q.Filter)
	}
	if q.Projection != nil {
		projection = e.Projection(nil, q.Projection)
	}
	dst = codec.AppendBytes(codec.AppendBytes(dst, filter), projection)
	if q.Index == 0 && q.MaxGarbage == 0 {
		return dst // as nodes expect it that know no indexes
	}
	var view []byte
	if q.View != nil {
		view = e.Projection(nil, q.View)
	}
	dst = codec.AppendBytes(binary.AppendUvarint(dst, uint64(q.Index)), view)
	if len(q.Include) == 0 && q.MaxGarbage == 0 {
		return dst
	}
	dst = appendGroups(dst, q.Include)
	if q.MaxGarbage == 0 {
		return dst
	}
	return binary.AppendUvarint(dst, uint64(q.MaxGarbage))
}

func appendGroups(dst []byte, groups []uint64) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(groups)))
	for _, id := range groups {
		dst = binary.AppendUvarint(dst, id)
	}
	return dst
}

func readGroups(r *codec.Reader) (groups []uint64) {
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		groups = append(groups, r.Uvarint())
	}
	return groups
}

func decodePageRequest(b []byte) (q machine.PageRequest, flags byte, err error) {
	r := codec.Reader{Rest: b}
	flags = r.Byte()
	q.Reverse = flags&flagReverse != 0
	q.CountOnly = flags&flagCountOnly != 0
	q.WithTombstones = flags&flagTombstones != 0
	q.Verified = flags&flagVerified != 0
	q.Lo = r.BytesOrNil()
	q.Hi = r.BytesOrNil()
	q.Limit = int(r.Uvarint())
	q.MaxBytes = int(r.Uvarint())
	filter, projection := r.BytesOrNil(), r.BytesOrNil()
	var view []byte
	if len(r.Rest) > 0 {
		q.Index, view = uint16(r.Uvarint()), r.BytesOrNil()
	}
	if len(r.Rest) > 0 {
		q.Include = readGroups(&r)
	}
	if len(r.Rest) > 0 {
		q.MaxGarbage = int(r.Uvarint())
	}
	if err := r.Err(message); err != nil {
		return q, 0, err
	}
	d := expr.Decoder{Shared: flags&flagShared != 0}
	if len(filter) > 0 {
		if q.Filter, _, err = d.Condition(filter); err != nil {
			return q, 0, err
		}
	}
	if q.Projection, err = decodeProjection(&d, projection); err != nil {
		return q, 0, err
	}
	q.View, err = decodeProjection(&d, view)
	return q, flags, err
}

// decodeProjection reads a projection, nil for none.
func decodeProjection(d *expr.Decoder, b []byte) (*expr.Projection, error) {
	if len(b) == 0 {
		return nil, nil
	}
	p, _, err := d.Projection(b)
	return p, err
}

func appendPage(dst []byte, p machine.Page) []byte {
	dst = append(dst, flagIf(p.More, flagMore)|flagIf(len(p.Included) > 0, flagIncluded)|flagIf(p.Garbage > 0, flagGarbage))
	if len(p.Included) > 0 {
		dst = appendGroups(dst, p.Included)
	}
	if p.Garbage > 0 {
		dst = binary.AppendUvarint(dst, uint64(p.Garbage))
	}
	dst = binary.AppendUvarint(dst, uint64(p.Count))
	dst = binary.AppendUvarint(dst, uint64(p.Scanned))
	dst = binary.AppendUvarint(dst, uint64(p.ScannedBytes))
	dst = codec.AppendBytes(dst, p.Last)
	dst = binary.AppendUvarint(dst, uint64(len(p.Items)))
	for _, e := range p.Items {
		dst = codec.AppendBytes(dst, e)
	}
	dst = binary.AppendUvarint(dst, uint64(len(p.Stored)))
	for _, s := range p.Stored {
		dst = appendStored(codec.AppendBytes(dst, s.Key), s)
	}
	for i := range p.Locks {
		dst = appendLock(dst, &p.Locks[i])
	}
	return dst
}

func decodePage(b []byte) (machine.Page, error) {
	r := codec.Reader{Rest: b}
	var p machine.Page
	flags := r.Byte()
	if p.More = flags&flagMore != 0; flags&flagIncluded != 0 {
		p.Included = readGroups(&r)
	}
	if flags&flagGarbage != 0 {
		p.Garbage = int(r.Uvarint())
	}
	p.Count = int(r.Uvarint())
	p.Scanned = int(r.Uvarint())
	p.ScannedBytes = int(r.Uvarint())
	p.Last = r.BytesOrNil()
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		p.Items = append(p.Items, item.Encoded(r.BytesOrNil()))
	}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		key := r.BytesOrNil()
		stored := readStored(&r)
		stored.Key = key
		p.Stored = append(p.Stored, stored)
	}
	for len(r.Rest) > 0 {
		p.Locks = append(p.Locks, readLock(&r))
	}
	return p, r.Err(message)
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

// message is what errors call what cannot be read.
const message = "dispatch: a message"

func readStored(r *codec.Reader) layout.Record {
	flags := r.Byte()
	s := layout.Record{
		Exists:    flags&flagExists != 0,
		Tombstone: flags&flagTombstone != 0,
		Version:   hlc.Read(r),
		Size:      int(r.Uvarint()),
		Item:      item.Encoded(r.BytesOrNil()),
	}
	if flags&flagLocked != 0 {
		l := readLock(r)
		s.Lock = &l
	}
	if flags&flagMetadata != 0 {
		s.Metadata, s.Saw = r.Bytes(), r.Optional()
	}
	return s
}

func readLock(r *codec.Reader) (l layout.Lock) {
	l.Key = r.BytesOrNil()
	copy(l.ID[:], r.Take(uint64(len(l.ID))))
	l.Primary.Table, l.Primary.Key = string(r.Bytes()), r.BytesOrNil()
	return l
}
