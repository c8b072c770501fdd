// Package compress encodes and decodes blocks of stored data. The decoders accept any input, and never
// allocate more than the caller's limit for the result.
//
// The encoded bytes differ between CPUs and library versions, so nothing that peers compare may depend on them.
package compress

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// Codec is a compression format. The values are stored, and are those of Badger's manifest.
type Codec uint8

const (
	// None copies its input.
	None Codec = 0
	// Snappy is Snappy's block format. It decodes about four times as fast as Zstd.
	Snappy Codec = 1
	// Zstd is one Zstandard frame that states its size. It has no checksum, so the caller needs its own.
	Zstd Codec = 2
)

const (
	// window spans the largest item. An encoder keeps a buffer of about this size.
	window = 512 << 10
	// maxCoders bounds the memory of the zstd encoders and decoders. Further callers wait for one.
	maxCoders = 16
)

// The zstd coders wait on channels, which would belong to a testing/synctest bubble if they were made in one.
// So they are created when the program starts.
var encoder, decoder = newZstd()

func newZstd() (*zstd.Encoder, *zstd.Decoder) {
	coders := min(runtime.NumCPU()+2, maxCoders) // a goroutine may be preempted while it holds one
	e, encoderErr := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(coders),
		zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false), zstd.WithSingleSegment(true), zstd.WithZeroFrames(true))
	d, decoderErr := zstd.NewReader(nil, zstd.WithDecoderConcurrency(coders), zstd.WithDecodeAllCapLimit(true))
	if err := errors.Join(encoderErr, decoderErr); err != nil {
		panic(err) // the options are constants
	}
	e.EncodeAll([]byte{0}, nil) // makes the encoder's channel
	return e, d
}

// Append appends the encoding of plain, which must not overlap the capacity of dst.
func (c Codec) Append(dst, plain []byte) []byte {
	switch c {
	case Snappy:
		dst = slices.Grow(dst, s2.MaxEncodedLen(len(plain)))
		return dst[:len(dst)+len(s2.EncodeSnappy(dst[len(dst):cap(dst)], plain))]
	case Zstd:
		return encoder.EncodeAll(plain, dst)
	default:
		return append(dst, plain...)
	}
}

// Saves reports whether an encoding is enough smaller than its input to be worth decoding.
func Saves(encoded, plain int) bool { return encoded <= plain-plain/16 && encoded < plain }

// PlainSize returns the size that an encoding claims for its input, without decoding it. It fails beyond limit.
func (c Codec) PlainSize(encoded []byte, limit int) (int, error) {
	var size uint64
	switch c {
	case None:
		size = uint64(len(encoded))
	case Snappy:
		n, err := s2.DecodedLen(encoded)
		if err != nil {
			return 0, err
		}
		size = uint64(n)
	case Zstd:
		var h zstd.Header
		if err := h.Decode(encoded); err != nil {
			return 0, err
		}
		if !h.HasFCS {
			return 0, errors.New("the zstd frame does not state its size")
		}
		size = h.FrameContentSize
	default:
		return 0, fmt.Errorf("unknown compression format %d", c)
	}
	if size > uint64(limit) {
		return 0, fmt.Errorf("a compressed block claims %d bytes, above the limit of %d", size, limit)
	}
	return int(size), nil
}

// EncodedSize returns the length of the Snappy or Zstd encoding at the start of some bytes, or 0 if they end before it.
// It follows only the lengths, so the encoding may still be invalid.
func (c Codec) EncodedSize(b []byte) int {
	end := zstdEnd
	if c == Snappy {
		end = snappyEnd
	}
	if n := end(b); n <= len(b) {
		return n
	}
	return 0
}

// littleEndian reads up to n bytes from an offset.
func littleEndian(b []byte, offset, n int) int {
	var number [4]byte
	copy(number[:n], b[min(offset, len(b)):])
	return int(binary.LittleEndian.Uint32(number[:]) & math.MaxInt32)
}

func snappyEnd(b []byte) int {
	missing, at := binary.Uvarint(b)
	for missing > 0 && at > 0 && at < len(b) {
		tag := int(b[at])
		length, size := tag>>2+1, 0 // of the element's output, and of what follows its tag
		switch tag & 3 {
		case 0: // a literal
			if length > 60 {
				size = length - 60
				length = littleEndian(b, at+1, size) + 1
			}
			size += length
		case 1:
			length, size = tag>>2&7+4, 1
		case 2:
			size = 2
		case 3:
			size = 4
		}
		missing, at = missing-uint64(length), at+1+size
	}
	if missing != 0 {
		return 0
	}
	return max(at, 0)
}

func zstdEnd(b []byte) int {
	var h zstd.Header
	if h.Decode(b) != nil || h.HasCheckSum {
		return 0
	}
	for at := h.HeaderSize; at < len(b); {
		header := littleEndian(b, at, 3)
		size := header >> 3
		if header>>1&3 == 1 { // one repeated byte
			size = 1
		}
		if at += 3 + size; header&1 != 0 {
			return at
		}
	}
	return 0
}

// zstdSlack is the spare capacity with which zstd uses its fast decoder.
const zstdSlack = 16

// Decode returns the input of an encoding, in the memory of buf if that is large enough. The two must not
// overlap. It fails if the result would exceed limit.
func (c Codec) Decode(buf, encoded []byte, limit int) ([]byte, error) {
	size, err := c.PlainSize(encoded, limit)
	if err != nil {
		return nil, err
	}
	if cap(buf) < size+zstdSlack {
		buf = make([]byte, size+zstdSlack)
	}
	switch c {
	case Snappy:
		return s2.Decode(buf[:size], encoded)
	case Zstd:
		plain, err := decoder.DecodeAll(encoded, buf[:0:size+zstdSlack])
		if err == nil && len(plain) != size {
			err = errors.New("the zstd frame is followed by another")
		}
		if err != nil {
			return nil, err
		}
		return plain, nil
	default:
		return append(buf[:0], encoded...), nil
	}
}
