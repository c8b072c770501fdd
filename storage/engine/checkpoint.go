package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
)

// The file CHECKPOINT is
//
//	magic    8 bytes "RTCKPT02"
//	durable  u64: everything in Badger up to this timestamp is on disk
//	file     u64 ┐ everything in the value log up to here is, too
//	length   u64 ┘
//	crc32c   u32 of all before
//
// with big-endian numbers. The first version, RTCKPT01, knew of no value log.
//
// It is replaced by renaming a new one over it, so it is the old or the new. Each
// commit to Badger sets witnessKey to its own timestamp, the last one before a
// checkpoint, too: a store that does not have it at that timestamp has lost files.
const (
	checkpointName  = "CHECKPOINT"
	checkpointMagic = "RTCKPT02"
	oldMagic        = "RTCKPT01"
)

// covered is what a checkpoint covers.
type covered struct {
	ts     uint64
	values valuelog.Position
}

// reserved begins the engine's own keys, which are above all others.
const reserved = 0xff

var witnessKey = string([]byte{reserved, 'c'})

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checkpoint makes everything durable that was committed before the call. ErrDiskFull
// says that it has not, and may be tried again.
func (e *Engine) Checkpoint() error {
	if err := e.acquire(); err != nil {
		return err
	}
	defer e.release()
	reply := make(chan error, 1)
	select {
	case e.flusher.calls <- flusherCall{e.checkpoint, reply}:
		return e.awaitDisk("engine.Checkpoint", "timed out waiting for the checkpoint", reply)
	case <-e.broken:
		return e.failure()
	}
}

// forceCheckpoint makes a checkpoint with a new witness, even if nothing has changed.
func (e *Engine) forceCheckpoint() error {
	e.checkpointDue = true
	return e.checkpoint()
}

// checkpointToTable makes a checkpoint whose witness is in a new SSTable.
func (e *Engine) checkpointToTable() error {
	if err := e.forceCheckpoint(); err != nil {
		return err
	}
	return e.flushMemtable()
}

// checkpoint flushes, makes the result durable, and collects garbage.
func (e *Engine) checkpoint() error {
	if err := e.failure(); err != nil {
		return err
	}
	if e.opts.InMemory {
		return nil
	}
	if err := e.requireSpace(0); err != nil {
		return err
	}
	if err := e.flushAll(); err != nil {
		return err
	}
	_, room, err := e.Space()
	if err != nil {
		return e.fail(err)
	}
	tight := room >= Tight
	e.reclaimer.update(tight || e.estimator.excessGarbage(), e.reclaimer.viewPersists(e.views.oldest()) && room >= Low)
	if err := e.sweeper.atCheckpoint(tight); err != nil {
		return e.fail(convert("engine.Checkpoint", err))
	}
	if e.checkpointDue || e.durable != e.visible.Load() || e.reclaimer.needsCheckpoint(tight) {
		if err := e.makeDurable(); err != nil {
			return err
		}
	}
	e.moveDiscard(e.durable)
	err = e.collector.removeUseless()
	e.collector.publish(tight)
	if err == nil {
		err = e.reclaimer.startRound(tight)
	}
	if err != nil {
		return e.fail(convert("engine.Checkpoint", err))
	}
	e.estimator.renew(e.durable)
	return nil
}

// makeDurable leaves a witness, syncs the value log and the memtable's log, and writes the checkpoint.
func (e *Engine) makeDurable() (err error) {
	// A new SSTable has a witness already. Another in the memtable would soon become an SSTable of one key.
	durable := e.visible.Load()
	if e.checkpointDue || durable != e.flusher.lastTable || durable == e.durable || e.reclaimer.saved != e.reclaimer.pending() {
		if durable, err = e.leaveWitness(); err != nil {
			return err
		}
	}
	var values valuelog.Position
	err = e.timed(func() (err error) {
		values, err = e.syncLogs()
		return err
	})
	if err != nil {
		return e.fail(&storage.Error{Op: "engine.Checkpoint", Message: "failed to sync the store", Err: err})
	}
	if err := e.timed(func() error { return writeCheckpoint(e.opts.Dir, covered{durable, values}, e.opts.Sync) }); err != nil {
		return e.fail(&storage.Error{Op: "engine.Checkpoint", Message: "failed to write the checkpoint", Err: err})
	}
	e.durable, e.checkpointDue = durable, false
	return nil
}

// leaveWitness makes the last commit to Badger that the checkpoint will cover.
func (e *Engine) leaveWitness() (ts uint64, err error) {
	ts = e.next
	out := writer{engine: e}
	defer out.discard()
	if err = out.begin(); err == nil {
		err = e.reclaimer.save(&out)
	}
	if err == nil {
		err = out.commit()
	}
	if err != nil {
		return 0, e.fail(convert("engine.Checkpoint", err))
	}
	e.visible.Store(ts)
	return ts, nil
}

// checkWitness makes sure that the store holds what its checkpoint covers.
func (e *Engine) checkWitness(durable uint64) error {
	if durable == 0 {
		return nil
	}
	witness, err := e.get(durable, []byte(witnessKey))
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	if len(witness) != 8 || binary.BigEndian.Uint64(witness) != durable {
		return storage.Damaged(e.opts.Dir,
			fmt.Errorf("the store does not match the checkpoint at %d: files are missing or were restored from a different point in time", durable))
	}
	return nil
}

func (e *Engine) syncLogs() (values valuelog.Position, err error) {
	if values, err = e.values.Sync(); err != nil {
		return values, err
	}
	if err := e.db.Sync(); err != nil {
		return values, err
	}
	names, err := os.ReadDir(e.opts.Dir)
	if err != nil {
		return values, err
	}
	for _, name := range names {
		if !strings.HasSuffix(name.Name(), ".mem") {
			continue
		}
		err := e.opts.Sync(filepath.Join(e.opts.Dir, name.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return values, err
		}
	}
	return values, e.opts.Sync(e.opts.Dir)
}

func writeCheckpoint(dir string, c covered, sync func(path string) error) error {
	b := []byte(checkpointMagic)
	b = binary.BigEndian.AppendUint64(b, c.ts)
	b = binary.BigEndian.AppendUint64(b, c.values.File)
	b = binary.BigEndian.AppendUint64(b, c.values.Length)
	b = append(b, checksum(b)...)
	path := filepath.Join(dir, checkpointName)
	fresh := path + ".new"
	if err := os.WriteFile(fresh, b, 0o600); err != nil {
		return err
	}
	if err := sync(fresh); err != nil {
		return err
	}
	if err := os.Rename(fresh, path); err != nil {
		return err
	}
	return sync(dir)
}

func checksum(b []byte) []byte {
	return binary.BigEndian.AppendUint32(nil, crc32.Checksum(b, castagnoli))
}

// readCheckpoint returns what the last checkpoint covers.
func readCheckpoint(dir string) (c covered, err error) {
	path := filepath.Join(dir, checkpointName)
	b, err := os.ReadFile(path)
	if err != nil {
		return c, fmt.Errorf("engine: read checkpoint: %w", err)
	}
	var numbers []uint64
	body := b[:max(0, len(b)-4)]
	switch {
	case len(body) == 32 && string(body[:8]) == checkpointMagic, len(body) == 16 && string(body[:8]) == oldMagic:
		for n := body[8:]; len(n) > 0; n = n[8:] {
			numbers = append(numbers, binary.BigEndian.Uint64(n))
		}
	}
	if numbers == nil || !bytes.Equal(b[len(body):], checksum(body)) {
		return c, storage.Damaged(path, errors.New("checksum mismatch"))
	}
	c.ts = numbers[0]
	if len(numbers) == 3 {
		c.values = valuelog.Position{File: numbers[1], Length: numbers[2]}
	}
	return c, nil
}

// rollBack removes all versions after the checkpoint. It reads only the SSTables that have some, so
// damage to the others does not keep the store from opening. It can be repeated after a crash.
func (e *Engine) rollBack() error {
	if e.opts.InMemory {
		return nil
	}
	for _, t := range e.tree.Tables() {
		if t.MaxVersion <= e.durable {
			continue
		}
		if err := e.tree.DropAfter(t.Level, t.ID, e.durable); err != nil {
			return convert("engine.Open", err)
		}
	}
	return nil
}
