package lsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strconv"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/roundtabledb/roundtable/storage"
)

// A memtable's log is a header, u64 key ID and 12 bytes of IV, and then records:
//
//	meta u8 | user meta u8 | uvarint key length, value length, expiry | key | value | u32 CRC-32C
//
// Key and value are encrypted together, with the record's offset appended to the IV. The last record
// of a commit has the flag endOfCommit, and its timestamp as a decimal value.
const (
	logHeader       = 8 + 12
	maxRecordHeader = 2 + 2*binary.MaxVarintLen32 + binary.MaxVarintLen64
	endOfCommit     = 1 << 7
)

// readMemtable returns the timestamps of the commits that Badger will replay from a log: those before
// the first invalid record. visit may be nil.
func readMemtable(f *File, keys *badger.KeyRegistry, visit func(Entry)) (commits []uint64, err error) {
	if f.Size < logHeader {
		return nil, nil
	}
	header, err := f.Bytes(0, logHeader)
	if err != nil {
		return nil, err
	}
	dataKey, err := keys.DataKey(binary.BigEndian.Uint64(header))
	if err != nil {
		return nil, storage.Damaged(f.Path, errors.New("its encryption key is not in "+badger.KeyRegistryFileName))
	}
	iv := bytes.Clone(header[8:])
	for offset := int64(logHeader); ; {
		r, err := readRecord(f, offset)
		if r == nil {
			return commits, err
		}
		if dataKey != nil {
			iv = binary.BigEndian.AppendUint32(iv[:logHeader-8], uint32(offset))
			if r.body, err = y.XORBlockAllocate(r.body, dataKey.Data, iv); err != nil {
				return nil, err
			}
		}
		offset += r.size
		key, value := r.body[:r.keyLength], r.body[r.keyLength:]
		if r.meta&endOfCommit != 0 {
			ts, err := strconv.ParseUint(string(value), 10, 64)
			if err != nil { // the header is damaged, so decryption gives noise
				return commits, nil
			}
			commits = append(commits, ts)
		} else if visit != nil {
			visit(Entry{Key: y.ParseKey(key), Version: y.ParseTs(key), Value: value, UserMeta: r.userMeta, meta: r.meta})
		}
	}
}

type record struct {
	meta, userMeta  byte
	size, keyLength int64
	body            []byte
}

// readRecord returns nil if there is no valid record at an offset.
func readRecord(f *File, offset int64) (*record, error) {
	b, err := f.Bytes(offset, min(maxRecordHeader, f.Size-offset))
	if len(b) < 2 {
		return nil, err
	}
	var fields [3]uint64
	head := 2
	for i := range fields {
		value, n := binary.Uvarint(b[head:])
		if n <= 0 || value > uint64(f.Size) {
			return nil, nil
		}
		fields[i], head = value, head+n
	}
	r := &record{meta: b[0], userMeta: b[1], keyLength: int64(fields[0])}
	end := int64(head) + r.keyLength + int64(fields[1])
	if r.size = end + 4; r.keyLength <= 8 || offset+r.size > f.Size { // a key ends with its version
		return nil, nil
	}
	if b, err = f.Bytes(offset, r.size); err != nil || crc(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return nil, err
	}
	r.body = b[head:end]
	return r, nil
}
