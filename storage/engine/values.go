package engine

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
	"github.com/roundtabledb/roundtable/storage/internal/compress"
)

// pointerMeta marks, in Badger, a value that is a pointer into the value log.
const pointerMeta = 1

// pointerSize is that of a stored pointer: the file, u64, and the encoding, the offset and the lengths of
// key and value, u32, all big-endian. Releases up to 1.0.0 read the encoding and the offset as one u64.
// Files are far shorter than 4 GiB.
const pointerSize = 8 + 4 + 4 + 4 + 4

func encodePointer(p valuelog.Pointer) []byte {
	b := make([]byte, 0, pointerSize)
	b = binary.BigEndian.AppendUint64(b, p.File)
	b = binary.BigEndian.AppendUint32(b, uint32(p.Encoding))
	b = binary.BigEndian.AppendUint32(b, uint32(p.Offset))
	b = binary.BigEndian.AppendUint32(b, p.Key)
	return binary.BigEndian.AppendUint32(b, p.Value)
}

func decodePointer(b []byte) (valuelog.Pointer, error) {
	if len(b) != pointerSize {
		return valuelog.Pointer{}, storage.Errorf(storage.Corrupt, "engine: invalid value pointer of %d bytes", len(b))
	}
	return valuelog.Pointer{
		File: binary.BigEndian.Uint64(b), Encoding: valuelog.Encoding(binary.BigEndian.Uint32(b[8:])),
		Offset: uint64(binary.BigEndian.Uint32(b[12:])), Key: binary.BigEndian.Uint32(b[16:]), Value: binary.BigEndian.Uint32(b[20:]),
	}, nil
}

// pauseEvery is after how many records that are looked at, of some 10 µs each, others
// get the processor.
const pauseEvery = 64

func (e *Engine) openValues(durable valuelog.Position) (err error) {
	if e.opts.InMemory {
		return nil
	}
	e.values, err = valuelog.Open(valuelog.Options{
		Dir: e.opts.Dir, FileSize: int64(e.opts.valueFile), Sync: e.opts.Sync, Sealer: e.opts.Sealer,
		ReadAt: e.reads.ReadAt,
	}, durable)
	if err != nil {
		return err
	}
	files := e.values.Closed()
	if durable.File != 0 {
		files = append(files, valuelog.File{Number: durable.File, Length: durable.Length})
	}
	e.collector.init(e.values, files, e.opts.valueFile)
	return nil
}

// appendValue appends a value to the value log and returns the pointer to store.
func (e *Engine) appendValue(w *write) ([]byte, error) {
	if e.opts.InMemory {
		return e.memValues.put(strings.Clone(w.key), w.value), nil
	}
	value, encoding := w.value, w.encoding
	if encoding == 0 && e.opts.Compress() {
		value, encoding = e.values.Encode(compress.Snappy, value) // zstd would make reads too slow
	}
	p, err := e.values.Append(w.key, value, encoding)
	if err == nil {
		e.collector.add(w.key, p)
	}
	return encodePointer(p), err
}

// follow returns the value that a stored pointer points to.
func (e *Engine) follow(key, pointer []byte) ([]byte, error) {
	if e.opts.InMemory {
		return e.memValues.get(pointer)
	}
	p, err := decodePointer(pointer)
	if err != nil {
		return nil, err
	}
	value, err := e.values.Read(p, key)
	if errors.Is(err, valuelog.ErrGone) {
		return nil, storage.Damaged(valuelog.PathOf(e.opts.Dir, p.File), err)
	}
	return value, err
}

// liveValue is a record of the value log that Badger points to.
type liveValue struct {
	key string
	at  valuelog.Pointer
}

func bytesOf(live []liveValue) (bytes int64) {
	for _, v := range live {
		bytes += v.at.Size()
	}
	return bytes
}

// liveValues returns the live values in the first length bytes of a file. It may run beside the flusher, so
// some may be dead when it returns. An error of pause ends it.
func (e *Engine) liveValues(file, length uint64, pause func() error) (live []liveValue, err error) {
	scanner, err := e.values.NewScanner(file)
	if err != nil {
		return nil, err
	}
	seen := 0
	err = scanner.Walk(length, func(p valuelog.Pointer, key []byte) error {
		if seen++; seen%pauseEvery == 0 {
			if err := pause(); err != nil {
				return err
			}
		}
		current, err := e.pointsTo(key, p)
		if current {
			live = append(live, liveValue{string(key), p})
		}
		return err
	})
	return live, err
}

// pointsTo reports whether the newest version of a key in Badger is a given pointer.
func (e *Engine) pointsTo(key []byte, p valuelog.Pointer) (bool, error) {
	stored, isPointer, err := e.lookUp(math.MaxUint64, key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return false, nil
	}
	if err != nil || !isPointer {
		return false, err
	}
	current, err := decodePointer(stored)
	return err == nil && current == p, err
}

// moveValues appends the live values of a file anew, which makes the file useless. It deletes the key
// of a damaged value, unless accept returns an error.
func (e *Engine) moveValues(file uint64, live []liveValue, accept func(lsm.Loss) error) error {
	if used := bytesOf(live); used > 0 {
		if err := e.requireSpace(used); err != nil {
			return err
		}
	}
	out := writer{engine: e}
	defer out.discard()
	var unread error
	for _, v := range live {
		var loss lsm.Loss
		w, current, err := e.readLive(v, &loss)
		if unread = cmp.Or(err, accept(loss)); unread != nil {
			break
		}
		if current {
			if err := out.write(&w); err != nil {
				return e.fail(convert("engine.sweep", err))
			}
		}
		e.pause()
	}
	if err := out.commit(); err != nil {
		return e.fail(convert("engine.sweep", err))
	}
	e.visible.Store(e.next - 1)
	if _, exists := e.values.LengthOf(file); unread != nil || !exists {
		return unread
	}
	e.collector.useless[file] = e.next - 1
	delete(e.collector.files, file)
	e.checkpointDue = e.checkpointDue || e.durable == e.next-1 // the checkpoint that Open read may not be synced
	return nil
}

// writeCopies runs on the flusher, and writes live values again for a sweep.
func (e *Engine) writeCopies(writes []write) error {
	appended, written := e.collector.appended, e.reclaimer.written
	defer func() { e.collector.appended, e.reclaimer.written = appended, written }() // copies are not load
	out := writer{engine: e}
	defer out.discard()
	for i := range writes {
		if err := out.write(&writes[i]); err != nil {
			return e.fail(convert("engine.sweep", err))
		}
		e.pause()
	}
	if err := out.commit(); err != nil {
		return e.fail(convert("engine.sweep", err))
	}
	e.visible.Store(e.next - 1)
	return nil
}
