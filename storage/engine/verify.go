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
	return e.VerifyFrom(ctx, VerifyPosition{}, progress, func(VerifyPosition) {})
}

// VerifyPosition is how far a verification has found the store intact. The zero value is the beginning.
// It stays valid across restarts.
type VerifyPosition struct {
	// The SSTables from Table and the value log's files from ValueFile remain. Those from EndTable and
	// EndValueFile were written after the verification began.
	Table        uint64 `json:"table"`
	EndTable     uint64 `json:"endTable"`
	ValueFile    uint64 `json:"valueFile"`
	EndValueFile uint64 `json:"endValueFile"`
	// Pointers is a prefix of the first key whose pointer into the value log remains.
	Pointers []byte `json:"pointers,omitempty"`
}

// positionKeyBytes covers a keyspace, a section and two bytes of a hash. Positions are stored without
// encryption, so they must not hold an item's key.
const positionKeyBytes = 11

// VerifyFrom is Verify from a position that an earlier call has passed to reached. It always checks the small files.
func (e *Engine) VerifyFrom(ctx context.Context, from VerifyPosition, progress func(bytes int64), reached func(VerifyPosition)) error {
	if err := e.acquire(); err != nil {
		return err
	}
	defer e.release()
	if err := e.failure(); err != nil || e.opts.InMemory {
		return err
	}
	return e.observe(e.verify(from, reached, func(bytes int64) error {
		if e.closing.Load() {
			return ErrClosed
		}
		progress(bytes)
		return context.Cause(ctx)
	}))
}

func (e *Engine) verify(from VerifyPosition, reached func(VerifyPosition), progress lsm.Progress) error {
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
	v := verification{engine: e, at: from, reached: reached, progress: progress}
	v.at.EndValueFile = cmp.Or(v.at.EndValueFile, c.values.File+1)
	if e.readsTree() {
		err = v.tables()
	}
	if err == nil {
		err = v.values(c.values)
	}
	if err == nil && c.values.File != 0 { // no checksum shows that a whole file is gone
		err = v.pointers()
	}
	return cmp.Or(err, v.pending)
}

// verification is the resumable part of VerifyFrom.
type verification struct {
	engine   *Engine
	at       VerifyPosition
	reached  func(VerifyPosition)
	progress lsm.Progress
	// pending is the first damage after which it has continued.
	pending error
}

func (v *verification) note(err error) error {
	if err = v.engine.observe(err); errors.Is(err, ErrDamagePending) {
		v.pending, err = cmp.Or(v.pending, err), nil
	}
	return err
}

// report never passes damage, so that a resumed verification finds it again.
func (v *verification) report() {
	if v.pending == nil {
		v.reached(v.at)
	}
}

func (v *verification) tables() error {
	var ids []uint64
	end := uint64(1)
	for _, t := range v.engine.tree.Tables() {
		ids, end = append(ids, t.ID), max(end, t.ID+1)
	}
	slices.Sort(ids)
	v.at.EndTable = cmp.Or(v.at.EndTable, end)
	for _, id := range ids {
		if id < v.at.Table || id >= v.at.EndTable {
			continue
		}
		if err := v.note(v.engine.tree.VerifyTable(id, v.progress)); err != nil {
			return err
		}
		v.at.Table = id + 1
		v.report()
	}
	return nil
}

func (v *verification) values(durable valuelog.Position) error {
	numbers, err := durableValueFiles(v.engine.opts.Dir, durable)
	if err != nil {
		return err
	}
	for _, number := range numbers {
		if number < v.at.ValueFile || number >= v.at.EndValueFile {
			continue
		}
		err := verifyDurableValues(v.engine.opts.Dir, number, durable, v.progress)
		if damage := storage.AsDamage(err); damage != nil && v.engine.isReplaced(damage.File) {
			err = nil
		} else if damage != nil {
			err = v.note(err)
		}
		if err != nil {
			return err
		}
		v.at.ValueFile = number + 1
		v.report()
	}
	return nil
}

func (v *verification) pointers() error {
	e := v.engine
	files, discards := valuelog.NewSizes(e.opts.Dir), e.discards.Load()
	check := func(key []byte, p valuelog.Pointer) error {
		if err := files.Check(p); err != nil && discards.check(key, nil) == nil { // see deleteStalePointers
			return v.note(err)
		}
		return nil
	}
	from := v.at.Pointers
	if len(from) == 0 {
		from = []byte{0}
	}
	for {
		next, err := e.visitSomePointers(from, nil, check)
		if err == nil {
			err = v.progress(0)
		}
		if err != nil || next == nil {
			return err
		}
		from, v.at.Pointers = next, next[:min(len(next), positionKeyBytes)]
		v.report()
	}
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
		if err := e.requireSpace(0); err != nil {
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
	view.layers, view.discards = [2]layer{}, nil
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
	numbers, err := durableValueFiles(dir, durable)
	for _, number := range numbers {
		if err := verifyDurableValues(dir, number, durable, progress); storage.AsDamage(err) != nil {
			damage = append(damage, err)
		} else if err != nil {
			return damage, err
		}
	}
	return damage, err
}

// durableValueFiles returns the numbers of the value log's files up to a position, in order.
func durableValueFiles(dir string, durable valuelog.Position) ([]uint64, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	numbers := map[uint64]bool{durable.File: true}
	for _, entry := range entries {
		numbers[valuelog.NumberOf(entry.Name())] = true
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(numbers)), func(n uint64) bool { return n == 0 || n > durable.File }), nil
}

func verifyDurableValues(dir string, number uint64, durable valuelog.Position, progress lsm.Progress) error {
	length := int64(wholeFile)
	if number == durable.File {
		length = int64(durable.Length)
	}
	err := verifyValueFile(valuelog.PathOf(dir, number), length, progress)
	if errors.Is(err, fs.ErrNotExist) && length != 0 {
		return nil // the pointers show whether it is needed
	}
	return err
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
