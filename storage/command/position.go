package command

import (
	"math"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
)

// Limits of a Position.
const (
	MaxPositionJobBytes = math.MaxUint8
	// MaxPositionTasks is an exclusive bound of Position.Task.
	MaxPositionTasks = 1 << 17
)

// Position places a Put, Update or Delete in the work of a job. The partition stores it in the same commit as the
// item, so the write takes effect once, whichever node sends it and however late. It needs VersionPositions.
//
// A write is decided once its result is Final.
type Position struct {
	// Job is a name that no other job of the table ever has. Task is one of its tasks.
	Job  string
	Task uint32
	// At identifies the write in every attempt at the task: a record's number, for example, or an item's key.
	At []byte
	// From is the task's stored checkpoint, and at most At. The writes before it, in byte order, are decided,
	// and nobody needs their results any more. Those from it on may arrive in any order.
	From []byte
}

// PositionStatus says whether a write with a Position was evaluated.
type PositionStatus uint8

const (
	// Evaluated is the first result of a write.
	Evaluated PositionStatus = iota
	// Repeated means that the write was decided before. The result is the first one, without Item and Version.
	Repeated
	// Passed means that the write was decided before, and that the task has moved on. The result is empty.
	Passed
)

// PositionStatus is the status in the result of a write with a Position.
func (r *Result) PositionStatus() PositionStatus { return PositionStatus(r.Seq) }

// Final reports whether a result decides a write with a Position. Other refusals, such as that of a lock or a
// fence, leave no trace, and the write is to be sent again.
func (r *Result) Final() bool {
	return r.Err == nil || r.Err.Kind == storage.ConditionalCheckFailed || r.Err.Kind == storage.Validation ||
		r.Err.Kind == storage.Full // of an item collection: full disks refuse a write before the log
}

// positioned returns the encoded kind of a write that has a Position.
func (k Kind) positioned() Kind { return positionedPut + k - Put }

// isPositioned reports whether an encoded kind is that of a write with a Position.
func (k Kind) isPositioned() bool { return k >= positionedPut && k <= positionedDelete }

// append encodes the fields in order.
func (p *Position) append(dst []byte) []byte {
	if p == nil {
		p = new(Position)
	}
	dst = codec.AppendUvarints(codec.AppendBytes(dst, p.Job), uint64(p.Task))
	return codec.AppendBytes(codec.AppendBytes(dst, p.At), p.From)
}

func readPosition(r *codec.Reader) *Position {
	job, task := r.Bytes(), r.Uvarint()
	p := &Position{Job: string(job), Task: uint32(task), At: r.BytesOrNil(), From: r.BytesOrNil()}
	if len(job) == 0 || len(job) > MaxPositionJobBytes || task >= MaxPositionTasks || len(p.At) > MaxKeySize ||
		len(p.From) > MaxKeySize || string(p.From) > string(p.At) {
		r.Fail("invalid position")
	}
	return p
}
