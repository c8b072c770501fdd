package engine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// damageFixture is the directory of a crashed store. Its keys have old versions in one SSTable, and
// newer ones in another, in the value log and in a memtable's log.
type damageFixture struct {
	opts Options
	want map[string]string
	// files holds each file's content without the zeros at its end.
	files map[string][]byte
	// table is the SSTable with the newer versions.
	table string
}

const damageKeys = 300

func damageKey(i int) string { return fmt.Sprintf("key%04d", i) }

func newDamageFixture(t *testing.T, sealer *seal.Sealer) *damageFixture {
	t.Helper()
	f := &damageFixture{
		opts: Options{Dir: t.TempDir(), Sealer: sealer, memtable: 256 << 10, large: 1000, valueFile: 8000, sweep: 1 << 30, Sync: skipSync},
		want: make(map[string]string), files: make(map[string][]byte),
	}
	for generation, step := range []int{1, 1, 7} {
		e := open(t, f.opts)
		for i := 0; i < damageKeys; i += step {
			var b Batch
			key, value := damageKey(i), fmt.Sprintf("%d-%d ", generation, i)
			value = noise(-3*i-generation, 11*len(value)) + strings.Repeat(value, 4)
			if i%30 == 0 {
				value = noise(3*i+generation, 16*len(value)) + strings.Repeat(value, 4) // it compresses a little
			}
			if f.want[key] = value; generation == 1 && i%4 == 1 {
				b.Delete([]byte(key))
				delete(f.want, key)
			} else {
				b.Put([]byte(key), []byte(value))
			}
			if err := e.Commit(&b); err != nil {
				t.Fatal(err)
			}
			if i%100 == 0 || i+step >= damageKeys {
				e.reclaimer.quiet = 0 // keeps the old values; copies of the store do collect them
				checkpoint(t, e)
			}
		}
		if generation < 2 {
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	entries, err := os.ReadDir(f.opts.Dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		path := filepath.Join(f.opts.Dir, entry.Name())
		read := os.ReadFile
		if ext := filepath.Ext(path); ext == ".mem" || ext == ".vlog" || entry.Name() == "DISCARD" {
			read = readSparse
		} else if ext == ".sst" {
			f.table = entry.Name()
		}
		if f.files[entry.Name()], err = read(path); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

// copy returns the options of a new copy of the store. Fatal errors are stored in fatal.
func (f *damageFixture) copy(t *testing.T) (opts Options, fatal *atomic.Pointer[error]) {
	t.Helper()
	opts, fatal = f.opts, new(atomic.Pointer[error])
	opts.Dir, opts.Fatal = t.TempDir(), func(err error) { fatal.Store(&err) }
	for name, content := range f.files {
		if err := os.WriteFile(filepath.Join(opts.Dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return opts, fatal
}

// read looks up and seeks every key, and scans in both directions. It counts wrong results, and those
// that fail with damage.
func (f *damageFixture) read(t *testing.T, e *Engine) (wrong, failed int) {
	t.Helper()
	judge := func(correct bool, err error) {
		switch {
		case storage.AsDamage(err) != nil:
			failed++
		case err != nil && !errors.Is(err, ErrNotFound):
			t.Fatalf("a read failed without reporting damage: %v", err)
		case !correct:
			wrong++
		}
	}
	view := e.View()
	defer view.Close()
	keys := slices.Sorted(maps.Keys(f.want))
	scan := func(lo, hi string, reverse bool) {
		want := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return key < lo || key >= hi })
		if reverse {
			slices.Reverse(want)
		}
		it := view.Iterate([]byte(lo), []byte(hi), reverse)
		defer it.Close()
		for ; it.Next(); want = want[min(1, len(want)):] {
			value, err := it.Value()
			judge(len(want) > 0 && string(it.Key()) == want[0] && string(value) == f.want[want[0]], err)
		}
		judge(len(want) == 0, it.Err())
	}
	for i := range damageKeys {
		value, err := view.Get([]byte(damageKey(i)))
		judge(string(value) == f.want[damageKey(i)], err)
		if i%10 < 2 {
			scan(damageKey(i), damageKey(i+3), i%10 == 1)
		}
	}
	scan("key", "kez", false)
	scan("key", "kez", true)
	return wrong, failed
}

func flipBit(t *testing.T, path string, bit int) {
	t.Helper()
	overwrite(t, path, bit/8, func(b []byte) { b[0] ^= 1 << (bit % 8) })
}

// overwrite changes up to a page of a file in place.
func overwrite(t *testing.T, path string, offset int, change func([]byte)) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	b := make([]byte, 4096)
	n, _ := file.ReadAt(b, int64(offset))
	change(b[:n])
	if _, err := file.WriteAt(b[:n], int64(offset)); err != nil {
		t.Fatal(err)
	}
}

// indexOffset returns where the index of an SSTable begins.
func indexOffset(table []byte) int {
	end := len(table) - 4 - int(binary.BigEndian.Uint32(table[len(table)-4:])) - 4
	return end - int(binary.BigEndian.Uint32(table[end:]))
}

func plainAndEncrypted(t *testing.T, test func(*testing.T, *damageFixture)) {
	t.Run("plain", func(t *testing.T) { test(t, newDamageFixture(t, nil)) })
	t.Run("encrypted", func(t *testing.T) { test(t, newDamageFixture(t, newSealer(t))) })
}

// damageRandom varies with the seed of the property tests.
func damageRandom() *rand.Rand {
	seed, _ := strconv.ParseUint(cmp.Or(os.Getenv("RAPID_SEED"), "1"), 10, 64)
	return rand.New(rand.NewPCG(seed, 0))
}

// A bit flips in an SSTable that is in use: in each part of the index and the filter, in the
// trailer of a block, which Badger parses before it compares the checksum, and at random.
func TestFlippedBitsInOpenTable(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, f *damageFixture) {
		opts, fatal := f.copy(t)
		e := open(t, opts)
		if wrong, failed := f.read(t, e); wrong+failed > 0 {
			t.Fatalf("%d wrong and %d failed reads without damage", wrong, failed)
		}
		random, table := damageRandom(), f.files[f.table]
		index := indexOffset(table)
		var bits []int
		for offset := index - 32; offset < len(table); offset += 1 + random.IntN(8) {
			bits = append(bits, 8*offset+random.IntN(8), random.IntN(8*index))
		}
		noticed := 0
		for _, bit := range bits {
			flipBit(t, filepath.Join(opts.Dir, f.table), bit)
			wrong, failed := f.read(t, e)
			if wrong > 0 {
				t.Errorf("bit %d of byte %d, with the index at %d: %d wrong results", bit%8, bit/8, index, wrong)
			}
			noticed += min(failed, 1)
			flipBit(t, filepath.Join(opts.Dir, f.table), bit)
		}
		if noticed < len(bits)/2 || storage.AsDamage(*fatal.Load()) == nil {
			t.Errorf("%d of %d flips were noticed, and the engine stopped with %v", noticed, len(bits), *fatal.Load())
		}
	})
}

// Badger alone returns old versions. If this test fails, a new release reports damage itself.
func TestBadgerHidesDamage(t *testing.T) {
	f := newDamageFixture(t, nil)
	opts, _ := f.copy(t)
	opts.IgnoreDamage = true
	flipBit(t, filepath.Join(opts.Dir, f.table), 800)
	if wrong, failed := f.read(t, open(t, opts)); wrong == 0 || failed > 0 {
		t.Errorf("%d wrong and %d failed reads", wrong, failed)
	}
}

// damages change a file at an offset.
var damages = map[string]func(t *testing.T, path string, offset int){
	"bit flip": func(t *testing.T, path string, offset int) { flipBit(t, path, 8*offset+offset%7) },
	"zeroed page": func(t *testing.T, path string, offset int) {
		overwrite(t, path, offset&^4095, func(b []byte) { clear(b) })
	},
	"truncation": func(t *testing.T, path string, offset int) {
		if err := os.Truncate(path, int64(offset)); err != nil {
			t.Fatal(err)
		}
	},
	"removal": func(t *testing.T, path string, _ int) {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	},
}

// eachDamage runs a test for each kind of damage to each file that skip does not exclude.
func (f *damageFixture) eachDamage(t *testing.T, skip func(name string) bool, test func(t *testing.T, damage func(dir string))) {
	random := damageRandom()
	for _, name := range slices.Sorted(maps.Keys(f.files)) {
		for _, kind := range slices.Sorted(maps.Keys(damages)) {
			if size := len(f.files[name]); size > 0 && !skip(name) {
				offset := random.IntN(size)
				t.Run(fmt.Sprintf("%s in %s at %d", kind, name, offset), func(t *testing.T) {
					test(t, func(dir string) { damages[kind](t, filepath.Join(dir, name), offset) })
				})
			}
		}
	}
}

func readFiles(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := make(map[string][]byte)
	for _, entry := range entries {
		if files[entry.Name()], err = os.ReadFile(filepath.Join(dir, entry.Name())); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// Damage to a closed store is harmless, or both VerifyDir and the open store report it.
func TestDamageToClosedStore(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, f *damageFixture) {
		f.eachDamage(t, func(string) bool { return false }, func(t *testing.T, damage func(string)) {
			opts, _ := f.copy(t)
			damage(opts.Dir)
			before := readFiles(t, opts.Dir)
			found, err := VerifyDir(t.Context(), opts, func(int64) {})
			if err != nil && storage.KindOf(err) != storage.Validation {
				t.Fatal(err)
			}
			e, err := Open(opts)
			if err != nil {
				if storage.AsDamage(err) == nil || len(found) == 0 {
					t.Errorf("Open: %v; VerifyDir: %v", err, found)
				}
				if !maps.EqualFunc(before, readFiles(t, opts.Dir), bytes.Equal) {
					t.Error("the damaged store was changed")
				}
				return
			}
			defer e.Close()
			err = e.Verify(t.Context(), func(int64) {})
			wrong, failed := f.read(t, e)
			if wrong > 0 || failed > 0 && err == nil || (storage.AsDamage(err) != nil) != (len(found) > 0) {
				t.Errorf("%d wrong and %d failed reads; Verify: %v; VerifyDir: %v", wrong, failed, err, found)
			}
		})
	})
}

// Damage to an open store gives no wrong result. If Verify finds nothing, the next start is sound too.
func TestDamageToOpenStore(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, f *damageFixture) {
		// Opening replaces these, and Badger would crash in the background if it wrote to a truncated one.
		replaced := func(name string) bool {
			return slices.Contains([]string{".mem", ".vlog"}, filepath.Ext(name)) || name == "DISCARD"
		}
		f.eachDamage(t, replaced, func(t *testing.T, damage func(string)) {
			opts, fatal := f.copy(t)
			e, err := Open(opts)
			if err != nil {
				t.Fatal(err)
			}
			f.read(t, e)
			damage(opts.Dir)
			wrong, failed := f.read(t, e)
			err = e.Verify(t.Context(), func(int64) {})
			_ = e.Close() // fails if a file is missing
			if wrong > 0 || failed > 0 && err == nil || err != nil && (storage.AsDamage(err) == nil || fatal.Load() == nil) {
				t.Fatalf("%d wrong and %d failed reads; Verify: %v", wrong, failed, err)
			}
			if err == nil {
				if wrong, failed := f.read(t, open(t, opts)); wrong+failed > 0 {
					t.Errorf("Verify found nothing, but after a restart %d reads are wrong and %d fail", wrong, failed)
				}
			}
		})
	})
}

// Badger would replay the newer log, which has the checkpoint's last commit, and skip the hole.
func TestDamageToOlderMemtable(t *testing.T) {
	f := newDamageFixture(t, nil)
	opts, _ := f.copy(t)
	for name, log := range f.files {
		if filepath.Ext(name) != ".mem" {
			continue
		}
		// Repeat the log as a newer one, without its first commits.
		cut := bytes.Index(log, []byte("!badger!txn"))
		cut += bytes.Index(log[cut:], []byte(damageKey(7))) - 5
		if err := os.WriteFile(filepath.Join(opts.Dir, "99999.mem"), slices.Concat(log[:20], log[cut:]), 0o600); err != nil {
			t.Fatal(err)
		}
		if found, err := VerifyDir(t.Context(), opts, func(int64) {}); err != nil || len(found) > 0 {
			t.Fatalf("before the damage: %v, %v", found, err)
		}
		flipBit(t, filepath.Join(opts.Dir, name), 8*30)
	}
	if _, err := Open(opts); storage.AsDamage(err) == nil {
		t.Errorf("got %v", err)
	}
}

// A compaction that meets damage stops the engine and deletes nothing.
func TestCompactionKeepsDamagedTable(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, f *damageFixture) {
		opts, _ := f.copy(t)
		fatal := make(chan error, 1)
		opts.Fatal, opts.abandonAfter = func(err error) { fatal <- err }, time.Hour
		e, err := Open(opts)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(opts.Dir, f.table)
		flipBit(t, path, 800)
		for i := 0; i < 16*256; i++ { // enough tables for a compaction
			var b Batch
			b.Put(fmt.Appendf(nil, "other%d", i), make([]byte, 900))
			if e.Commit(&b) != nil || i%32 == 0 && e.Checkpoint() != nil {
				break
			}
		}
		if err := <-fatal; storage.AsDamage(err) == nil || storage.AsDamage(err).File != path {
			t.Fatalf("got %v", err)
		}
		flipBit(t, path, 800)
		if wrong, failed := f.read(t, e); wrong+failed > 0 {
			t.Errorf("with the bit restored, %d reads are wrong and %d fail", wrong, failed)
		}
		mustClose(t, e)
		if wrong, failed := f.read(t, open(t, opts)); wrong+failed > 0 {
			t.Errorf("after a restart, %d reads are wrong and %d fail", wrong, failed)
		}
	})
}

// Files are written, flushed and removed while Verify reads them.
func TestVerifyBesideWrites(t *testing.T) {
	e := open(t, Options{Dir: t.TempDir(), memtable: 1 << 20, large: 9000, valueFile: 64 << 10, sweep: 64 << 10})
	var writing sync.WaitGroup
	var done atomic.Bool
	writing.Go(func() {
		defer done.Store(true)
		for round := range 40 {
			var b Batch
			for i := range 100 {
				b.Put([]byte(damageKey(round%5*100+i)), make([]byte, 2000+i%20/19*8000))
			}
			if err := errors.Join(e.Commit(&b), e.Checkpoint()); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for !done.Load() {
		if err := e.Verify(t.Context(), func(int64) {}); err != nil {
			t.Error(err)
			break
		}
	}
	writing.Wait()
}

// Pointers of overwritten versions may lead to files that the sweep has removed.
func TestVerifyAcceptsSweptValues(t *testing.T) {
	opts := Options{Dir: t.TempDir(), large: 1000, valueFile: 10_000, sweep: 1}
	e := open(t, opts)
	for i := range 20 {
		commit(t, e, "key", strings.Repeat("v", 6000+i))
		checkpoint(t, e)
	}
	if files, _ := valueFiles(t, opts.Dir); files > 5 {
		t.Fatalf("%d files were not swept", files)
	}
	var read int64
	if err := e.Verify(t.Context(), func(bytes int64) { read += bytes }); err != nil || read < e.Size() {
		t.Errorf("read %d of %d bytes: %v", read, e.Size(), err)
	}
	if _, err := VerifyDir(t.Context(), opts, func(int64) {}); err == nil || storage.AsDamage(err) != nil {
		t.Errorf("VerifyDir of an open store: %v", err)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if found, err := VerifyDir(t.Context(), opts, func(int64) {}); err != nil || len(found) > 0 {
		t.Errorf("got %v, %v", found, err)
	}
}
