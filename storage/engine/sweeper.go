package engine

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
)

// copyBytes is how much a sweep hands to the flusher at a time.
const copyBytes = 2 << 20

// sweeper collects the garbage of the value log. A sweep reads files and looks up their keys on its own
// goroutine, so flushes and checkpoints do not wait for those reads. It sends each change to the flusher
// as a short step. A later checkpoint removes the files that it has emptied. It never waits for a View or
// for space.
type sweeper struct {
	engine *Engine
	steps  chan func()
	// awaited is set while commits wait for the sweep.
	awaited atomic.Bool

	// The rest belongs to the flusher's goroutine. copied says that copies have taken space since the
	// last checkpoint.
	running, tight, copied bool
	// A sweep ends when it has done budget bytes of work, and has freed owed bytes. Each checkpoint renews both.
	budget, owed int64
}

// atCheckpoint starts a sweep if one is due. It waits briefly for that, so that this checkpoint can remove
// the files. If commits have outrun the sweeps, it waits until twice what they appended is freed.
func (s *sweeper) atCheckpoint(tight bool) error {
	e, c := s.engine, &s.engine.collector
	c.checkpoints++
	s.tight, s.copied = tight, false
	s.budget, s.owed = max(1, filesASweep*int64(e.opts.valueFile)/2), 2*c.appended
	started := s.start()
	var timeout <-chan time.Time
	switch {
	case c.overdue > 0 && c.appended > 0 && !c.pinned:
		s.awaited.Store(true)
		defer s.awaited.Store(false)
	case !started:
		return nil
	case e.opts.sweepWait > 0:
		timeout = time.After(e.opts.sweepWait)
	}
	for s.running {
		select {
		case step := <-s.steps:
			step()
		case <-timeout:
			return e.failure()
		case <-e.compactors.ctx.Done():
			return e.failure()
		}
	}
	return e.failure()
}

func (s *sweeper) start() bool {
	e := s.engine
	if s.running || e.closing.Load() {
		return false
	}
	var unknown []*valueFile
	if s.tight || e.reclaimer.idle() || e.values.Length() >= uint64(e.opts.sweep) {
		unknown = e.collector.candidates(func(f *valueFile) bool { return f.unknown })
	}
	if len(unknown) == 0 && len(s.candidates()) == 0 {
		return false
	}
	s.running = true
	e.reclaimer.done.Go(func() {
		err := s.sweep(unknown[:min(len(unknown), filesASweep)])
		_ = s.step(func() error { // fails only if the engine has stopped
			if s.running = false; err != nil {
				return e.fail(convert("engine.sweep", err))
			}
			return nil
		})
	})
	return true
}

// step runs work on the flusher's goroutine, unless the engine has closed or failed.
func (s *sweeper) step(work func() error) error {
	ctx, reply := s.engine.compactors.ctx, make(chan error, 1)
	run := func() {
		err := context.Cause(ctx)
		if err == nil {
			err = work()
		}
		reply <- err
	}
	select {
	case s.steps <- run:
		return <-reply
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *sweeper) pause() error {
	if !s.awaited.Load() {
		s.engine.opts.Pause()
	}
	return context.Cause(s.engine.compactors.ctx)
}

// sweep examines some unknown files, and then empties those with the most garbage.
func (s *sweeper) sweep(unknown []*valueFile) error {
	for _, f := range unknown {
		_, err := s.examine(f)
		if err = s.postpone(f, err); err != nil {
			return err
		}
	}
	var files []*valueFile
	if err := s.step(func() error { files = s.candidates(); return nil }); err != nil {
		return err
	}
	for _, f := range files {
		var admitted bool
		if err := s.step(func() (err error) { admitted, err = s.admit(f); return err }); err != nil || !admitted {
			return err
		}
		if err := s.postpone(f, s.empty(f)); err != nil {
			return err
		}
	}
	return nil
}

// candidates runs on the flusher. It returns none unless the first is worth collecting.
func (s *sweeper) candidates() []*valueFile {
	c := &s.engine.collector
	files := c.candidates(func(f *valueFile) bool { return f.number != c.newest && f.garbageFraction() >= idleGarbage })
	if len(files) == 0 || !s.worthCollecting(files[0]) {
		return nil
	}
	return files
}

// worthCollecting runs on the flusher. It reports whether a file has enough garbage for the state of the store.
func (s *sweeper) worthCollecting(f *valueFile) bool {
	e := s.engine
	live, garbage := e.collector.totals()
	switch {
	case e.collector.pinned && s.tight:
		return false
	case !e.collector.pinned && e.reclaimer.idle() && garbage >= int64(e.opts.valueFile/4):
		return f.garbageFraction() >= idleGarbage
	case s.tight || garbage >= e.garbageLimit(live):
		return f.garbageFraction() >= busyGarbage
	}
	return garbage >= int64(e.opts.sweep/4) && f.garbageFraction() >= cheapGarbage
}

// scanCost is the work of examining a file, in copied bytes.
func (s *sweeper) scanCost() int64 { return max(1, int64(s.engine.opts.valueFile)/8) }

// admit runs on the flusher. It reports whether the sweep goes on with a file, and charges for examining it.
func (s *sweeper) admit(f *valueFile) (bool, error) {
	if s.budget <= 0 && s.owed <= 0 || !s.worthCollecting(f) {
		return false, nil
	}
	if s.copied {
		if _, room, err := s.engine.Space(); err != nil || room >= Tight {
			return false, err
		}
	}
	s.budget -= s.scanCost()
	s.owed -= s.scanCost() // or wrong estimates would have the whole log examined while commits wait
	return true, nil
}

// errOutdated says that a repair or a deletion has changed a file's keys without a write since its scan began.
var errOutdated = errors.New("engine: the scan of a value log file is outdated")

// postpone leaves a file to a later sweep if err allows that, and otherwise returns it.
func (s *sweeper) postpone(f *valueFile, err error) error {
	if err == nil || errors.Is(err, errOutdated) || errors.Is(err, valuelog.ErrGone) {
		return nil
	}
	return s.step(func() error {
		if err = s.engine.observe(err); !errors.Is(err, ErrDiskFull) && !errors.Is(err, ErrDamagePending) {
			return err
		}
		f.retryAt = s.engine.collector.checkpoints + retryCheckpoints
		return nil
	})
}

// fileScan has at least the live values of a file, for as long as collector.forgotten does not change.
type fileScan struct {
	file      *valueFile
	live      []liveValue
	forgotten int
}

// stepWith is step for work that relies on a scan.
func (s *sweeper) stepWith(scan fileScan, work func() error) error {
	return s.step(func() error {
		if c := &s.engine.collector; c.forgotten != scan.forgotten || c.files[scan.file.number] != scan.file {
			return errOutdated
		}
		return work()
	})
}

// examine finds the live values of a file, and corrects its estimate.
func (s *sweeper) examine(f *valueFile) (fileScan, error) {
	e, scan, length := s.engine, fileScan{file: f}, int64(0)
	// Between flushes, Badger has the pointers to all appended values.
	err := s.step(func() error { length, scan.forgotten = f.length, e.collector.forgotten; return nil })
	if err != nil {
		return scan, err
	}
	end := e.opts.Background()
	scan.live, err = e.liveValues(f.number, uint64(length), s.pause)
	if end(); err != nil {
		return scan, err
	}
	return scan, s.stepWith(scan, func() error { return e.collector.correct(f, length, scan.live, e.pointsTo) })
}

// empty appends the live values of a file anew, if it has as much garbage as was estimated.
func (s *sweeper) empty(f *valueFile) error {
	scan, err := s.examine(f)
	if err != nil {
		return err
	}
	used, worth := bytesOf(scan.live), false
	err = s.stepWith(scan, func() error {
		if worth = s.worthCollecting(f); !worth || used == 0 {
			return nil
		}
		s.budget -= used
		return s.engine.roomFor(used)
	})
	if err != nil || !worth {
		return err
	}
	if err := s.copyLive(scan); err != nil {
		return err
	}
	return s.stepWith(scan, func() error {
		s.owed -= f.length - used - s.scanCost()
		return s.engine.moveValues(f.number, nil, nil) // with none left, this only marks the file as useless
	})
}

func (s *sweeper) copyLive(scan fileScan) error {
	scanner, err := s.engine.values.NewScanner(scan.file.number)
	if err != nil {
		return err
	}
	var batch []readValue
	size := 0
	for i, v := range scan.live {
		value, err := scanner.Read(v.at, []byte(v.key))
		if err != nil && storage.AsDamage(err) == nil {
			return err
		}
		batch, size = append(batch, readValue{v, value, err}), size+len(value)
		if size < copyBytes && i < len(scan.live)-1 {
			continue
		}
		if err := cmp.Or(s.stepWith(scan, func() error { return s.write(batch) }), s.pause()); err != nil {
			return err
		}
		batch, size = nil, 0
	}
	return nil
}

// readValue is the result of reading a value. Its damage matters only if it is still live.
type readValue struct {
	liveValue
	value  []byte
	damage error
}

// write runs on the flusher, and appends the values that are still live.
func (s *sweeper) write(batch []readValue) error {
	e := s.engine
	var writes []write
	var size int64
	for _, v := range batch {
		switch current, err := e.pointsTo([]byte(v.key), v.at); {
		case err != nil || current && v.damage != nil:
			return cmp.Or(err, v.damage)
		case current:
			writes, size = append(writes, write{key: v.key, value: v.value}), size+v.at.Size()
		}
	}
	if err := e.roomFor(size); err != nil {
		return err
	}
	defer e.opts.Background()()
	appended, written := e.collector.appended, e.reclaimer.written
	defer func() { e.collector.appended, e.reclaimer.written = appended, written }() // copies are not load
	s.copied = true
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
