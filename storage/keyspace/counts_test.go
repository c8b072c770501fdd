package keyspace

import (
	"errors"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestSnapshotMustMatchItsCounts(t *testing.T) {
	first, extra := layout.ItemKey(1, []byte{0}), layout.ItemKey(1, []byte{99})
	for want, damage := range map[string]func(*engine.Batch){
		"11 items instead of 12":           func(b *engine.Batch) { b.Delete(first) },
		"13 items instead of 12":           func(b *engine.Batch) { b.Put(extra, record(nil)) },
		"1100000 bytes instead of 1200000": func(b *engine.Batch) { b.Put(first, record(nil)) },
		"1 tombstones instead of 0":        func(b *engine.Batch) { b.Put(extra, layout.AppendRecord(nil, &layout.Record{Tombstone: true})) },
	} {
		e := sampleEngine(t)
		var b engine.Batch
		damage(&b)
		check(t, e.Commit(&b))
		s, err := NewSnapshot(e, 1, 7)
		check(t, err)
		defer s.Close()
		for _, err = range s.Chunks(2) {
		}
		if mismatch, ok := errors.AsType[*layout.CountMismatch](err); !ok || !strings.Contains(mismatch.Detail, want) {
			t.Errorf("sending %s: %v", want, err)
		}

		// Earlier releases send it all the same. The receiver restarts after the damaged part.
		var chunks [][]byte
		w := chunkWriter{snapshot: s, hash: newContentHash(), yield: func(chunk []byte, _ error) bool {
			chunks = append(chunks, chunk)
			return true
		}}
		w.begin()
		check(t, layout.Visit(s.view, 1, &s.meta, nil, w.pair))
		check(t, w.end())
		receiver, _, _ := interrupted(t, s.Header(), chunks)
		r := openRegistry(t, receiver)
		before, _ := r.Peer(7)
		i, err := r.Resume(7, 3, s.Header())
		for _, chunk := range chunks[2:] {
			check(t, err)
			err = i.Add(chunk)
		}
		if err == nil || !strings.Contains(err.Error(), want) || i.Finish() == nil {
			t.Errorf("receiving %s: %v", want, err)
		}
		if after, _ := r.Peer(7); after != before {
			t.Errorf("%s: the peer was replaced", want)
		}
	}
}

func TestIndexIsCheckedOnlyIfComplete(t *testing.T) {
	e := memory(t)
	for name, edit := range map[string]func(*layout.Meta){
		"complete":    func(*layout.Meta) {},
		"backfilling": func(m *layout.Meta) { m.Settings.Backfilled = false },
		"counting":    func(m *layout.Meta) { m.Counts.Indexes[0].Full = false },
		"partitioned": func(m *layout.Meta) { m.Settings.Indexes[0].Partitioned = true },
	} {
		s := &Snapshot{view: e.View(), ks: 1, meta: layout.Meta{
			Settings: &command.Settings{Backfilled: true, Indexes: []index.Definition{{ID: 1}}},
			Counts:   &layout.Counts{Indexes: []layout.IndexCount{{ID: 1, Items: 1, Full: true}}},
		}}
		edit(&s.meta)
		mismatch, err := s.CheckCounts(func() error { return nil })
		if s.Close(); err != nil || (mismatch != nil && mismatch.IndexOnly) != (name == "complete") {
			t.Errorf("%s: %v, %v", name, mismatch, err)
		}
	}
}

func TestOmittedTombstonesLeaveTheSenderIntact(t *testing.T) {
	e := sampleEngine(t)
	var b engine.Batch
	b.Put(layout.ItemKey(1, []byte{99}), layout.AppendRecord(nil, &layout.Record{Tombstone: true}))
	check(t, e.Commit(&b))
	s, err := NewSnapshot(e, 1, 7)
	check(t, err)
	defer s.Close()
	s.meta.Tombstones++
	s.OmitTombstones()

	if mismatch, err := s.CheckCounts(func() error { return nil }); mismatch != nil || err != nil {
		t.Errorf("the sender fails its own check: %v, %v", mismatch, err)
	}
	if sent, err := DecodeHeader(s.Header()); sent.Tombstones != 0 || err != nil {
		t.Errorf("the header counts %d tombstones: %v", sent.Tombstones, err)
	}
	for _, err := range s.Chunks(0) {
		check(t, err)
	}
}
