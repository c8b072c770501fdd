package record

import (
	"bytes"
	"encoding/binary"
)

const (
	// SegmentHeaderSize is the size of what precedes a segment's frames.
	SegmentHeaderSize = 24
	// FrameHeaderSize is the size of what precedes a frame's records.
	FrameHeaderSize = 24
	identitySize    = 24

	formatVersion = 1
	// sealedVersion is that of the identity of a log whose entries are sealed.
	sealedVersion = 2
	identityMagic = "Roundlog"
	segmentMagic  = "Roundseg"
	frameMagic    = "RTfr"
)

// AppendSegmentHeader appends the header of a segment.
func AppendSegmentHeader(b []byte, s Seed, number uint32) []byte {
	start := len(b)
	b = append(b, segmentMagic...)
	b = binary.LittleEndian.AppendUint32(b, formatVersion)
	b = binary.LittleEndian.AppendUint32(b, number)
	b = binary.LittleEndian.AppendUint32(b, s.sum(b[start:]))
	return append(b, 0, 0, 0, 0)
}

// ValidSegmentHeader says whether b begins with the header of the segment.
func ValidSegmentHeader(b []byte, s Seed, number uint32) bool {
	return len(b) >= SegmentHeaderSize &&
		bytes.Equal(b[:SegmentHeaderSize], AppendSegmentHeader(nil, s, number))
}

// AppendIdentity appends the content of the identity file.
func AppendIdentity(b []byte, salt uint64, sealed bool) []byte {
	version := uint32(formatVersion)
	if sealed {
		version = sealedVersion
	}
	b = append(b, identityMagic...)
	b = binary.LittleEndian.AppendUint32(b, version)
	rest := binary.LittleEndian.AppendUint64(nil, salt)
	sum := Seed(Seed(0).sum(b)).sum(rest)
	b = binary.LittleEndian.AppendUint32(b, sum)
	return append(b, rest...)
}

// ParseIdentity returns the salt that an identity file holds, and whether the log's entries
// are sealed.
func ParseIdentity(b []byte) (salt uint64, sealed, ok bool) {
	if len(b) != identitySize {
		return 0, false, false
	}
	salt = binary.LittleEndian.Uint64(b[16:])
	sealed = binary.LittleEndian.Uint32(b[8:]) == sealedVersion
	return salt, sealed, bytes.Equal(b, AppendIdentity(nil, salt, sealed))
}

// IntactIdentity reports whether an identity file of any version matches its checksum.
func IntactIdentity(b []byte) bool {
	return len(b) >= identitySize && string(b[:8]) == identityMagic &&
		Seed(Seed(0).sum(b[:12])).sum(b[16:]) == binary.LittleEndian.Uint32(b[12:])
}

// SealFrame fills in the header of the frame that b is.
func SealFrame(b []byte, s Seed, number uint64) {
	copy(b, frameMagic)
	binary.LittleEndian.PutUint64(b[8:], number)
	binary.LittleEndian.PutUint32(b[16:], uint32(len(b)-FrameHeaderSize))
	binary.LittleEndian.PutUint32(b[20:], s.sum(b[FrameHeaderSize:]))
	binary.LittleEndian.PutUint32(b[4:], s.sum(b[8:FrameHeaderSize]))
}

// FrameNumber returns the number of the frame that b begins with, judged by
// its header alone.
func FrameNumber(b []byte, s Seed) (number uint64, ok bool) {
	if len(b) < FrameHeaderSize || string(b[:4]) != frameMagic ||
		s.sum(b[8:FrameHeaderSize]) != binary.LittleEndian.Uint32(b[4:]) {
		return 0, false
	}
	return binary.LittleEndian.Uint64(b[8:]), true
}

// FrameSize returns the size of the frame that b begins with, judged by its header alone.
func FrameSize(b []byte, s Seed) (size int64, ok bool) {
	if _, ok := FrameNumber(b, s); !ok {
		return 0, false
	}
	return FrameHeaderSize + int64(binary.LittleEndian.Uint32(b[16:])), true
}

// ParseFrame returns the number and the records of the frame that b begins
// with.
func ParseFrame(b []byte, s Seed) (number uint64, records []byte, ok bool) {
	number, ok = FrameNumber(b, s)
	if !ok {
		return 0, nil, false
	}
	end := FrameHeaderSize + int64(binary.LittleEndian.Uint32(b[16:]))
	if end > int64(len(b)) {
		return 0, nil, false
	}
	records = b[FrameHeaderSize:end]
	return number, records, s.sum(records) == binary.LittleEndian.Uint32(b[20:])
}

// LaterFrame looks anywhere in b for the header of a frame with at least the
// given number, and returns where it is.
func LaterFrame(b []byte, s Seed, least uint64) (at int, ok bool) {
	magic := []byte(frameMagic)
	for {
		i := bytes.Index(b[at:], magic)
		if i < 0 {
			return 0, false
		}
		at += i
		if number, ok := FrameNumber(b[at:], s); ok && number >= least {
			return at, true
		}
		at++
	}
}
