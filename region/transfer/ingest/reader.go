package ingest

import (
	"context"
	"errors"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/item"
)

// paceRecords and paceBytes are a few milliseconds of work.
const paceRecords, paceBytes = 256, 256 << 10

// Position is a place in a task's objects. It is stored as JSON.
type Position struct {
	// Object is an index into the task's objects, and Records counts its consumed records, valid or not.
	Object  int   `json:"object"`
	Records int64 `json:"records,omitempty"`
	// Digest covers those records, to notice a change that a listing does not show.
	Digest uint64 `json:"digest,omitempty"`
	// Stored and Bytes are how much of the earlier objects was read, before and after decompression.
	Stored int64 `json:"stored,omitempty"`
	Bytes  int64 `json:"bytes,omitempty"`
}

// Record is an item, or the reason why there is none.
type Record struct {
	// Key names the object. Index counts its records from 0, and Line its lines from 1.
	Key         string
	Index, Line int64
	Item        item.Encoded
	// Condition is nil unless format.Options.Conditions is set.
	Condition *request.Expressions
	// Invalid says why the record has no item. It may quote the object.
	Invalid string
	// Unreadable is set with Invalid if the rest of the object is skipped. Index then counts the earlier records.
	Unreadable bool
	// Cause is Invalid for an Unreadable record, without the text that it quotes of JSON or Ion.
	Cause string
}

// Reader reads the objects of one task in order. It must not be used after an error.
type Reader struct {
	// ObjectEnded is called after the last record of each object, with format.Reader.Skipped.
	ObjectEnded func(key, skipped string)

	at      Position
	options format.Options
	source  *source

	// body and reader are nil between objects.
	body   *body
	reader *format.Reader
	paced  int64 // reader.Size at the last call of job.Pace
}

// NewReader opens a task that Divide has planned. The caller calls Replay first, and Close last.
func NewReader(ctx context.Context, bucket objstore.Store, prefix string, spec []byte, o format.Options, at Position) (*Reader, error) {
	b, err := Decode[batch](spec)
	if err != nil {
		return nil, err
	}
	o.Buffers = new(format.Buffers)
	return &Reader{at: at, options: o, source: newSource(ctx, bucket, prefix, b)}, nil
}

// Close ends the downloads.
func (r *Reader) Close() {
	r.closeObject()
	r.source.close()
}

func (r *Reader) closeObject() {
	if r.reader != nil {
		r.reader.Close()
	}
	if r.body != nil {
		r.body.close()
	}
	r.body, r.reader, r.paced = nil, nil, 0
}

// Position returns the place after the last record.
func (r *Reader) Position() Position { return r.at }

// Consumed returns how many bytes of the task were read, before and after decompression.
func (r *Reader) Consumed() (stored, text int64) {
	if r.reader == nil {
		return r.at.Stored, r.at.Bytes
	}
	return r.at.Stored + r.body.offset, r.at.Bytes + r.reader.Size()
}

// Verify fails the job if a listing shows that an object has changed. Call it after the last record.
func (r *Reader) Verify(ctx context.Context) error { return r.source.verify(ctx) }

// Replay reads the current object up to the position. Compressed data cannot be entered elsewhere.
func (r *Reader) Replay(ctx context.Context) error {
	want := r.at
	for r.at.Records, r.at.Digest = 0, 0; r.at.Records < want.Records; {
		_, err := r.next(ctx)
		if err == nil || format.IsSkippable(err) {
			continue
		}
		if err != io.EOF && !errors.As(err, new(*format.Error)) {
			return err
		}
		break
	}
	if r.at != want {
		return changed(r.source.key(r.at.Object))
	}
	return nil
}

// Next returns the next record, io.EOF after the last object, or an error of the store.
func (r *Reader) Next(ctx context.Context) (Record, error) {
	for r.at.Object < len(r.source.Objects) {
		rec := Record{Key: r.source.key(r.at.Object), Index: r.at.Records}
		it, err := r.next(ctx)
		if err == nil {
			rec.Item, rec.Condition, rec.Line = it, r.reader.Condition(), r.reader.Line()
			return rec, nil
		}
		invalid, isContent := errors.AsType[*format.Error](err)
		switch {
		case err == io.EOF:
			r.nextObject(r.source.Objects[r.at.Object].Size)
			continue
		case !isContent:
			return rec, err
		case invalid.Skippable:
			rec.Invalid = invalid.Error()
			return rec, nil
		case format.IsManifest(rec.Key):
			rec.Invalid = "this is an export's manifest: set S3KeyPrefix to the export's data/ folder"
			rec.Cause = rec.Invalid
		default:
			rec.Invalid = invalid.Error() + " (the rest of the object was skipped)"
			rec.Cause = (&format.Error{Line: invalid.Line, Message: invalid.Message}).Error()
		}
		rec.Unreadable = true
		var read int64
		if r.reader != nil {
			read = min(r.body.offset, r.reader.Size()) // the download is ahead of the parser
		}
		r.nextObject(read)
		return rec, nil
	}
	return Record{}, io.EOF
}

// next returns the current object's next item, an *format.Error, io.EOF, or an error of the store.
func (r *Reader) next(ctx context.Context) (it item.Encoded, err error) {
	if r.body == nil {
		r.body = r.source.open(r.at.Object)
		if r.reader, err = format.NewReader(r.body, r.options); err != nil {
			return nil, err
		}
	}
	if size := r.reader.Size(); r.at.Records%paceRecords == 0 || size-r.paced >= paceBytes {
		r.paced = size
		if err := job.Pace(ctx); err != nil {
			return nil, err
		}
	}
	if it, err = r.reader.Next(); err == nil || format.IsSkippable(err) {
		r.at.Records++
		r.at.Digest = r.at.Digest*31 + xxhash.Sum64(it)
	}
	return it, err
}

// nextObject ends the current object, of which so many stored bytes were read.
func (r *Reader) nextObject(read int64) {
	var skipped string
	r.at.Stored += read
	if r.reader != nil {
		r.at.Bytes += r.reader.Size()
		skipped = r.reader.Skipped()
	}
	r.ObjectEnded(r.source.key(r.at.Object), skipped)
	r.closeObject()
	r.at.Object++
	r.at.Records, r.at.Digest = 0, 0
}
