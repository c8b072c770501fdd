package datadir

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestKindsAddUpToTheFiles(t *testing.T) {
	const size = 256 << 10
	dir, content := t.TempDir(), make([]byte, size)
	_, _ = rand.Read(content) // a file system may compress
	for _, name := range []string{
		"log/1", "state/1.sst", "state/2.sst", "state/1.values", "state/damaged/1.sst", "unions/a/log/1", "unions/a/state/1.mem", "unions/closed/state/1.sst",
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600), os.Truncate(path, 10*size)); err != nil {
			t.Fatal(err)
		}
	}
	u, err := MeasureUsage(t.Context(), dir+"/", map[string]StoreUsage{
		dir + "/":         {SnapshotBytes: size, GarbageBytes: size},
		dir + "/unions/a": {VectorBytes: 5 * size, GarbageBytes: 5 * size},
	})
	if err != nil {
		t.Fatal(err)
	}
	want, sum := map[string]int64{"wal": 2, "other": 2, "snapshots": 1, "garbage": 1, "unclassified": 1, "indexes": 1}, int64(0)
	for kind, bytes := range u.Kinds {
		if sum += bytes; (bytes+size/2)/size != want[kind] {
			t.Errorf("%s = %d bytes, want %d files", kind, bytes, want[kind])
		}
	}
	if sum != u.Total {
		t.Errorf("the kinds add up to %d of %d bytes", sum, u.Total)
	}
	if _, err := MeasureUsage(t.Context(), dir+"/missing", nil); err == nil {
		t.Error("measured a missing directory")
	}
}

func TestEstimate(t *testing.T) {
	key := func(section byte) []byte { return append(layout.AppendSection(nil, 1, section), make([]byte, 100)...) }
	s := StoreUsage{
		Peers: []PeerUsage{
			{Keyspace: 1, Meta: layout.Meta{
				Table: "t", Items: 10, Bytes: 1000, NextEvent: 10, EventBytes: 5000, Counts: &layout.Counts{Indexes: []layout.IndexCount{{Items: 5, Bytes: 500}}},
			}, Journal: &journal.State{End: command.JournalOffset{Bytes: 90}, Consumers: []journal.Consumer{{Cursor: command.JournalOffset{Bytes: 20}}, {Cursor: command.JournalOffset{Bytes: 80}}}}},
			{Keyspace: 2, Meta: layout.Meta{Table: "index", Items: 1, Bytes: 7, IndexState: &command.IndexState{}}},
		},
		SSTables: []engine.SSTable{{First: key(layout.Items), Last: key(layout.Indexes), Keys: 1, Bytes: 1 << 20}, {First: []byte{0xff}}},
	}
	for _, section := range []byte{layout.Items, layout.Indexes, layout.StreamRecords} {
		s.SSTables = append(s.SSTables, engine.SSTable{First: key(section), Last: key(section), Keys: 2, Bytes: 600, PlainBytes: 600})
	}
	want := UsageEstimate{Items: 1000 + 10*(100+itemOverhead), Indexes: 5*300 + 7 + usualKey + itemOverhead, Streams: 10 * 300, Journals: 70}
	if got := s.estimate(); got != want {
		t.Errorf("estimate = %+v, want %+v", got, want)
	}

	// Each kind has the ratio of its own SSTables, or else that of the store.
	s.CompressionRatio, s.SSTables[2].Bytes, s.SSTables[4].Bytes = 5, 300, 200
	want = UsageEstimate{Items: want.Items / 2, Indexes: 5*300 + (7+usualKey+itemOverhead)/5, Streams: want.Streams / 3, Journals: 70 / 5}
	if got := s.estimate(); got != want {
		t.Errorf("with compression, estimate = %+v, want %+v", got, want)
	}
}

func TestMeterMeasuresOnlyOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, calls := NewUsageMeter(), int64(0)
		go m.Run(t.Context(), func(ctx context.Context) *Usage {
			if calls++; calls == 3 {
				<-ctx.Done() // the disk hangs
			}
			return &Usage{Total: calls}
		})
		for i, step := range []struct {
			after      time.Duration
			total, age int64
		}{{time.Hour, 1, 0}, {time.Second, 1, 1}, {time.Hour, 2, 0}, {time.Minute, 2, 60}, {time.Minute, 2, 120}} {
			time.Sleep(step.after)
			if u := m.Usage(t.Context()); u.Total != step.total || u.AgeSeconds != step.age {
				t.Errorf("step %d: got %+v", i, u)
			}
		}
	})
}
