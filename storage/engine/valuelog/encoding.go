package valuelog

import (
	"fmt"

	"github.com/roundtabledb/roundtable/storage/internal/compress"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Encoding says how a record holds its value. It is 0 if compression was not tried, which is all that
// releases up to 1.0.0 can read. Otherwise its top four bits are the codec plus one, and the rest is the
// plain length of a compressed value.
type Encoding uint32

const (
	codecShift = 28
	// incompressible marks a plain value that compression did not shrink.
	incompressible = Encoding(compress.None+1) << codecShift
	// maxPlainSize bounds what a record decodes to.
	maxPlainSize = limits.MaxEngineValueBytes

	_ uint = 1<<codecShift - 1 - maxPlainSize
)

func (e Encoding) compressed() bool      { return e != 0 && e != incompressible }
func (e Encoding) codec() compress.Codec { return compress.Codec(e>>codecShift) - 1 }
func (e Encoding) plainSize() int        { return int(e & (1<<codecShift - 1)) }

// Encode compresses a value for Append, unless that saves little. The result is valid until the next call.
func (l *Log) Encode(codec compress.Codec, value []byte) ([]byte, Encoding) {
	l.encoded = codec.Append(l.encoded[:0], value)
	if !compress.Saves(len(l.encoded), len(value)) || len(value) > maxPlainSize {
		return value, incompressible
	}
	return l.encoded, Encoding(codec+1)<<codecShift | Encoding(len(value))
}

// decode returns a compressed value in new memory.
func (e Encoding) decode(encoded []byte) ([]byte, error) {
	value, err := e.codec().Decode(nil, encoded, min(e.plainSize(), maxPlainSize))
	if err != nil {
		return nil, err
	}
	if len(value) != e.plainSize() {
		return nil, fmt.Errorf("the value has %d bytes, expected %d", len(value), e.plainSize())
	}
	return value[:len(value):len(value)], nil
}
