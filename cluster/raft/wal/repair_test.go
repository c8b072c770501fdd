package wal_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// repairCase is a closed log with records of all kinds, some of whose entries were applied.
type repairCase struct {
	*testing.T
	o       wal.Options
	fs      *memfs.FS
	want    map[cluster.GroupID]stored
	applied map[cluster.GroupID]uint64
	// segments holds the used part of each.
	segments [][]byte
}

func newRepairCase(t *testing.T, sealer *seal.Sealer) *repairCase {
	c := &repairCase{T: t, fs: memfs.NewDisk(), applied: map[cluster.GroupID]uint64{1: 5, 2: 41}}
	c.o = options(t, c.fs)
	c.o.Sealer, c.o.Repair, c.o.SegmentBytes, c.o.CacheBytes, c.o.Fatal = sealer, true, 1536, 1, func(error) {}
	l := open(t, c.o)
	one, two := group(t, l, 1), group(t, l, 2)
	one.TrackApplied(func() uint64 { return c.applied[1] })
	two.TrackApplied(func() uint64 { return c.applied[2] })
	summarize := func() { l.Summarize(); synctest.Wait() }
	store(t, one, entries(1, 1, 3, 20))
	store(t, two, entries(1, 1, 1, 20))
	store(t, group(t, l, 3), entries(1, 1, 1, 20))
	summarize()
	store(t, one, entries(4, 1, 3, 20))
	must(t, one.DeleteRange(5, 6))
	store(t, one, entries(5, 2, 1, 20))
	must(t, two.Reset(40))
	summarize()
	store(t, one, entries(6, 2, 1, 20))
	must(t, one.SetUint64([]byte(keyTerm), 3))
	must(t, one.SetUint64([]byte(keyVoteTerm), 3))
	must(t, one.Set([]byte(keyVoteCandidate), []byte("b")))
	must(t, one.DeleteRange(1, 1))
	must(t, l.Destroy(3, peer(1)))
	store(t, two, entries(40, 2, 2, 20))
	c.want = dump(t, l)
	closeLog(t, l)
	c.o.AtLeast = l.Bounds()
	for i := range l.Stats().Segments {
		f, err := c.fs.Open(segmentPath(i + 1))
		must(t, err)
		b := make([]byte, c.o.SegmentBytes)
		_, err = f.ReadAt(b, 0)
		must(t, err)
		c.segments = append(c.segments, bytes.TrimRight(b, "\x00"))
	}
	return c
}

func discardLost(_ context.Context, g *wal.GroupLog) error {
	index, _ := g.Lost()
	return g.Discard(index)
}

// exact checks that a log lacks nothing but a prefix of applied entries.
func (c *repairCase) exact(what string, l *wal.Log) {
	got := dump(c, l)
	for id, want := range c.want {
		if first := max(got[id].First, got[id].Next); first > want.First && first <= c.applied[id]+1 {
			if want.Entries, want.First = want.Entries[first-want.First:], first; len(want.Entries) == 0 {
				want = stored{Peer: want.Peer, Next: first, Stable: want.Stable}
			}
		}
		if !reflect.DeepEqual(got[id], want) || len(got) != len(c.want) || !l.Destroyed(3, peer(1)) {
			c.Errorf("%s: the log holds %v, want %v", what, got, c.want)
		}
	}
}

// try damages a copy of the log, and reports whether it was repaired. If not, the damage must be reported.
func (c *repairCase) try(what string, running bool, damage func(*memfs.FS)) bool {
	o, fs := c.o, c.fs.Clone()
	o.FS = fs
	var l *wal.Log
	if running {
		l = open(c, o)
		damage(fs)
		must(c, l.Verify(c.Context(), func(int64) {}))
	} else {
		damage(fs)
		found, err := wal.VerifyDir(c.Context(), o, func(int64) {})
		refused := slices.ContainsFunc(found, func(err error) bool { return !errors.Is(err, wal.ErrRepairable) })
		if l = tryOpen(c, o); err != nil || refused != (l == nil) {
			c.Errorf("%s: VerifyDir disagrees with Open: %v, %v", what, found, err)
		}
		if l == nil {
			return false
		}
	}
	_, err := l.Repair(c.Context(), discardLost)
	if l.Close(); storage.AsDamage(err) != nil {
		return false
	}
	must(c, err)
	o.Repair = false // no damage may be left
	l = open(c, o)
	c.exact(what, l)
	closeLog(c, l)
	return true
}

func withRepairCase(t *testing.T, test func(*repairCase)) {
	plainAndSealed(t, func(t *testing.T, sealer *seal.Sealer) {
		synctest.Test(t, func(t *testing.T) { test(newRepairCase(t, sealer)) })
	})
}

func TestRepairAtEachPosition(t *testing.T) {
	withRepairCase(t, func(c *repairCase) {
		// refused counts the flipped bytes that were not repaired, by whether the log was open.
		refused := map[bool]int{}
		for i, b := range c.segments {
			for at := int64(0); at < int64(len(b)) && !c.Failed(); at++ {
				path := segmentPath(i + 1)
				for _, running := range []bool{false, true} {
					what := fmt.Sprintf("byte %d of %s, running: %v", at, path, running)
					if !c.try(what, running, func(fs *memfs.FS) { must(c, fs.Flip(path, 8*at+at%8)) }) {
						refused[running]++
					}
					if at%16 == 0 {
						c.try("zeros at "+what, running, func(fs *memfs.FS) {
							f, _ := fs.Open(path)
							_, _ = f.WriteAt(make([]byte, min(512>>(at/16%3), int64(len(b))-at)), at)
						})
					}
				}
			}
		}
		// An open log needs only the entry that was not applied. Open needs its frame, and the last one.
		entry, last := 64+c.o.Sealer.Overhead(), c.segments[len(c.segments)-1]
		frames := 24 + entry + len(last) - bytes.LastIndex(last, []byte("RTfr"))
		if refused[true] != entry || refused[false] != frames {
			c.Errorf("refused %v, want %d if running and %d if not", refused, entry, frames)
		}
	})
}

func TestRepairOfScatteredDamage(t *testing.T) {
	withRepairCase(t, func(c *repairCase) {
		random := rand.New(rand.NewPCG(1, 2))
		for i := range 400 {
			c.try(fmt.Sprint("case ", i), i%4 == 0, func(fs *memfs.FS) {
				for range 3 {
					n := random.IntN(len(c.segments))
					must(c, fs.Flip(segmentPath(n+1), int64(random.IntN(8*len(c.segments[n])))))
				}
			})
		}
	})
}

func TestPowerLossDuringARepair(t *testing.T) {
	withRepairCase(t, func(c *repairCase) {
		var mu sync.Mutex
		var images []*memfs.FS
		random := rand.New(rand.NewPCG(1, 2))
		c.try("no power loss", false, func(fs *memfs.FS) {
			must(c, fs.Flip(segmentPath(1), 8*300))
			fs.Intercept(func(memfs.Op) error {
				mu.Lock()
				defer mu.Unlock()
				images = append(images, fs.Lose(random), fs.Lose(random))
				return nil
			})
		})
		for i, image := range images {
			if c.fs = image; !c.try(fmt.Sprint("image ", i), false, func(*memfs.FS) {}) {
				c.Errorf("image %d is refused", i)
			}
		}
	})
}

func TestBadSectorUnderAnAppliedEntry(t *testing.T) {
	for _, finder := range []string{"Open", "GetLog", "cleaner"} {
		synctest.Test(t, func(t *testing.T) {
			fs := memfs.NewDisk()
			o := options(t, fs)
			o.Repair, o.CacheBytes, o.SegmentBytes = true, 1, 16<<10
			l := open(t, o)
			g := group(t, l, 1)
			g.TrackApplied(func() uint64 { return 1 })
			store(t, g, entries(1, 1, 1, 9000))
			store(t, g, entries(2, 1, 1, 10))
			failAt := func(path string, at int64) {
				fs.Intercept(func(op memfs.Op) error {
					if op.Kind == memfs.Read && op.Name == path && op.Offset <= at && at < op.Offset+op.Size {
						return syscall.EIO
					}
					return nil
				})
			}
			failAt(segmentPath(1), 5000)
			switch finder {
			case "Open":
				closeLog(t, l)
				if failAt(segmentPath(1), 9000); tryOpen(t, o) != nil {
					t.Fatal("an unreadable end is taken for an interrupted write")
				}
				failAt(segmentPath(1), 5000)
				l = open(t, o)
			case "GetLog":
				if err := g.GetLog(1, new(raft.Log)); err != raft.ErrLogNotFound {
					t.Errorf("GetLog returns %v", err)
				}
			case "cleaner":
				for i := range uint64(20) {
					store(t, group(t, l, 2), entries(i+1, 1, 1, 9000))
					must(t, group(t, l, 2).Reset(i+2))
				}
			}
			<-l.Damaged()
			repaired, err := l.Repair(t.Context(), discardLost)
			if got := dump(t, l)[1]; err != nil || len(repaired) != 1 || got.First != 2 || got.Last != 2 {
				t.Errorf("%s: Repair returns %v, %v, and leaves entries %d to %d", finder, repaired, err, got.First, got.Last)
			}
			closeLog(t, l)
		})
	}
}

func TestAnIdleLogWritesOneSummary(t *testing.T) {
	withRepairCase(t, func(c *repairCase) {
		l := open(c, c.o)
		defer closeLog(c, l)
		for range 3 {
			l.Summarize()
			synctest.Wait()
		}
		if got := l.Stats().Frames; got != 1 {
			c.Errorf("%d frames were written", got)
		}
	})
}
