package engine

import (
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
)

// pointerMeta marks, in Badger, a value that is a pointer into the value log.
const pointerMeta = 1

// pointerSize is that of a stored pointer: file and offset, u64, and the lengths
// of key and value, u32, all big-endian.
const pointerSize = 8 + 8 + 4 + 4

func encodePointer(p valuelog.Pointer) []byte {
	b := make([]byte, 0, pointerSize)
	b = binary.BigEndian.AppendUint64(b, p.File)
	b = binary.BigEndian.AppendUint64(b, p.Offset)
	b = binary.BigEndian.AppendUint32(b, p.Key)
	return binary.BigEndian.AppendUint32(b, p.Value)
}

func decodePointer(b []byte) (valuelog.Pointer, error) {
	if len(b) != pointerSize {
		return valuelog.Pointer{}, storage.Errorf(storage.Corrupt, "engine: invalid value pointer of %d bytes", len(b))
	}
	return valuelog.Pointer{
		File: binary.BigEndian.Uint64(b), Offset: binary.BigEndian.Uint64(b[8:]),
		Key: binary.BigEndian.Uint32(b[16:]), Value: binary.BigEndian.Uint32(b[20:]),
	}, nil
}

// collector is what the flusher's goroutine knows of the use of the value log. A
// sweep looks at all its files once, a few at each checkpoint: of one that is less
// than half of use, what is of use is appended anew, and the file goes.
//
// The next sweep begins when as much has been appended or deleted as the last one
// left, so the log takes about three times the room of its values at most, and each
// value is looked at about once for each value that is written.
type collector struct {
	// changed counts the bytes that were appended or deleted since the last sweep
	// began.
	changed int
	// deleted is the part of changed that was deleted.
	deleted int
	// left is how much of use the last sweep found, and found what this one has.
	left, found int
	// queue is the files that this sweep has yet to look at.
	queue []valuelog.File
	// useless is the files of which nothing is of use from a timestamp on.
	useless map[uint64]uint64
}

// filesASweep is how many files one checkpoint looks at. Four times as much as a
// flush may bring, so that sweeps keep up. Where the disk is tight it is one, since what
// is of use is there twice for a while.
const filesASweep = 4

// wants reports whether there are files that may be of no more use.
func (c *collector) wants() bool { return c.changed > 0 || len(c.queue) > 0 || len(c.useless) > 0 }

// sweepDue reports whether a sweep is unfinished or should begin. It runs without new commits, or
// an idle node would keep the files of deleted values.
func (e *Engine) sweepDue() bool {
	c := &e.collector
	return len(c.queue) > 0 || len(c.useless) > 0 || c.changed >= max(e.opts.sweep, c.left)
}

// sweepDeleted makes a sweep due on an idle store, if deletions may have emptied enough files.
func (e *Engine) sweepDeleted() {
	if c := &e.collector; c.deleted > 0 && c.deleted >= max(e.opts.valueFile/2, int(e.values.Length()/reclaimShare)) {
		c.changed = max(c.changed, e.opts.sweep, c.left)
	}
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
	}, durable)
	if err != nil {
		return err
	}
	e.valueBytes.Store(int64(e.values.Length()))
	// Nothing is known of what is of use. The first sweep finds out.
	e.collector = collector{changed: int(e.values.Length()), useless: make(map[uint64]uint64)}
	return nil
}

// appendValue appends a value to the value log and returns the pointer to store.
func (e *Engine) appendValue(key string, value []byte) ([]byte, error) {
	if e.opts.InMemory {
		return e.memValues.put(strings.Clone(key), value), nil
	}
	p, err := e.values.Append(key, value)
	e.collector.changed += len(value)
	return encodePointer(p), err
}

// noteDeletion counts the space that deleting a key will free, and reports whether Badger has the key.
func (e *Engine) noteDeletion(key string) (exists bool, err error) {
	stored, isPointer, err := e.lookUp(e.visible.Load(), []byte(key))
	if errors.Is(err, badger.ErrKeyNotFound) {
		return false, nil
	}
	if errors.Is(err, ErrDamagePending) {
		return true, nil
	}
	e.reclaimer.deleted += int64(len(key) + len(stored))
	if !isPointer || e.opts.InMemory {
		return true, err
	}
	p, err := decodePointer(stored)
	e.collector.changed += int(p.Value)
	e.collector.deleted += int(p.Value)
	return true, err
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

// sweep goes on with a sweep, or begins one if it is time. What it appends anew is
// visible at once: the values are the same.
func (e *Engine) sweep(tight bool) error {
	c := &e.collector
	enough, files := max(e.opts.sweep, c.left), filesASweep
	if tight {
		enough, files = e.opts.sweep/4, 1
	}
	if len(c.queue) == 0 && c.changed >= enough {
		// A file that is already useless may be removed before its turn.
		c.changed, c.deleted, c.found, c.queue = 0, 0, 0, slices.DeleteFunc(e.values.Closed(), func(f valuelog.File) bool {
			_, useless := c.useless[f.Number]
			return useless
		})
	}
	if len(c.queue) == 0 {
		return nil
	}
	defer e.opts.Background()()
	for range files {
		if len(c.queue) == 0 {
			break
		}
		file := c.queue[0]
		c.queue = c.queue[1:]
		// A file whose live values do not fit or cannot be read waits for the next sweep.
		if err := e.observe(e.sweepFile(file)); errors.Is(err, ErrDiskFull) || errors.Is(err, ErrDamagePending) {
			c.changed += int(file.Length)
		} else if err != nil {
			return err
		}
	}
	if len(c.queue) == 0 {
		c.left = c.found
	}
	return nil
}

func (e *Engine) sweepFile(file valuelog.File) error {
	live, err := e.liveValues(file.Number)
	if err != nil {
		return err
	}
	used := bytesOf(live)
	e.collector.found += used
	if uint64(used) > file.Length/2 {
		return nil
	}
	return e.moveValues(file.Number, live, func(loss lsm.Loss) error { return loss.Err })
}

// liveValue is a record of the value log that Badger points to.
type liveValue struct {
	key string
	at  valuelog.Pointer
}

func bytesOf(live []liveValue) (bytes int) {
	for _, v := range live {
		bytes += int(v.at.Value)
	}
	return bytes
}

func (e *Engine) liveValues(file uint64) (live []liveValue, err error) {
	seen := 0
	err = e.values.Walk(file, func(p valuelog.Pointer, key []byte) error {
		if seen++; seen%pauseEvery == 0 {
			e.pause()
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
	used := bytesOf(live)
	if used > 0 {
		if err := e.roomFor(int64(used)); err != nil {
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
	c := &e.collector
	c.changed -= used // as much has become useless
	c.useless[file] = e.next - 1
	c.queue = slices.DeleteFunc(c.queue, func(f valuelog.File) bool { return f.Number == file })
	return nil
}

// removeValues deletes the files that neither the last checkpoint nor an open View
// needs.
func (e *Engine) removeValues() error {
	for _, number := range slices.Sorted(maps.Keys(e.collector.useless)) {
		if e.collector.useless[number] > e.discarded.Load() {
			continue
		}
		if err := e.values.Remove(number); err != nil {
			return err
		}
		delete(e.collector.useless, number)
	}
	return nil
}
