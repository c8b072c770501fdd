package engine

import (
	"cmp"
	"context"
	"errors"
	"sync"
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
//
// Once values are compressed, a sweep that has budget left also empties one file of older values.
type sweeper struct {
	collector *collector
	// ctx ends when the engine closes or fails.
	ctx context.Context
	// valueFile, sweepWait, yield, background and compress are those of Options, where yield is Pause.
	valueFile  int64
	sweepWait  time.Duration
	yield      func()
	background func() (end func())
	compress   func() bool
	// idle reports whether the store is quiet. markUseless records that a file has no live values left.
	idle        func() bool
	markUseless func(file uint64) error
	// The rest of the dependencies are the Engine's fields and methods of the same names.
	maintenance   *sync.WaitGroup
	closing       *atomic.Bool
	fail, observe func(error) error
	failure       func() error
	spaceAfter    func(bytes uint64) (Space, SpaceState, error)
	requireSpace  func(bytes int64) error
	liveValues    func(file, length uint64, pause func() error) ([]liveValue, error)
	pointsTo      func(key []byte, p valuelog.Pointer) (bool, error)
	writeCopies   func([]write) error

	steps chan func()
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
	c := s.collector
	c.checkpoints++
	s.tight, s.copied = tight, false
	s.budget, s.owed = max(1, filesASweep*s.valueFile/2), 2*c.appended
	started := s.start()
	var timeout <-chan time.Time
	switch {
	case c.overdue > 0 && c.appended > 0 && !c.pinned:
		s.awaited.Store(true)
		defer s.awaited.Store(false)
	case !started:
		return nil
	case s.sweepWait > 0:
		timeout = time.After(s.sweepWait)
	}
	for s.running {
		select {
		case step := <-s.steps:
			step()
		case <-timeout:
			return s.failure()
		case <-s.ctx.Done():
			return s.failure()
		}
	}
	return s.failure()
}

func (s *sweeper) start() bool {
	if s.running || s.closing.Load() {
		return false
	}
	var unknown []*valueFile
	if s.tight || s.idle() || s.collector.log.Length() >= uint64(s.collector.sweep) {
		unknown = s.collector.candidates(func(f *valueFile) bool { return f.unknown })
	}
	if len(unknown) == 0 && len(s.candidates()) == 0 && s.nextOld() == nil {
		return false
	}
	s.running = true
	s.maintenance.Go(func() {
		err := s.sweep(unknown[:min(len(unknown), filesASweep)])
		_ = s.step(func() error { // fails only if the engine has stopped
			if s.running = false; err != nil {
				return s.fail(convert("engine.sweep", err))
			}
			return nil
		})
	})
	return true
}

// step runs work on the flusher's goroutine, unless the engine has closed or failed.
func (s *sweeper) step(work func() error) error {
	ctx, reply := s.ctx, make(chan error, 1)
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
		s.yield()
	}
	return context.Cause(s.ctx)
}

// sweep examines some unknown files, empties those with the most garbage, and then rewrites an old one.
func (s *sweeper) sweep(unknown []*valueFile) error {
	for _, f := range unknown {
		_, err := s.examine(f)
		if err = s.postpone(f, err); err != nil {
			return err
		}
	}
	if err := s.collect(); err != nil {
		return err
	}
	return s.rewrite()
}

func (s *sweeper) collect() error {
	var files []*valueFile
	if err := s.step(func() error { files = s.candidates(); return nil }); err != nil {
		return err
	}
	for _, f := range files {
		var admitted bool
		if err := s.step(func() (err error) { admitted, err = s.admit(f); return err }); err != nil || !admitted {
			return err
		}
		if err := s.postpone(f, s.empty(f, s.worthCollecting)); err != nil {
			return err
		}
	}
	return nil
}

// rewrite empties one old file. Its copies are marked even if they do not shrink, so that happens only once.
func (s *sweeper) rewrite() error {
	var f *valueFile
	err := s.step(func() error {
		if f = s.nextOld(); f == nil {
			return nil
		}
		return s.collector.log.EndFile(f.number)
	})
	if err != nil || f == nil {
		return err
	}
	return s.postpone(f, s.empty(f, s.mayRewrite))
}

// nextOld runs on the flusher. It returns the file to rewrite now, or nil.
func (s *sweeper) nextOld() *valueFile {
	if !s.compress() {
		return nil
	}
	files := s.collector.candidates(func(f *valueFile) bool { return f.old })
	if len(files) == 0 || !s.mayRewrite(files[0]) {
		return nil
	}
	return files[0]
}

// mayRewrite runs on the flusher. A rewrite yields to garbage, and must not make the disk Tight. It waits while
// a View keeps the files that were emptied before.
func (s *sweeper) mayRewrite(f *valueFile) bool {
	if c := s.collector; s.budget <= 0 || c.overdue > 0 || c.pinned {
		return false
	}
	_, spaceState, err := s.spaceAfter(uint64(f.length))
	return err == nil && spaceState < Tight // the next checkpoint reports the error
}

// candidates runs on the flusher. It returns none unless the first is worth collecting.
func (s *sweeper) candidates() []*valueFile {
	c := s.collector
	files := c.candidates(func(f *valueFile) bool { return f.number != c.newest && f.garbageFraction() >= idleGarbage })
	if len(files) == 0 || !s.worthCollecting(files[0]) {
		return nil
	}
	return files
}

// worthCollecting runs on the flusher. It reports whether a file has enough garbage for the state of the store.
func (s *sweeper) worthCollecting(f *valueFile) bool {
	live, garbage := s.collector.totals()
	switch {
	case s.collector.pinned && s.tight:
		return false
	case !s.collector.pinned && s.idle() && garbage >= s.valueFile/4:
		return f.garbageFraction() >= idleGarbage
	case s.tight || garbage >= s.collector.garbageLimit(live):
		return f.garbageFraction() >= busyGarbage
	}
	return garbage >= s.collector.sweep/4 && f.garbageFraction() >= cheapGarbage
}

// scanCost is the work of examining a file, in copied bytes.
func (s *sweeper) scanCost() int64 { return max(1, s.valueFile/8) }

// admit runs on the flusher. It reports whether the sweep goes on with a file, and charges for examining it.
func (s *sweeper) admit(f *valueFile) (bool, error) {
	if s.budget <= 0 && s.owed <= 0 || !s.worthCollecting(f) {
		return false, nil
	}
	if s.copied {
		if _, spaceState, err := s.spaceAfter(0); err != nil || spaceState >= Tight {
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
		if err = s.observe(err); !errors.Is(err, ErrDiskFull) && !errors.Is(err, ErrDamagePending) {
			return err
		}
		f.retryAt = s.collector.checkpoints + retryCheckpoints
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
		if c := s.collector; c.forgotten != scan.forgotten || c.files[scan.file.number] != scan.file {
			return errOutdated
		}
		return work()
	})
}

// examine finds the live values of a file, and corrects its estimate.
func (s *sweeper) examine(f *valueFile) (fileScan, error) {
	scan, length := fileScan{file: f}, int64(0)
	// Between flushes, Badger has the pointers to all appended values.
	err := s.step(func() error { length, scan.forgotten = f.length, s.collector.forgotten; return nil })
	if err != nil {
		return scan, err
	}
	end := s.background()
	scan.live, err = s.liveValues(f.number, uint64(length), s.pause)
	if end(); err != nil {
		return scan, err
	}
	return scan, s.stepWith(scan, func() error { return s.collector.correct(f, length, scan.live, s.pointsTo) })
}

// empty appends the live values of a file anew, if stillDue holds once its estimate is corrected.
func (s *sweeper) empty(f *valueFile, stillDue func(*valueFile) bool) error {
	scan, err := s.examine(f)
	if err != nil {
		return err
	}
	used, worth := bytesOf(scan.live), false
	err = s.stepWith(scan, func() error {
		if worth = stillDue(f); !worth || used == 0 {
			return nil
		}
		s.budget -= used
		return s.requireSpace(used)
	})
	if err != nil || !worth {
		return err
	}
	if err := s.copyLive(scan); err != nil {
		return err
	}
	return s.stepWith(scan, func() error {
		s.owed -= f.length - used - s.scanCost()
		return s.markUseless(f.number)
	})
}

func (s *sweeper) copyLive(scan fileScan) error {
	scanner, err := s.collector.log.NewScanner(scan.file.number)
	if err != nil {
		return err
	}
	var batch []readValue
	size := 0
	for i, v := range scan.live {
		value, err := scanner.ReadEncoded(v.at, []byte(v.key))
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

// readValue is the result of reading a value, which is still encoded. Its damage matters only if it is still live.
type readValue struct {
	liveValue
	value  []byte
	damage error
}

// write runs on the flusher, and appends the values that are still live.
func (s *sweeper) write(batch []readValue) error {
	var writes []write
	var size int64
	for _, v := range batch {
		switch current, err := s.pointsTo([]byte(v.key), v.at); {
		case err != nil || current && v.damage != nil:
			return cmp.Or(err, v.damage)
		case current:
			writes, size = append(writes, write{key: v.key, value: v.value, encoding: v.at.Encoding}), size+v.at.Size()
		}
	}
	if err := s.requireSpace(size); err != nil {
		return err
	}
	defer s.background()()
	s.copied = true
	return s.writeCopies(writes)
}
