package engine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// mixedStore has values that compress to about a quarter under even keys, and incompressible ones under odd keys.
type mixedStore struct {
	*Engine
	t        *testing.T
	disk     *disk
	compress atomic.Bool
	want     map[string]string
}

const mixedSize, mixedFile = 2000, 16_000

func newMixedStore(t *testing.T, sealer *seal.Sealer) *mixedStore {
	s := &mixedStore{t: t, disk: newDisk(1 << 40), want: make(map[string]string)}
	s.Engine = open(t, Options{
		Dir: t.TempDir(), Sync: skipSync, Sealer: sealer, FreeSpace: s.disk.space, Compress: s.compress.Load, Damaged: func() {},
		large: 1000, valueFile: mixedFile, sweep: 1 << 30,
	})
	return s
}

func (s *mixedStore) put(from, to int) {
	for i := from; i < to; i++ {
		key, value := damageKey(i), noise(i, mixedSize)
		if i%2 == 0 {
			value = strings.Repeat(value[:mixedSize/4], 4)
		}
		s.want[key] = value
		commit(s.t, s.Engine, key, value)
	}
	checkpoint(s.t, s.Engine)
}

func (s *mixedStore) restart() {
	mustClose(s.t, s.Engine)
	s.Engine = open(s.t, s.opts)
}

func (s *mixedStore) checkpoints(n int) {
	for range n {
		checkpoint(s.t, s.Engine)
	}
}

func (s *mixedStore) waiting() int64 {
	waiting, _ := s.collector.compression()
	return waiting
}

// check reads all values, and returns their pointers.
func (s *mixedStore) check() (pointers []valuelog.Pointer) {
	s.t.Helper()
	for key, want := range s.want {
		if got, err := s.Get([]byte(key)); err != nil || string(got) != want {
			s.t.Errorf("%s has %d bytes: %v", key, len(got), err)
		}
	}
	err := s.visitPointers([]byte{0}, nil, func(int64) error { return nil }, func(_ []byte, p valuelog.Pointer) error {
		pointers = append(pointers, p)
		return nil
	})
	if err == nil {
		err = s.Verify(s.t.Context(), func(int64) {})
	}
	if err != nil || len(pointers) != len(s.want) {
		s.t.Fatalf("%d pointers for %d values: %v", len(pointers), len(s.want), err)
	}
	return pointers
}

func isOld(p valuelog.Pointer) bool { return p.Encoding == 0 }

func TestValuesKeepOldFormatWithoutCompression(t *testing.T) {
	s := newMixedStore(t, nil)
	s.put(0, 20)
	s.put(0, 5)
	s.checkpoints(10) // an idle store sweeps the first file
	for i, p := range s.check() {
		stored, _, err := s.lookUp(math.MaxUint64, []byte(damageKey(i)))
		if err != nil {
			t.Fatal(err)
		}
		record := readFiles(t, s.opts.Dir)[fmt.Sprintf("%08d.values", p.File)][binary.BigEndian.Uint64(stored[8:]):]
		want := slices.Concat(make([]byte, 4), []byte(damageKey(i)), []byte(s.want[damageKey(i)]))
		if p.File == 1 || len(stored) != 24 || !bytes.HasPrefix(record[14:], want) {
			t.Errorf("the pointer %x leads to %.30x", stored, record)
		}
	}
}

func TestOldValuesAreRewrittenOnce(t *testing.T) {
	sealer, _, err := seal.New(seal.Key{})
	if err != nil {
		t.Fatal(err)
	}
	for _, sealer := range []*seal.Sealer{nil, sealer} {
		s := newMixedStore(t, sealer)
		s.put(0, 42)
		before := s.waiting()
		if _, length := valueFiles(t, s.opts.Dir); before != length {
			t.Errorf("%d of %d bytes wait", before, length)
		}
		s.compress.Store(true)
		s.put(42, 44) // in the same file as the last old values
		partly := s.waiting()
		if partly >= before || partly < before-mixedFile-mixedSize {
			t.Errorf("one checkpoint leaves %d of %d bytes", partly, before)
		}
		if s.restart(); s.waiting() != partly || !slices.ContainsFunc(s.check(), isOld) {
			t.Errorf("%d bytes wait after a restart, want %d", s.waiting(), partly)
		}
		s.checkpoints(6)
		settled := s.check()
		if s.waiting() != 0 || slices.ContainsFunc(settled, isOld) {
			t.Errorf("%d bytes still wait: %v", s.waiting(), settled)
		}
		if s.restart(); s.waiting() != 0 {
			t.Errorf("%d bytes wait after a restart", s.waiting())
		}
		if s.checkpoints(10); !slices.Equal(s.check(), settled) {
			t.Error("values were moved again")
		}
		_, length := valueFiles(t, s.opts.Dir)
		if _, plain := s.collector.compression(); length > before*3/4 || plain < 44*mixedSize || plain > 46*mixedSize+2*44*seal.Overhead {
			t.Errorf("%d bytes became %d, for %d plain bytes", before, length, plain)
		}
	}
}

func TestRestartDoesNotRaiseTheCompressionRatio(t *testing.T) {
	s := newMixedStore(t, nil)
	s.compress.Store(true)
	s.put(0, 2)
	for i := 3; i < 12; i += 2 { // only the first value compresses
		s.put(i, i+1)
	}
	_, want := s.collector.compression()
	s.restart()
	if _, plain := s.collector.compression(); plain > want {
		t.Errorf("%d plain bytes after a restart, and %d before", plain, want)
	}
	s.checkpoints(5)
	if _, plain := s.collector.compression(); plain < want*99/100 || plain > want*101/100 {
		t.Errorf("%d plain bytes after a sweep, want %d", plain, want)
	}
}

func TestRewriteEndsTheNewestFile(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		s := newMixedStore(t, nil)
		if s.put(0, 2); deleted {
			commit(t, s.Engine, damageKey(0), "", damageKey(1), "")
			clear(s.want)
			s.checkpoints(1)
		}
		s.compress.Store(true)
		s.checkpoints(2)
		if _, exists := readFiles(t, s.opts.Dir)["00000001.values"]; exists {
			t.Errorf("deleted %v: the old file is left", deleted)
		}
		s.restart()
		s.put(2, 4)
		s.check()
	}
}

func TestRewriteWaitsForSpaceAndViews(t *testing.T) {
	s := newMixedStore(t, nil)
	s.put(0, 40)
	before, tight := s.waiting(), s.plan.levels(1<<40).tight
	s.compress.Store(true)
	s.disk.free.Store(tight + mixedFile/2)
	if s.checkpoints(3); s.waiting() != before {
		t.Errorf("without space, %d of %d bytes are left", s.waiting(), before)
	}
	s.disk.free.Store(tight + 2*mixedFile)
	view := s.View()
	if s.checkpoints(6); s.waiting() != before*4/5 {
		t.Errorf("under a view, %d of %d bytes are left", s.waiting(), before)
	}
	view.Close()
	if s.checkpoints(6); s.waiting() != 0 {
		t.Errorf("%d bytes are left", s.waiting())
	}
	s.check()
}

// The compressed values are shorter than Options.large.
func TestSweepCopiesCompressedValues(t *testing.T) {
	s := newMixedStore(t, nil)
	s.compress.Store(true)
	s.put(0, 30)
	before := s.check()[0]
	s.put(1, 12)
	s.checkpoints(10)
	if after := s.check()[0]; after.File == before.File || after.Size() != before.Size() || after.Encoding != before.Encoding {
		t.Errorf("%+v became %+v", before, after)
	}
}

func TestRepairOfCompressedValue(t *testing.T) {
	s := newMixedStore(t, nil)
	s.compress.Store(true)
	s.put(0, 6)
	p := s.check()[2]
	s.restart()
	flipBit(t, valuelog.PathOf(s.opts.Dir, p.File), 8*int(int64(p.Offset)+p.Size()-1))
	if _, err := s.Get([]byte(damageKey(2))); storage.AsDamage(err) == nil {
		t.Errorf("got %v", err)
	}
	if lost := discardAll(t, s.Engine); !slices.Equal(lost, []string{damageKey(2)}) {
		t.Errorf("lost %v", lost)
	}
	delete(s.want, damageKey(2))
	if slices.ContainsFunc(s.check(), isOld) {
		t.Error("the repair wrote values in the old format")
	}
}

func TestPrefetchReservesPlainBytes(t *testing.T) {
	const size = 100_000
	e := open(t, Options{Dir: t.TempDir(), Sync: skipSync, Compress: func() bool { return true }})
	commit(t, e, "key", strings.Repeat("v", size))
	checkpoint(t, e)
	f := &prefetch{id: e.prefetchID(e.visible.Load(), []byte("key"))}
	if value, ok := e.fetch(f); !ok || len(value) != size || f.bytes < size || e.collector.logBytes.Load() > size/10 {
		t.Errorf("%d bytes are reserved for %d, and %d are stored", f.bytes, len(value), e.collector.logBytes.Load())
	}
}
