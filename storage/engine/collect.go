package engine

import (
	"cmp"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
)

// collector estimates the garbage in each file of the value log. It remembers a sample of the live
// values, each of which stands for the bytes since the one before. When a sampled key is written again,
// those bytes count as garbage.
//
// The estimates only choose files: what is copied out of one is decided by looking up each of its keys.
// Except for its atomic fields, the collector belongs to the flusher's goroutine.
type collector struct {
	// log is set by init, and is nil for a store in memory.
	log *valuelog.Log
	// sweep and earlyCheckpoint are those of Options.
	sweep, earlyCheckpoint int64
	// discarded is the Engine's. valuesDebt and viewUrgency are parts of its debt.
	discarded               *atomic.Uint64
	valuesDebt, viewUrgency *fraction

	// files has all files but the useless ones. newest is the one that cannot be removed.
	files  map[uint64]*valueFile
	newest uint64
	// useless has the files without live values, and the timestamp from which on that is so.
	useless map[uint64]uint64
	// pinned says that a View kept useless files at the last checkpoint. Copies then only take more space.
	pinned bool

	// samples is indexed by the hash of the key. gap is the distance to the next one: random, so that
	// no pattern of writes can avoid them, and stride on average.
	samples     map[uint64]valueSample
	seed        maphash.Seed
	random      *rand.Rand
	gap, stride int64

	// appended is how many bytes flushes have appended since the last checkpoint. overdue is how much
	// the log has grown while its garbage was over the limit.
	appended, overdue int64
	checkpoints       int
	// forgotten counts the calls of forget.
	forgotten int
	// logBytes is the length of the log at the last checkpoint, and garbageBytes the estimate then, with the
	// useless files.
	logBytes, garbageBytes atomic.Int64
	// oldBytes and savedBytes are the sums of the files then. See compression.
	oldBytes, savedBytes atomic.Int64
}

type valueFile struct {
	number uint64
	// unsampled is the live bytes that no sample stands for.
	length, garbage, unsampled int64
	// unknown says that the file has to be examined, because its samples are missing.
	unknown bool
	// old says that the file has values from before Options.Compress. They precede all others, so its
	// first record shows that after a restart.
	old bool
	// saved estimates by how much compression has shortened the file. After a restart it lacks the earlier
	// values until the file is examined, since too high a ratio would admit snapshots that do not fit.
	saved int64
	// retryAt is the checkpoint before which the file is left alone.
	retryAt int
}

type valueSample struct {
	key   string
	file  *valueFile
	bytes int64
}

const (
	samplesPerFile = 32
	// filesASweep is how many unknown files a checkpoint examines, and how many half-dead ones it may
	// collect regardless of the write rate.
	filesASweep = 4
	// retryCheckpoints is how long a file is left alone whose live values did not fit or could not be read.
	retryCheckpoints = 4

	// A file is collected at these fractions of garbage: at any time, over the limit or on a tight disk,
	// and on an idle store.
	cheapGarbage, busyGarbage, idleGarbage = 7.0 / 8, 1.0 / 2, 1.0 / 6
)

func (c *collector) init(log *valuelog.Log, files []valuelog.File, fileSize int) {
	c.log = log
	c.logBytes.Store(int64(log.Length()))
	c.files, c.useless, c.samples = make(map[uint64]*valueFile), make(map[uint64]uint64), make(map[uint64]valueSample)
	c.seed, c.random, c.stride = maphash.MakeSeed(), rand.New(rand.NewPCG(0, 0)), int64(fileSize/samplesPerFile)
	for _, f := range files {
		file := &valueFile{number: f.Number, length: int64(f.Length), unknown: true}
		if first, ok := log.First(f.Number); ok {
			file.old = first.Encoding == 0
		}
		c.files[f.Number], c.newest = file, max(c.newest, f.Number)
	}
	c.publishCompression()
}

// estimateCompression sets old and saved from the file's live values.
func (f *valueFile) estimateCompression(values []liveValue) {
	var saved int64
	for _, v := range values {
		f.old, saved = f.old || v.at.Encoding == 0, saved+v.at.PlainSize()-v.at.Size()
	}
	if len(values) > 0 {
		f.saved = int64(float64(saved) / float64(bytesOf(values)) * float64(f.length))
	}
}

func (c *collector) publishCompression() {
	var old, saved int64
	for _, f := range c.files {
		if saved += f.saved; f.old {
			old += f.length
		}
	}
	c.oldBytes.Store(old)
	c.savedBytes.Store(saved)
}

// compression describes the log at the last checkpoint, and may be called by anybody. waiting is the length
// of the files that are to be rewritten once Options.Compress allows it. plain estimates logBytes without compression.
func (c *collector) compression() (waiting, plain int64) {
	return c.oldBytes.Load(), c.logBytes.Load() + c.savedBytes.Load()
}

// forget has all files examined again, after keys have vanished without a write.
func (c *collector) forget() {
	c.forgotten++
	clear(c.samples)
	for _, f := range c.files {
		f.unknown = true
	}
}

// add records an appended value.
func (c *collector) add(key string, p valuelog.Pointer) {
	f := c.files[p.File]
	if f == nil {
		f = &valueFile{number: p.File}
		c.files[p.File], c.newest = f, p.File
	}
	f.length += p.Size()
	f.old, f.saved = f.old || p.Encoding == 0, f.saved+p.PlainSize()-p.Size()
	c.appended += p.Size()
	if bytes := c.advance(f, p.Size()); bytes > 0 {
		c.samples[maphash.String(c.seed, key)] = valueSample{strings.Clone(key), f, bytes}
	}
}

// advance passes a live value. It returns how many bytes that stands for if it is to be a sample, or 0.
func (c *collector) advance(f *valueFile, size int64) (bytes int64) {
	if f.unsampled += size; f.unsampled >= c.gap {
		bytes, f.unsampled, c.gap = f.unsampled, 0, c.random.Int64N(2*c.stride+1)
	}
	return bytes
}

// retire records that a key is overwritten or deleted.
func (c *collector) retire(key string) {
	if len(c.samples) == 0 {
		return
	}
	hash := maphash.String(c.seed, key)
	if s, ok := c.samples[hash]; ok {
		s.file.garbage += s.bytes
		delete(c.samples, hash)
	}
}

// correct replaces the estimate and the samples of a file, given the values that were live in its first
// length bytes. It checks the samples with isLive, because retire has missed those that have died since.
func (c *collector) correct(f *valueFile, length int64, live []liveValue, isLive func([]byte, valuelog.Pointer) (bool, error)) error {
	f.garbage, f.unsampled, f.unknown = length-bytesOf(live), 0, true
	f.estimateCompression(live)
	for i, v := range live {
		if i == len(live)-1 {
			c.gap = 0 // even a short file needs a sample
		}
		hash := maphash.String(c.seed, v.key)
		if c.samples[hash].file == f {
			delete(c.samples, hash)
		}
		bytes := c.advance(f, v.at.Size())
		if bytes == 0 {
			continue
		}
		switch current, err := isLive([]byte(v.key), v.at); {
		case err != nil:
			return err
		case current:
			c.samples[hash] = valueSample{v.key, f, bytes}
		default:
			f.garbage += bytes
		}
	}
	f.unknown = length != f.length
	return nil
}

func (c *collector) totals() (live, garbage int64) {
	for _, f := range c.files {
		live, garbage = live+f.length-f.garbage, garbage+f.garbage
	}
	return live, garbage
}

func (f *valueFile) garbageFraction() float64 {
	if f.length == 0 {
		return 1
	}
	return float64(f.garbage) / float64(f.length)
}

// candidates returns the files that pass a test, first those with the most garbage.
func (c *collector) candidates(test func(*valueFile) bool) (files []*valueFile) {
	for _, f := range c.files {
		if f.retryAt <= c.checkpoints && test(f) {
			files = append(files, f)
		}
	}
	slices.SortFunc(files, func(a, b *valueFile) int {
		return cmp.Or(cmp.Compare(b.garbageFraction(), a.garbageFraction()), cmp.Compare(a.number, b.number))
	})
	return files
}

// garbageLimit is how much garbage the value log of a busy store may have.
func (c *collector) garbageLimit(live int64) int64 { return max(live, c.sweep) }

// needsCheckpoint follows a flush, and reports whether the value log cannot wait for the owner's next checkpoint.
func (c *collector) needsCheckpoint() bool {
	if c.appended < c.earlyCheckpoint {
		return false
	}
	live, garbage := c.totals()
	return garbage >= c.garbageLimit(live)
}

// removeUseless deletes the files that neither the last checkpoint nor an open View needs.
func (c *collector) removeUseless() error {
	for _, number := range slices.Sorted(maps.Keys(c.useless)) {
		if c.useless[number] > c.discarded.Load() {
			continue
		}
		if err := c.log.Remove(number); err != nil {
			return err
		}
		delete(c.useless, number)
	}
	c.pinned = len(c.useless) > 0
	return nil
}

// publish updates the value log's part of Stats, Debt and ViewUrgency at the end of a checkpoint. Only growth
// is debt: deleting a large table leaves much garbage, but slower writes would not help with that.
func (c *collector) publish(tight bool) {
	length := int64(c.log.Length())
	live, _ := c.totals()
	c.garbageBytes.Store(length - live)
	c.publishCompression()
	// A short View delays the removal of files by one checkpoint.
	tolerated := c.garbageLimit(live) + 2*max(c.appended, c.sweep)
	c.overdue = clamp(c.overdue+length-c.logBytes.Swap(length), 0, length-live-tolerated)
	if c.appended == 0 {
		c.valuesDebt.clear()
	} else {
		c.valuesDebt.set(c.overdue, 0, tolerated)
	}
	c.appended = 0
	switch limit := c.garbageLimit(live); {
	case tight:
		c.viewUrgency.set(1, 0, 1)
	case len(c.useless) > 0:
		c.viewUrgency.set(length-live, limit/2, limit)
	default:
		c.viewUrgency.clear()
	}
}
