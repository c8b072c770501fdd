package lsm

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"runtime/debug"
	"slices"
	"sync"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// Compactor runs single compactions beside Badger's own. Badger's public calls cannot: Flatten may
// rewrite the whole store in one step and ignores a store with one level, and DropPrefix blocks reads.
type Compactor struct {
	internals
	db             *badger.DB
	levelsOf, busy unsafe.Pointer // Badger's levelsController and compactStatus
	// merged is called when a compaction of CompactNext has its output in place, and still holds its range.
	merged func()
}

// Errors of a compaction that has not started.
var (
	ErrBusy     = errors.New("lsm: another compaction has the SSTables")
	ErrTooLarge = errors.New("lsm: the compaction exceeds its limit")
)

// In Badger's log, scheduledID identifies the compactions of CompactNext, and CompactorID the others.
const CompactorID, scheduledID = 176, 177

// mirroredVersion is the version of Badger whose private types and functions this package declares.
// The compiler cannot check them, so compare them with its source before changing it.
const mirroredVersion = "v4.9.6"

type targets struct {
	_      int     // baseLevel
	_      []int64 // targetSz
	fileSz []int64
}

type compactionPriority struct {
	level        int
	_, _         float64  // score, adjusted
	_            [][]byte // dropPrefixes
	levelTargets targets
}

type keyRange struct {
	left, right []byte
	_           bool  // inf
	_           int64 // size
}

type compactDef struct {
	compactorID          int
	t                    targets
	_                    compactionPriority
	thisLevel, nextLevel unsafe.Pointer
	top, bot             []*table.Table
	thisRange, nextRange keyRange
	splits               []keyRange
	thisSize             int64
	_                    [][]byte // dropPrefixes
}

//go:linkname levelTargets github.com/dgraph-io/badger/v4.(*levelsController).levelTargets
func levelTargets(levels unsafe.Pointer) targets

//go:linkname doCompact github.com/dgraph-io/badger/v4.(*levelsController).doCompact
func doCompact(levels unsafe.Pointer, id int, p compactionPriority) error

//go:linkname runCompactDef github.com/dgraph-io/badger/v4.(*levelsController).runCompactDef
func runCompactDef(levels unsafe.Pointer, id, level int, cd compactDef) error

//go:linkname compareAndAdd github.com/dgraph-io/badger/v4.(*compactStatus).compareAndAdd
func compareAndAdd(status unsafe.Pointer, _ struct{}, cd compactDef) bool

//go:linkname deleteStatus github.com/dgraph-io/badger/v4.(*compactStatus).delete
func deleteStatus(status unsafe.Pointer, cd compactDef)

// NewCompactor fails if the program was built with another version of Badger.
func NewCompactor(db *badger.DB) (*Compactor, error) {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range info.Deps {
			if m.Path == reflect.TypeFor[badger.DB]().PkgPath() && (m.Version != mirroredVersion || m.Replace != nil) {
				return nil, fmt.Errorf("lsm: compactions require an unmodified Badger %s, and this program has %s", mirroredVersion, m.Version)
			}
		}
	}
	controller := walk(reflect.ValueOf(db), "lc")
	return &Compactor{
		db: db, internals: internalsOf(db),
		levelsOf: controller.UnsafePointer(), busy: walk(controller, "cstatus").Addr().UnsafePointer(),
	}, nil
}

// EndMemtable makes the next commit start a new memtable, so that Badger writes out the current one.
// It must not run concurrently with a commit.
func (c *Compactor) EndMemtable() {
	c.memtables.mu.Lock()
	defer c.memtables.mu.Unlock()
	*field[int64](c.db, "mt", "opt", "MemTableSize") = 0 // each memtable has its own copy of the options
}

// MergeLevel0 merges the SSTables of level 0, which must have some, into the base level.
func (c *Compactor) MergeLevel0() error { return c.mergeLevel0(CompactorID) }

func (c *Compactor) mergeLevel0(compactor int) error {
	err := doCompact(c.levelsOf, compactor, compactionPriority{level: 0, levelTargets: levelTargets(c.levelsOf)})
	if err != nil && err.Error() == "Unable to fill tables" {
		return ErrBusy
	}
	return err
}

// MergeDown merges an SSTable into the next level, if the input is at most limit bytes. level is
// neither the first nor the last.
func (c *Compactor) MergeDown(level int, id uint64, limit int64) error {
	return c.mergeDown(CompactorID, level, id, limit)
}

func (c *Compactor) mergeDown(compactor, level int, id uint64, limit int64) error {
	return c.run(compactor, level, level+1, id, func(cd *compactDef, t *table.Table) error {
		cd.top, cd.thisSize = []*table.Table{t}, t.Size()
		if _, cd.bot = c.levels[level+1].find(cd.thisRange); t.Size()+sizeOf(cd.bot) > limit {
			return ErrTooLarge
		}
		if len(cd.bot) > 0 {
			cd.nextRange = rangeOf(cd.bot[0], cd.bot[len(cd.bot)-1])
		}
		return nil
	})
}

// Rewrite replaces an SSTable below level 0 with others of about fileSize bytes in the same level.
func (c *Compactor) Rewrite(level int, id uint64, fileSize int64) error {
	return c.run(CompactorID, level, level, id, func(cd *compactDef, t *table.Table) error {
		// Badger would loop if an empty SSTable had reached the size.
		cd.bot, cd.t.fileSz[level] = []*table.Table{t}, max(fileSize, 1<<10)
		return nil
	})
}

// run calls choose with both levels locked, to complete the definition of a compaction.
func (c *Compactor) run(compactor, from, to int, id uint64, choose func(*compactDef, *table.Table) error) error {
	cd := compactDef{compactorID: compactor, t: levelTargets(c.levelsOf), thisLevel: c.levels[from].handler, nextLevel: c.levels[to].handler}
	register := func() error {
		for _, l := range c.levels[from : to+1] {
			l.mu.RLock()
			defer l.mu.RUnlock()
		}
		tables := *c.levels[from].tables
		i := slices.IndexFunc(tables, func(t *table.Table) bool { return t.ID() == id })
		if i < 0 {
			return ErrBusy
		}
		cd.thisRange = rangeOf(tables[i], tables[i])
		cd.nextRange = cd.thisRange
		if err := choose(&cd, tables[i]); err != nil {
			return err
		}
		if !compareAndAdd(c.busy, struct{}{}, cd) {
			return ErrBusy
		}
		return nil
	}
	if err := register(); err != nil {
		return err
	}
	defer deleteStatus(c.busy, cd)
	err := runCompactDef(c.levelsOf, compactor, from, cd)
	if err == nil && compactor == scheduledID {
		c.merged()
	}
	return err
}

// rangeOf covers all versions of the keys from one SSTable to another.
func rangeOf(first, last *table.Table) keyRange {
	return keyRange{
		left:  y.KeyWithTs(y.ParseKey(first.Smallest()), math.MaxUint64),
		right: y.KeyWithTs(y.ParseKey(last.Biggest()), 0),
	}
}

// MergingLevel0 reports whether Badger is merging SSTables of level 0 into one of unlimited size.
func MergingLevel0(db *badger.DB) bool {
	mu := field[sync.RWMutex](db, "lc", "cstatus", "RWMutex")
	mu.RLock()
	defer mu.RUnlock()
	for _, r := range walk(walk(reflect.ValueOf(db), "lc", "cstatus", "levels").Index(0), "ranges").Seq2() {
		if walk(r, "inf").Bool() {
			return true
		}
	}
	return false
}
