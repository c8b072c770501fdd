package engine

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/internal/miniature"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// Options say where a store lives and what it may use.
type Options struct {
	// Dir is the directory of the store. It is created if need be. It must be
	// empty for InMemory.
	Dir string
	// InMemory keeps everything in memory. Checkpoints then do nothing, and
	// nothing survives Close.
	InMemory bool
	// MemoryBudget is about how many bytes the store may use. The default,
	// 64 MiB, suits many nodes in one process; a node on its own should give
	// half of its memory.
	MemoryBudget int64
	// Fatal is told the error that stopped the store, at most once, from
	// whichever call met it. The process should end. It must not call the engine
	// or wait for a caller of it. The default does nothing: every later call
	// returns the error anyway.
	Fatal func(error)
	// Damaged, if set, keeps the store running when it cannot read an SSTable or the value log after Open.
	// The call that meets the damage returns ErrDamagePending, compactions leave the file alone, and the
	// owner must call LocateDamage and DiscardDamage. Damaged may be called repeatedly, and must not block
	// or call the engine. By default, all damage is fatal.
	Damaged func()
	// Logger receives what Badger has to say. The default discards it.
	Logger *slog.Logger
	// FreeSpace measures the disk of a directory. The default asks the file system;
	// tests inject their own.
	FreeSpace func(dir string) (Space, error)
	// Stagger, from 0 to MaxStagger, makes deltas and memtables smaller, by up to a
	// quarter. Stores that get the same writes, as peers of a group do, should have
	// different ones: then they do not all flush at the same time. A store in memory
	// has no use for it.
	Stagger int
	// Background is called when work begins that may hold a processor for long, and what it returns when
	// that has ended. Each flush calls it once: when it stops pausing, meets a large value, or makes its
	// last commit. A compaction calls it when it reaches full speed. The default does nothing.
	Background func() (end func())
	// Pause is called by the goroutine that flushes and sweeps, every 64 KiB or 64
	// values that were looked at, unless commits are about to wait for it. It may let others go first for a while.
	// The default does nothing.
	Pause func()
	// Throttle is called when a compaction begins, which then calls pause about every 0.3 ms of work. pause
	// may block for some milliseconds. urgency rises from 0 to 1, at which pause must not block. The default
	// never blocks.
	Throttle func() (pause func(urgency float64))
	// Stalled is called when a commit begins to wait for a flush, and what it returns when the wait is
	// over. Both must not block or call the engine. The default does nothing.
	Stalled func() (end func())
	// Stopping is closed when the owner shuts down. From then on, a commit that has to wait for
	// disk space stops the store with ErrDiskFull. The default is never closed.
	Stopping <-chan struct{}
	// StuckAfter is how long Badger may take for a small write, or the disk to make a
	// file durable, before the disk is looked at. One that does not take a small file
	// within the same time again is fatal. The default is 10 s.
	StuckAfter time.Duration
	// Sealer encrypts what is on the disk. It stays with the directory: nil is one that is
	// not encrypted.
	Sealer *seal.Sealer
	// Compress reports whether new files and values may be compressed, which releases up to 1.0.0 cannot read.
	// Once true, it must stay so. It must not block. The default is true.
	Compress func() bool
	// Section says how a key is used. It affects only how SSTables are laid out, and must accept any key. The default
	// returns the zero Section, which suits keys that are read one by one.
	Section func(key []byte) Section
	// Sync makes a file or directory durable. The default opens it and calls
	// fsync; tests inject faults.
	Sync func(path string) error
	// IgnoreDamage injects a fault for tests: damage to SSTables goes unnoticed, as in Badger alone.
	IgnoreDamage bool

	// large is the length from which on values go to the value log, valueFile that
	// of its files, and sweep how much garbage it may have however little is live.
	// Tests make them small.
	large, valueFile, sweep int
	// sweepWait is how long a checkpoint waits for the sweep that it starts. Tests that set large leave
	// it at 0, which is until the end.
	sweepWait time.Duration
	// manyTables replaces the constant in tests.
	manyTables int
	// earlyCheckpoint is how much is appended to the value log before the engine may make a checkpoint itself.
	earlyCheckpoint int
	// memtable is the size of one, and compacts is called before a compaction on disk
	// writes an SSTable. Tests set them, and badgerLog.
	memtable  int64
	compacts  func()
	badgerLog badger.Logger
	// largeDelta is the size from which a delta bypasses the memtable. Tests set it.
	largeDelta int
	// baseLevel is the size of the base level, for tests that need several levels.
	baseLevel int64
	// abandonAfter is how long Close waits for Badger once the disk has failed.
	abandonAfter time.Duration
}

const (
	// MaxStagger is the greatest Options.Stagger.
	MaxStagger = 15

	// leastReserve is what a compaction of small memtables may write.
	leastReserve = 96 << 20

	leastMemtable = 8 << 20
	defaultBudget = 64 << 20
	minBudget     = 32 << 20
)

func (o *Options) ensureDefaults() error {
	if o.InMemory != (o.Dir == "") {
		return errors.New("engine: specify either a directory or an in-memory store")
	}
	if o.MemoryBudget == 0 {
		o.MemoryBudget = defaultBudget
	}
	if o.MemoryBudget < minBudget {
		return fmt.Errorf("engine: a memory budget of %d bytes is below %d", o.MemoryBudget, int64(minBudget))
	}
	if o.Stagger < 0 || o.Stagger > MaxStagger {
		return fmt.Errorf("engine: a stagger of %d is not from 0 to %d", o.Stagger, MaxStagger)
	}
	if o.Fatal == nil {
		o.Fatal = func(error) {}
	}
	if o.Logger == nil {
		o.Logger = discardLogger
	}
	if o.badgerLog == nil {
		o.badgerLog = badgerLog{o.Logger}
	}
	if o.FreeSpace == nil {
		o.FreeSpace = freeSpace
	}
	if o.Background == nil {
		o.Background = func() func() { return func() {} }
	}
	if o.Stalled == nil {
		o.Stalled = func() func() { return func() {} }
	}
	if o.Throttle == nil {
		o.Throttle = func() func(float64) { return func(float64) {} }
	}
	if o.Compress == nil {
		o.Compress = func() bool { return true }
	}
	if o.Section == nil {
		o.Section = func([]byte) Section { return Section{} }
	}
	if o.Pause == nil {
		o.Pause = func() {}
	}
	if o.StuckAfter == 0 {
		o.StuckAfter = 10 * time.Second
	}
	if o.abandonAfter == 0 {
		o.abandonAfter = 5 * time.Second
	}
	if o.Sync == nil {
		o.Sync = syncPath
	}
	if miniature.Enabled() && !o.InMemory {
		o.MemoryBudget, o.memtable, o.largeDelta, o.baseLevel = 1<<20, 640<<10, 16<<10, 768<<10
		o.large, o.valueFile, o.sweep = 4<<10, 12<<10, 32<<10
	}
	if o.large == 0 {
		o.large, o.valueFile, o.sweep, o.sweepWait = maxCached+1, 64<<20, 128<<20, 10*time.Millisecond
	}
	o.earlyCheckpoint = cmp.Or(o.earlyCheckpoint, 128<<20)
	if o.InMemory {
		o.large, o.Stagger, o.Sealer = largeInMemory, 0, nil
	}
	return nil
}

// plan is what Options come to.
type plan struct {
	badger badger.Options
	// delta is how many bytes a delta holds before it is frozen.
	delta int64
	// cache is how many bytes of values that were read are kept.
	cache int64
	// reserve is how many bytes Badger may need on the disk to write its memtables
	// out, and to merge small tables.
	reserve int64
	// level0Table bounds the SSTables that a flush writes itself.
	level0Table int64
	// compactors is how many goroutines run compactions. A store in memory leaves them to Badger.
	compactors int
}

// plan scales the store to the budget. An eighth of it goes to each of the two
// deltas, a quarter to the cache of values, and a sixteenth to the memtable. The rest is for
// flushes, compactions and the sparse indexes of the SSTables.
//
// The page cache is the only cache of the SSTables' blocks.
func (o *Options) plan() plan {
	b := o.MemoryBudget
	staggered := func(size int64) int64 { return size - size*int64(o.Stagger)/(4*(MaxStagger+1)) }
	memtable := staggered(clamp(b/16, leastMemtable, 64<<20))
	if o.memtable != 0 {
		memtable = o.memtable
	}
	threshold := max(pointerSize, min(o.large, MaxValueSize)) + 1 // large values have a log of ours
	threshold = min(threshold, int(memtable/10))
	const memtables = 2
	compactors := 2
	if b >= 1<<30 {
		compactors = max(4, runtime.NumCPU()/2)
	}
	bo := badger.DefaultOptions(o.Dir).
		WithInMemory(o.InMemory).
		WithSyncWrites(false).
		WithDetectConflicts(false). // one writer per key range
		WithNumVersionsToKeep(1).
		WithMemTableSize(memtable).
		WithNumMemtables(memtables).
		WithNumLevelZeroTables(8).
		WithNumLevelZeroTablesStall(24).
		WithNumCompactors(compactors).
		WithBaseTableSize(clamp(b/64, 2<<20, 8<<20)).
		WithBaseLevelSize(64 << 20).
		WithValueThreshold(int64(threshold)).
		WithValueLogFileSize(64 << 20).
		WithCompression(options.None).
		WithBlockSize(8 << 10).
		WithBloomFalsePositive(0.001). // 10 bits per key, which really gives 1%; the default gives over 3%
		WithBlockCacheSize(0).
		WithIndexCacheSize(b / 8).
		WithChecksumVerificationMode(options.OnBlockRead).
		WithCompactL0OnClose(false).
		WithMetricsEnabled(true)
	if o.baseLevel != 0 {
		bo = bo.WithBaseLevelSize(o.baseLevel).WithBaseTableSize(o.baseLevel / 16).WithNumLevelZeroTables(2)
	}
	p := plan{badger: bo, level0Table: memtable, delta: staggered(b / 8), cache: b / 4, reserve: max(leastReserve, 2*int64(memtables+1)*memtable)}
	if !o.InMemory {
		// Badger decrypts nothing without both caches, but reads SSTables only to open them.
		p.badger = bo.WithBlockCacheSize(1).WithIndexCacheSize(1).WithNumCompactors(0)
		p.compactors = compactors
	}
	if !o.InMemory && !o.IgnoreDamage {
		p.badger = p.badger.WithChecksumVerificationMode(options.NoVerification) // the tree does it
	}
	if o.Sealer != nil {
		p.badger = p.badger.WithEncryptionKey(o.Sealer.Derive("state"))
	}
	return p
}

func clamp(x, lo, hi int64) int64 { return max(lo, min(x, hi)) }

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// convert turns an error of Badger into one of ours, and is the only place that
// knows Badger's. Badger's own wrapping drops the chain, so that damage is told
// by its words.
func convert(op string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, badger.ErrKeyNotFound):
		return ErrNotFound
	case errors.Is(err, badger.ErrDBClosed), errors.Is(err, badger.ErrBlockedWrites):
		return ErrClosed
	case errors.Is(err, badger.ErrEncryptionKeyMismatch):
		return &storage.Error{Kind: storage.Validation, Op: op, Err: err,
			Message: "the encryption key does not match the store: the store uses another key or none, or its KEYREGISTRY file is damaged"}
	case storage.AsDamage(err) != nil, errors.Is(err, ErrDiskFull):
		return err
	case strings.Contains(strings.ToLower(err.Error()), "checksum"):
		return &storage.Error{Kind: storage.Corrupt, Op: op, Message: "a stored block is damaged", Err: err}
	default:
		return &storage.Error{Op: op, Err: err}
	}
}
