package command

import (
	"bytes"
	"sync"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/internal/compress"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// batchHeadBytes is the version and the flags, which are never compressed.
	batchHeadBytes = 2
	// minCompressedBatch is the size below which a batch stays plain.
	minCompressedBatch = 1 << 10
	// Zstd saves more than Snappy, but takes five times as long for each byte, and about 20 µs for each batch. That is a
	// small part of the cost of many small commands only: from minZstdBatch in total, and up to maxZstdCommand on average.
	minZstdBatch   = 3 << 10
	maxZstdCommand = 1536
)

// compressBuffers has the buffers that Compress encodes into. They are as large as the input, so it returns a copy.
var compressBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Compress returns the data of a log entry, given what b.Append returned. That is plain itself below
// VersionCompression, and if the batch is small or would not shrink much.
func (b *Batch) Compress(plain []byte) []byte {
	if b.Level < VersionCompression || len(plain) < minCompressedBatch || len(plain) > limits.MaxEntryBytes {
		return plain
	}
	format := compress.Snappy
	if len(plain) >= minZstdBatch && len(plain) <= len(b.Commands)*maxZstdCommand {
		format = compress.Zstd
	}
	buf := compressBuffers.Get().(*[]byte)
	defer compressBuffers.Put(buf)
	*buf = format.Append(append((*buf)[:0], plain[0], plain[1]|batchCompressed, byte(format)), plain[batchHeadBytes:])
	if !compress.Saves(len(*buf), len(plain)) {
		return plain
	}
	return bytes.Clone(*buf)
}

// PlainSize returns the size of an entry's data before Compress, without decoding it. It is never less than
// len(data). For a compressed batch, it also bounds what DecodeBatch decompresses.
func PlainSize(data []byte) int {
	r := codec.Reader{Rest: data}
	if _, flags := readBatchHead(&r); flags&batchCompressed == 0 {
		return len(data)
	}
	size, _ := compress.Codec(r.Byte()).PlainSize(r.Rest, limits.MaxEntryBytes-batchHeadBytes) // DecodeBatch reports the error
	return max(len(data), batchHeadBytes+size)
}

// decompress replaces what follows the head of a compressed batch with its plain form.
func decompress(r *codec.Reader) {
	format := compress.Codec(r.Byte())
	plain, err := format.Decode(nil, r.Rest, limits.MaxEntryBytes-batchHeadBytes)
	if err != nil {
		r.Fail(err.Error())
		return
	}
	r.Rest = plain
}
