package wal_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
	"github.com/roundtabledb/roundtable/storage"
)

func segmentPath(number int) string { return fmt.Sprintf("%s/%010d.log", dir, number) }

// liveSegments opens a log of several segments, none of which can be freed.
func liveSegments(t *testing.T) (*wal.Log, *memfs.FS, wal.Options) {
	fs := memfs.New()
	o := options(t, fs)
	o.SegmentBytes, o.Fatal = 2<<10, func(error) {}
	l := open(t, o)
	for i := range uint64(30) {
		store(t, group(t, l, 1), entries(1+i, 1, 1, 200))
	}
	return l, fs, o
}

func TestVerifyFindsEachKindOfDamage(t *testing.T) {
	paths := []string{dir + "/identity", segmentPath(1), segmentPath(3)}
	for _, path := range paths {
		for at := int64(-1); at < 1500 && (at < 24 || path != paths[0]); at += 1 + at/8 {
			l, fs, _ := liveSegments(t)
			var read int64
			must(t, l.Verify(t.Context(), func(n int64) { read += n }))
			if read != l.Stats().Bytes {
				t.Fatalf("read %d of %d bytes", read, l.Stats().Bytes)
			}
			if at < 0 {
				must(t, fs.Remove(path))
			} else {
				must(t, fs.Flip(path, 8*at))
			}
			if d := storage.AsDamage(l.Verify(t.Context(), func(int64) {})); d == nil || d.File != path {
				t.Errorf("damage at byte %d of %s is reported as %v", at, path, d)
			}
			if l.Close() == nil {
				t.Error("the damaged log has not failed")
			}
		}
	}
}

func TestVerifyIgnoresSegmentsThatAreFreed(t *testing.T) {
	l, _, _ := liveSegments(t)
	next := uint64(31)
	must(t, l.Verify(t.Context(), func(int64) {
		for ; next < 200; next++ {
			must(t, group(t, l, 1).Reset(next))
			store(t, group(t, l, 1), entries(next, 1, 1, 200))
		}
	}))
	closeLog(t, l)
}

func TestVerifyDirReportsEachFile(t *testing.T) {
	l, fs, o := liveSegments(t)
	last := l.Stats().Segments
	closeLog(t, l)
	o.AtLeast = l.Bounds()
	check := func(want ...string) {
		t.Helper()
		damage, err := wal.VerifyDir(t.Context(), o, func(int64) {})
		must(t, err)
		var got []string
		for _, d := range damage {
			got = append(got, storage.AsDamage(d).File)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", damage, want)
		}
	}
	check()
	o.AtLeast.Position++
	check(segmentPath(last))
	must(t, fs.Flip(segmentPath(1), 8*300))
	must(t, fs.Remove(segmentPath(3)))
	check(segmentPath(1), segmentPath(3))
}
