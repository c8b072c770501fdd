package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
)

// pointersPerView is how many keys Verify passes before it lets Badger discard old versions again.
const pointersPerView = 4096

// Verify reads all SSTables, the value log and the store's small files, and checks their checksums.
// progress is told how many more bytes were read, about every megabyte. It may block to set the pace.
// It rewrites a damaged checkpoint, manifest or memtable log from memory. Other damage has the same effect
// as when a read finds it.
func (e *Engine) Verify(ctx context.Context, progress func(bytes int64)) error {
	if err := e.acquire(); err != nil {
		return err
	}
	defer e.release()
	if err := e.failure(); err != nil || e.opts.InMemory {
		return err
	}
	return e.observe(e.verify(func(bytes int64) error {
		if e.closing.Load() {
			return ErrClosed
		}
		progress(bytes)
		return context.Cause(ctx)
	}))
}

func (e *Engine) verify(progress lsm.Progress) error {
	c, err := readCheckpoint(e.opts.Dir)
	if errors.Is(err, fs.ErrNotExist) || storage.AsDamage(err) != nil {
		// Only Open reads it, so the next checkpoint repairs it.
		e.opts.Logger.Error("found a damaged checkpoint file; writing a new one", "error", err)
		if err = e.onFlusher(e.forceCheckpoint); err == nil {
			c, err = readCheckpoint(e.opts.Dir)
		}
	}
	if err != nil {
		return err
	}
	if err := e.verifyMetadata(c, progress); err != nil {
		return err
	}
	var pending error
	note := func(err error) error {
		if err = e.observe(err); errors.Is(err, ErrDamagePending) {
			pending, err = cmp.Or(pending, err), nil
		}
		return err
	}
	for _, t := range e.tree.Tables() {
		if !e.readsTree() {
			break
		}
		if err := note(e.tree.VerifyTable(t.ID, progress)); err != nil {
			return err
		}
	}
	damage, err := verifyValues(e.opts.Dir, c.values, progress)
	for _, found := range damage {
		if !e.isReplaced(storage.AsDamage(found).File) {
			err = cmp.Or(note(found), err)
		}
	}
	if err == nil && c.values.File != 0 { // no checksum shows that a whole file is gone
		files, discards := valuelog.NewSizes(e.opts.Dir), e.discards.Load()
		err = e.visitPointers([]byte{0}, nil, progress, func(key []byte, p valuelog.Pointer) error {
			if err := files.Check(p); err != nil && discards.check(key, nil) == nil { // see deleteStalePointers
				return note(err)
			}
			return nil
		})
	}
	return cmp.Or(err, pending)
}

// verifyMetadata checks the manifest, the key registry and the memtable's log.
func (e *Engine) verifyMetadata(c covered, progress lsm.Progress) error {
	err := e.tree.VerifyManifest()
	if storage.AsDamage(err) != nil {
		e.opts.Logger.Error("found a damaged manifest; writing a new one", "error", err)
		err = e.failIfUnsafe(e.tree.RewriteManifest())
	}
	if err == nil {
		err = e.tree.VerifyKeys(e.opts.store(c))
	}
	if err != nil {
		return err
	}
	if err = e.tree.VerifyMemtable(e.opts.store(c), progress); storage.AsDamage(err) == nil {
		return err
	}
	e.opts.Logger.Error("found a damaged memtable log; flushing the memtable", "error", err)
	return e.onFlusher(func() error {
		if err := e.roomFor(0); err != nil {
			return err
		}
		return e.replaceMemtable()
	})
}

// visitPointers calls visit for each key in [from, to) whose value in Badger is in the value log. A nil to is no limit.
func (e *Engine) visitPointers(from, to []byte, progress lsm.Progress, visit func(key []byte, p valuelog.Pointer) error) (err error) {
	for from != nil && err == nil {
		if from, err = e.visitSomePointers(from, to, visit); err == nil {
			err = progress(0)
		}
	}
	return err
}

// visitSomePointers returns where to continue, or nil.
func (e *Engine) visitSomePointers(from, to []byte, visit func(key []byte, p valuelog.Pointer) error) (next []byte, err error) {
	view := e.View()
	defer view.Close()
	view.layers, view.discards = nil, nil
	it := view.Iterate(from, to, false)
	defer it.Close()
	for n := 0; it.Next(); n++ {
		if n == pointersPerView {
			return bytes.Clone(it.Key()), nil
		}
		if it.stored.UserMeta != pointerMeta {
			continue
		}
		p, err := decodePointer(it.stored.Value)
		if err == nil {
			err = visit(it.Key(), p)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, it.Err()
}

func checkPointer(files *valuelog.Sizes, stored []byte) error {
	p, err := decodePointer(stored)
	if err != nil {
		return err
	}
	return files.Check(p)
}

// verifyValues checks the durable records of the value log, and returns an error for each damaged file.
func verifyValues(dir string, durable valuelog.Position, progress lsm.Progress) (damage []error, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	numbers := map[uint64]bool{durable.File: true}
	for _, entry := range entries {
		numbers[valuelog.NumberOf(entry.Name())] = true
	}
	for _, number := range slices.Sorted(maps.Keys(numbers)) {
		if number == 0 || number > durable.File {
			continue
		}
		length := int64(wholeFile)
		if number == durable.File {
			length = int64(durable.Length)
		}
		switch err := verifyValueFile(valuelog.PathOf(dir, number), length, progress); {
		case err == nil || errors.Is(err, fs.ErrNotExist) && length != 0: // the pointers show whether it is needed
		case storage.AsDamage(err) != nil:
			damage = append(damage, err)
		default:
			return damage, err
		}
	}
	return damage, nil
}

const wholeFile = -1

func verifyValueFile(path string, length int64, progress lsm.Progress) error {
	f, err := lsm.OpenFile(path, progress)
	if err != nil {
		return err
	}
	defer f.Close()
	if length == wholeFile {
		length = f.Size
	}
	return valuelog.VerifyFile(path, length, f.Bytes)
}

// Size is about how many bytes Verify reads.
func (e *Engine) Size() (size int64) {
	entries, _ := os.ReadDir(e.opts.Dir) // an in-memory store has none
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && (filepath.Ext(entry.Name()) == ".sst" || valuelog.NumberOf(entry.Name()) != 0) {
			size += info.Size()
		}
	}
	return size
}

// VerifyDir is Verify for a store that is not open. It changes nothing, and reports each damaged
// file. Only Dir and Sealer of the options matter. A missing or empty directory is a new store.
func VerifyDir(ctx context.Context, opts Options, progress func(bytes int64)) (damage []error, err error) {
	if err := lsm.CheckVersion(); err != nil {
		return nil, err
	}
	unlock, err := lsm.Lock(opts.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer unlock()
	step := func(bytes int64) error {
		progress(bytes)
		return context.Cause(ctx)
	}
	lost := lostValues{files: valuelog.NewSizes(opts.Dir), keys: make(map[string]lostValue)}
	c, report, err := opts.inspect(step, lost.find)
	if err != nil {
		return nil, convert("engine.VerifyDir", err)
	}
	damage, err = verifyValues(opts.Dir, c.values, step)
	if damage = append(report.Damage, damage...); len(damage) > 0 || err != nil {
		return damage, err
	}
	if err := lost.files.CheckLength(c.values); err != nil || len(lost.keys) == 0 {
		return slices.DeleteFunc([]error{err}, func(err error) bool { return err == nil }), nil
	}
	_, _, err = opts.inspect(step, lost.excuse)
	return lost.damage(), err
}

// lostValues finds the pointers of a closed store whose values are gone. That is normal for
// overwritten versions, so a second pass removes those.
type lostValues struct {
	files *valuelog.Sizes
	keys  map[string]lostValue
}

type lostValue struct {
	version uint64
	err     error
}

func (l *lostValues) find(e lsm.Entry) {
	if e.UserMeta != pointerMeta || e.Version < l.keys[string(e.Key)].version {
		return
	}
	if err := checkPointer(l.files, e.Value); err != nil {
		l.keys[string(e.Key)] = lostValue{e.Version, err}
	}
}

func (l *lostValues) excuse(e lsm.Entry) {
	if e.Version > l.keys[string(e.Key)].version {
		delete(l.keys, string(e.Key))
	}
}

// damage returns one error for each file.
func (l *lostValues) damage() (damage []error) {
	byText := make(map[string]error)
	for _, v := range l.keys {
		byText[v.err.Error()] = v.err
	}
	for _, text := range slices.Sorted(maps.Keys(byText)) {
		damage = append(damage, byText[text])
	}
	return damage
}

// store describes Badger's part of the directory.
func (o *Options) store(c covered) lsm.Store {
	s := lsm.Store{Dir: o.Dir, Durable: c.ts}
	if o.Sealer != nil {
		s.Key = o.Sealer.Derive("state")
	}
	return s
}

// inspect checks the checkpoint and Badger's files in a locked directory. See lsm.Store.Inspect.
// visit, if not nil, sees only the entries that the checkpoint covers.
func (o *Options) inspect(progress lsm.Progress, visit func(lsm.Entry)) (covered, lsm.Report, error) {
	c, problem := readCheckpoint(o.Dir)
	missing := errors.Is(problem, fs.ErrNotExist)
	if problem != nil && !missing && storage.AsDamage(problem) == nil {
		return c, lsm.Report{}, problem
	}
	var durable func(lsm.Entry)
	if visit != nil {
		durable = func(e lsm.Entry) {
			if e.Version <= c.ts {
				visit(e)
			}
		}
	}
	report, err := o.store(c).Inspect(progress, durable)
	if missing && report.Newest > 0 {
		// Opening the store would roll back all of it.
		problem = storage.Damaged(filepath.Join(o.Dir, checkpointName), fmt.Errorf("it is missing, but the store has data: %w", problem))
	}
	if storage.AsDamage(problem) != nil {
		report.Damage = append(report.Damage, problem)
	}
	return c, report, err
}
