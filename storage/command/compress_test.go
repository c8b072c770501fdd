package command

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/internal/compress"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// batchOfSize returns a batch that takes exactly size bytes. Its last command is one repeated letter, and the others are empty.
func batchOfSize(commands, size int) *Batch {
	b := &Batch{Level: VersionCompression, Time: 1, WallMillis: 2, Writer: 3, Commands: make([][]byte, commands)}
	room := size - len(b.Append(nil)) + 1
	b.Commands[commands-1] = bytes.Repeat([]byte("v"), room-len(binary.AppendUvarint(nil, uint64(room))))
	return b
}

// compressedAs is Compress without its conditions.
func compressedAs(format compress.Codec, plain []byte) []byte {
	return format.Append([]byte{plain[0], plain[1] | batchCompressed, byte(format)}, plain[batchHeadBytes:])
}

func TestCompress(t *testing.T) {
	old, full, random := batchOfSize(1, 100_000), batchOfSize(2, 2000), batchOfSize(1, 100_000)
	old.Level = VersionCompression - 1
	full.UnconfirmedSince, full.Start, full.Priors = 4, 5, Priors{Base: 6, Of: [][]byte{[]byte("a"), []byte("b")}}
	_, _ = rand.NewChaCha8([32]byte{}).Read(random.Commands[0][:97_000])
	for name, c := range map[string]struct {
		batch *Batch
		want  compress.Codec
	}{
		"old cluster version": {old, compress.None},
		"saves little":        {random, compress.None},
		"too small":           {batchOfSize(4, minCompressedBatch-1), compress.None},
		"smallest":            {batchOfSize(4, minCompressedBatch), compress.Snappy},
		"too small for zstd":  {batchOfSize(4, minZstdBatch-1), compress.Snappy},
		"smallest for zstd":   {batchOfSize(4, minZstdBatch), compress.Zstd},
		"small commands":      {batchOfSize(10, 10*maxZstdCommand), compress.Zstd},
		"large commands":      {batchOfSize(10, 10*maxZstdCommand+1), compress.Snappy},
		"all fields":          {full, compress.Snappy},
		"largest":             {batchOfSize(1, limits.MaxEntryBytes), compress.Snappy},
		"too large to decode": {batchOfSize(1, limits.MaxEntryBytes+1), compress.None},
	} {
		plain := c.batch.Append(nil)
		data := c.batch.Compress(plain)
		if c.want == compress.None {
			if !bytes.Equal(data, c.batch.Append(nil)) {
				t.Errorf("%s: the batch was changed", name)
			}
		} else if !bytes.Equal(data[:3], []byte{14, plain[1] | 4, byte(c.want)}) || cap(data) > len(plain)/10 {
			t.Errorf("%s: %d bytes became %d that start with %x", name, len(plain), cap(data), data[:3])
		}
		if got := PlainSize(data); got != len(plain) {
			t.Errorf("%s: the plain size is %d, want %d", name, got, len(plain))
		}
		if got, err := DecodeBatch(data); err != nil || !bytes.Equal(got.Append(nil), plain) {
			t.Errorf("%s: it decodes to another batch: %v", name, err)
		}
	}
}

// The encoders' output may change, so these files are only read.
func TestGoldenCompressedBatches(t *testing.T) {
	want := batchOfSize(4, 4000).Append(nil)
	for _, name := range []string{"batch-snappy.hex", "batch-zstd.hex"} {
		text, readErr := os.ReadFile(filepath.Join("testdata", name))
		data, hexErr := hex.DecodeString(strings.Join(strings.Fields(string(text)), ""))
		got, err := DecodeBatch(data)
		if err := errors.Join(readErr, hexErr, err); err != nil || !bytes.Equal(got.Append(nil), want) {
			t.Errorf("%s decodes to another batch: %v", name, err)
		}
	}
}

func TestDamagedCompressedBatches(t *testing.T) {
	plain, oversized := batchOfSize(2, 3000).Append(nil), batchOfSize(1, limits.MaxEntryBytes+1).Append(nil)
	for _, format := range []compress.Codec{compress.Snappy, compress.Zstd} {
		good := compressedAs(format, plain)
		for name, data := range map[string][]byte{
			"no codec":            good[:2],
			"no block":            good[:3],
			"cut block":           good[:len(good)-1],
			"trailing byte":       append(slices.Clone(good), 1),
			"unknown codec":       slices.Concat(good[:2], []byte{9}, good[3:]),
			"old cluster version": slices.Concat([]byte{twelfthBatch}, good[1:]),
			"cut command":         compressedAs(format, plain[:len(plain)-1]),
			"oversized":           compressedAs(format, oversized),
		} {
			if _, err := DecodeBatch(data); storage.KindOf(err) != storage.Corrupt {
				t.Errorf("%s, codec %d: got %v", name, format, err)
			}
			if size := PlainSize(data); size < len(data) || size > limits.MaxEntryBytes {
				t.Errorf("%s, codec %d: the plain size is %d", name, format, size)
			}
		}
	}
}

// FuzzDecodeBatch checks that a batch holds no more than PlainSize says, and means the same when it is written again.
func FuzzDecodeBatch(f *testing.F) {
	b := Batch{Level: VersionCompression, Time: 1, UnconfirmedSince: 2}
	for _, c := range examples(f) {
		b.Commands = append(b.Commands, c.Append(nil))
	}
	slices.SortFunc(b.Commands, bytes.Compare)
	plain := b.Append(nil)
	f.Add(plain)
	f.Add(compressedAs(compress.Snappy, plain))
	f.Add(compressedAs(compress.Zstd, plain))
	f.Fuzz(func(t *testing.T, data []byte) {
		size := PlainSize(data)
		if size < len(data) || size > max(len(data), limits.MaxEntryBytes) {
			t.Fatalf("%d bytes have the plain size %d", len(data), size)
		}
		first, err := DecodeBatch(data)
		if err != nil {
			return
		}
		plain := first.Append(nil)
		if len(plain) > size {
			t.Fatalf("the batch has %d bytes, and the plain size %d", len(plain), size)
		}
		second, err := DecodeBatch(first.Compress(plain))
		if err != nil || !bytes.Equal(second.Append(nil), plain) {
			t.Fatalf("%v (-first +second):\n%s", err, cmp.Diff(first, second))
		}
	})
}
