package command

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// ClientEpoch names the assignment under which a global endpoint serves a request: Region is the one that the request
// is signed for. A partition refuses the request once those clients have a newer assignment. It needs VersionClientEpochs.
type ClientEpoch struct {
	Region string
	Number uint64
}

// Append appends the region and the number.
func (e *ClientEpoch) Append(dst []byte) []byte {
	return binary.AppendUvarint(codec.AppendBytes(dst, e.Region), e.Number)
}

// ReadClientEpoch reads what Append wrote.
func ReadClientEpoch(r *codec.Reader) *ClientEpoch {
	return &ClientEpoch{Region: string(r.Bytes()), Number: r.Uvarint()}
}

func hasEpoch(b []byte) bool { return len(b) > 1 && Kind(b[0]) == inEpoch && b[1] == 0 }

// withoutEpoch returns the encoded command that follows the prefix for a ClientEpoch, if b has one.
func withoutEpoch(b []byte) []byte {
	if !hasEpoch(b) {
		return b
	}
	r := codec.Reader{Rest: b[2:]}
	_, _ = r.Bytes(), r.Uvarint()
	return r.Rest
}
