package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/storage"
)

// openRepairable opens a copy of the fixture on which damage must not be fatal.
func (f *damageFixture) openRepairable(t *testing.T) *Engine {
	opts, _ := f.copy(t)
	opts.Damaged, opts.Fatal = func() {}, func(err error) { t.Errorf("fatal: %v", err) }
	return open(t, opts)
}

// discardAll discards all known damage, and returns the fixture's keys that it covers.
func discardAll(t *testing.T, e *Engine) (lost []string) {
	t.Helper()
	found, err := e.LocateDamage(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range found {
		if err := e.DiscardDamage(t.Context(), d); err != nil {
			t.Fatal(err)
		}
		for i := range damageKeys {
			if key := damageKey(i); slices.ContainsFunc(d.Ranges, func(r KeyRange) bool { return string(r.First) <= key && key <= string(r.Last) }) {
				lost = append(lost, key)
			}
		}
	}
	return lost
}

// restore writes some keys again.
func (f *damageFixture) restore(t *testing.T, e *Engine, keys []string) {
	t.Helper()
	var b Batch
	for _, key := range keys {
		if value, ok := f.want[key]; ok {
			b.Put([]byte(key), []byte(value))
		} else {
			b.Delete([]byte(key))
		}
	}
	if err := e.Commit(&b); err != nil {
		t.Fatal(err)
	}
}

func (f *damageFixture) checkIntact(t *testing.T, e *Engine) {
	t.Helper()
	wrong, failed := f.read(t, e)
	if err := e.Verify(t.Context(), func(int64) {}); wrong+failed > 0 || err != nil {
		t.Fatalf("%d wrong and %d failed reads; Verify: %v", wrong, failed, err)
	}
}

// Once the located keys are written again, nothing is left of the damage.
func TestDamageToRepairableStore(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, f *damageFixture) {
		f.eachDamage(t, func(name string) bool { return !isValues(name) && filepath.Ext(name) != ".sst" }, func(t *testing.T, damage func(string)) {
			e := f.openRepairable(t)
			damage(e.opts.Dir)
			if err := e.Verify(t.Context(), func(int64) {}); err != nil && !errors.Is(err, ErrDamagePending) {
				t.Fatal(err)
			}
			if wrong, _ := f.read(t, e); wrong > 0 {
				t.Errorf("%d wrong reads", wrong)
			}
			f.restore(t, e, discardAll(t, e))
			checkpoint(t, e)
			f.checkIntact(t, e)
			mustClose(t, e)
			if found, err := VerifyDir(t.Context(), e.opts, func(int64) {}); err != nil || len(found) > 0 {
				t.Fatalf("VerifyDir = %v, %v", found, err)
			}
			f.checkIntact(t, open(t, e.opts))
		})
	})
}

func TestDiscardedValueFileIsNotReportedAgain(t *testing.T) {
	f := newDamageFixture(t, nil)
	e := f.openRepairable(t)
	view := e.View() // keeps the file
	defer view.Close()
	for name, content := range f.files {
		if isValues(name) && len(content) > 100 {
			flipBit(t, filepath.Join(e.opts.Dir, name), 100)
		}
	}
	if err := e.Verify(t.Context(), func(int64) {}); !errors.Is(err, ErrDamagePending) {
		t.Fatalf("Verify = %v", err)
	}
	f.restore(t, e, discardAll(t, e))
	f.checkIntact(t, e)
}

func TestOpenViewsDoNotReadDiscardedKeys(t *testing.T) {
	f := newDamageFixture(t, nil)
	for name, offset := range map[string]int{"block": 100, "index": indexOffset(f.files[f.table])} {
		t.Run(name, func(t *testing.T) {
			e := f.openRepairable(t)
			view := e.View()
			defer view.Close()
			early := view.Iterate(nil, nil, false)
			defer early.Close()
			overwrite(t, filepath.Join(e.opts.Dir, f.table), offset, func(b []byte) { clear(b) })
			flipBit(t, filepath.Join(e.opts.Dir, f.table), 80)
			_ = e.Verify(t.Context(), func(int64) {})
			lost := discardAll(t, e)
			if len(lost) == 0 || name == "block" && len(lost) > damageKeys/2 {
				t.Fatalf("%d keys are lost", len(lost))
			}
			late := view.Iterate(nil, nil, true)
			defer late.Close()
			for _, it := range []*Iterator{early, late} {
				if it.Next() || !errors.Is(it.Err(), ErrDamagePending) {
					t.Errorf("an iterator goes on: %v", it.Err())
				}
			}
			for key := range f.want {
				value, err := view.Get([]byte(key))
				if slices.Contains(lost, key) != errors.Is(err, ErrDamagePending) || err == nil && string(value) != f.want[key] {
					t.Fatalf("%s = %.20q, %v", key, value, err)
				}
			}
		})
	}
}

func TestDamagedIndexLosesNothing(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, f *damageFixture) {
		index := indexOffset(f.files[f.table])
		end := len(f.files[f.table])
		checksum := end - 4 - int(f.files[f.table][end-1])
		for _, offset := range []int{index + 50, checksum - 1, checksum, end - 1} {
			e := f.openRepairable(t)
			flipBit(t, filepath.Join(e.opts.Dir, f.table), 8*offset)
			if err := e.Verify(t.Context(), func(int64) {}); !errors.Is(err, ErrDamagePending) {
				t.Fatalf("Verify = %v", err)
			}
			if lost := discardAll(t, e); len(lost) > 0 {
				t.Errorf("%d keys are lost", len(lost))
			}
			f.checkIntact(t, e)

			opts, _ := f.copy(t)
			opts.Damaged = func() {}
			path := filepath.Join(opts.Dir, f.table)
			flipBit(t, path, 8*offset)
			flipBit(t, path, 8*(index-50))
			if _, err := Open(opts); storage.AsDamage(err) == nil {
				t.Fatalf("with a damaged block too: %v", err)
			}
			flipBit(t, path, 8*(index-50))
			f.checkIntact(t, open(t, opts))
		}
	})
}

func TestStoreOpensWithADamagedLastBlock(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, f *damageFixture) {
		for name, file := range f.files {
			if filepath.Ext(name) != ".sst" {
				continue
			}
			opts, _ := f.copy(t)
			opts.Damaged, opts.Fatal = func() {}, func(err error) { t.Errorf("fatal: %v", err) }
			path := filepath.Join(opts.Dir, name)
			flipBit(t, path, 8*(indexOffset(file)-30))
			e := open(t, opts)
			if !e.DamagePending(path) {
				t.Errorf("the damage to %s is not reported", name)
			}
			mustClose(t, e)

			e = open(t, opts)
			if wrong, _ := f.read(t, e); wrong > 0 {
				t.Errorf("%d wrong reads", wrong)
			}
			if err := e.Verify(t.Context(), func(int64) {}); !errors.Is(err, ErrDamagePending) {
				t.Fatalf("after a restart, Verify = %v", err)
			}
			lost := discardAll(t, e)
			if name == f.table && (len(lost) == 0 || len(lost) > damageKeys/2) {
				t.Errorf("%d keys are lost", len(lost))
			}
			f.restore(t, e, lost)
			mustClose(t, e)
			f.checkIntact(t, open(t, opts))
		}
	})
}

func TestDiscardRefusesDamageThatHasGrown(t *testing.T) {
	f := newDamageFixture(t, nil)
	e := f.openRepairable(t)
	path, first, second := filepath.Join(e.opts.Dir, f.table), 800, 8*(indexOffset(f.files[f.table])-100)
	flipBit(t, path, first)
	f.read(t, e)
	found, err := e.LocateDamage(t.Context())
	if err != nil || len(found) != 1 {
		t.Fatalf("LocateDamage = %v, %v", found, err)
	}
	flipBit(t, path, second)
	if err := e.DiscardDamage(t.Context(), found[0]); !errors.Is(err, ErrDamagePending) {
		t.Errorf("DiscardDamage = %v", err)
	}
	flipBit(t, path, first)
	flipBit(t, path, second)
	if lost := discardAll(t, e); len(lost) > 0 || len(e.damaged.paths()) > 0 {
		t.Errorf("an intact file is still damaged, and has lost %v", lost)
	}
	f.checkIntact(t, e)
}

// Level 0 passes its usual limit while a damaged SSTable holds up its merge, but not for ever.
func TestWritesContinueBesideDamage(t *testing.T) {
	f := newDamageFixture(t, nil)
	for _, repair := range []bool{true, false} {
		opts, fatal := f.copy(t)
		opts.Damaged, opts.largeDelta, opts.FreeSpace = func() {}, 1, newDisk(1<<40).space
		synctest.Test(t, func(t *testing.T) {
			e := open(t, opts)
			flipBit(t, filepath.Join(opts.Dir, f.table), 800)
			limit := e.plan.badger.NumLevelZeroTablesStall
			var err error
			for i := 0; i < (1+damagedLevel0)*limit && err == nil; i++ {
				var b Batch
				b.Put(fmt.Append(nil, "other", i))
				b.Delete([]byte(damageKey(1)))
				if err = errors.Join(e.Commit(&b), e.Checkpoint()); repair && i == 2*limit {
					f.restore(t, e, discardAll(t, e))
				}
				time.Sleep(compactionPoll)
			}
			if !repair {
				if storage.AsDamage(err) == nil || errors.Is(err, ErrDamagePending) || fatal.Load() == nil {
					t.Errorf("got %v, want fatal damage", err)
				}
				mustClose(t, e)
				e = open(t, opts)
				synctest.Wait()
				f.restore(t, e, discardAll(t, e))
			}
			f.checkIntact(t, e)
		})
	}
}

func TestVerifyRewritesFilesFromMemory(t *testing.T) {
	for _, name := range []string{"MANIFEST", "00001.mem", checkpointName} {
		e := onDisk(t)
		putRange(t, e, "k", 10)
		flipBit(t, filepath.Join(e.opts.Dir, name), 8*7)
		checkKeys(t, e, 10)
		checkKeys(t, open(t, Options{Dir: powerCut(t, e.opts.Dir, logs(t, e.opts.Dir), damageRandom())}), 10)
	}
}

func TestRollbackDoesNotReadDamagedVersions(t *testing.T) {
	f := newDamageFixture(t, nil)
	opts, _ := f.copy(t)
	opts.Damaged, opts.largeDelta = func() {}, 1
	flipBit(t, filepath.Join(opts.Dir, f.table), 800)
	e := open(t, opts)
	commit(t, e, damageKey(2), "after the checkpoint")
	if err := e.onFlusher(e.flushAll); err != nil {
		t.Fatal(err)
	}
	opts.Dir = powerCut(t, opts.Dir, logs(t, opts.Dir), damageRandom())
	if _, err := open(t, opts).Get([]byte(damageKey(2))); !errors.Is(err, ErrDamagePending) {
		t.Errorf("Get = %v", err)
	}
}

func TestDiscardExposesNoPointerToCollectedFile(t *testing.T) {
	f := newDamageFixture(t, nil)
	e := f.openRepairable(t)
	for range 2 * idleCheckpoints {
		checkpoint(t, e)
	}
	if _, exists := e.values.LengthOf(1); exists {
		t.Fatal("the first file was not collected")
	}
	flipBit(t, filepath.Join(e.opts.Dir, f.table), 800)
	f.read(t, e)
	commit(t, e, damageKey(60), "newer")
	discardAll(t, e)
	crashed := f.opts
	crashed.Dir = powerCut(t, e.opts.Dir, logs(t, e.opts.Dir), damageRandom())
	for _, e := range []*Engine{e, open(t, crashed)} {
		if err := e.Verify(t.Context(), func(int64) {}); err != nil {
			t.Error(err)
		}
		if got, err := e.Get([]byte(damageKey(60))); string(got) != "newer" {
			t.Errorf("a rewritten key is %.20q, %v", got, err)
		}
	}
}
