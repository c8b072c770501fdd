package wire

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
)

// The kinds of messages. Those of a frame lie back to back:
//
//	request   1 | id uvarint | method u8 | group uvarint | length uvarint | body
//	answer    2 | id uvarint | length uvarint | body
//	failure   3 | id uvarint | length uvarint | error
//
// and an error is
//
//	kind u8 | op | message | item | cause | code     each: length uvarint | bytes
//
// The code is optional.
//
// A frame ends with a message; gRPC has seen to its integrity.
const (
	Request = 1
	Answer  = 2
	Failure = 3
)

// Record is one message of a frame.
type Record struct {
	Kind byte
	// ID is chosen by the sender of requests and is unique on a lane of one
	// process. An answer carries that of its request.
	ID uint64
	// Method and Group are those of a request.
	Method byte
	Group  cluster.GroupID
	Body   []byte
}

// RecordOverhead is the most that AppendRecord adds to a body.
const RecordOverhead = 2 + 3*binary.MaxVarintLen64

// ErrFrame says that a frame is not what AppendRecord made.
var ErrFrame = errors.New("malformed frame")

// AppendRecord encodes a message.
func AppendRecord(dst []byte, r Record) []byte {
	dst = append(dst, r.Kind)
	dst = binary.AppendUvarint(dst, r.ID)
	if r.Kind == Request {
		dst = append(dst, r.Method)
		dst = binary.AppendUvarint(dst, uint64(r.Group))
	}
	return codec.AppendBytes(dst, r.Body)
}

// ReadRecord reads the first message of b. Its body is a part of b.
func ReadRecord(b []byte) (r Record, rest []byte, err error) {
	d := codec.Reader{Rest: b}
	r.Kind = d.Byte()
	r.ID = d.Uvarint()
	switch r.Kind {
	case Request:
		r.Method = d.Byte()
		r.Group = cluster.GroupID(d.Uvarint())
	case Answer, Failure:
	default:
		return Record{}, nil, fmt.Errorf("%w: message of kind %d", ErrFrame, r.Kind)
	}
	r.Body = d.Bytes()
	if d.Failed() {
		return Record{}, nil, ErrFrame
	}
	return r, d.Rest, nil
}

// AppendError encodes an error. What is around a storage.Error in the chain is
// left behind: it describes this node's view, for this node's log.
func AppendError(dst []byte, err error) []byte {
	var e *storage.Error
	if !errors.As(err, &e) {
		e = &storage.Error{Message: err.Error()}
	}
	cause := ""
	if e.Err != nil {
		cause = e.Err.Error()
	}
	dst = append(dst, byte(e.Kind))
	dst = codec.AppendBytes(dst, e.Op)
	dst = codec.AppendBytes(dst, e.Message)
	dst = codec.AppendBytes(dst, e.Item)
	dst = codec.AppendBytes(dst, cause)
	if code := errcode.Of(err); code != "" {
		dst = codec.AppendBytes(dst, string(code))
	}
	return dst
}

// DecodeError is the inverse of AppendError. The cause survives as text.
func DecodeError(b []byte) error {
	d := codec.Reader{Rest: b}
	e := &storage.Error{Kind: storage.Kind(d.Byte())}
	e.Op = string(d.Bytes())
	e.Message = string(d.Bytes())
	if item := d.Bytes(); len(item) > 0 {
		e.Item = item
	}
	if cause := d.Bytes(); len(cause) > 0 {
		e.Err = errors.New(string(cause))
	}
	var code errcode.Code
	if len(d.Rest) > 0 {
		code = errcode.Code(d.Bytes())
	}
	if d.Failed() {
		return storage.Errorf(storage.Internal, "an error that cannot be decoded, of %d bytes", len(b))
	}
	return code.Wrap(e)
}
