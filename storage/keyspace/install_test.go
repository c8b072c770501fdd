package keyspace

import (
	"bytes"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestDamagedSnapshots(t *testing.T) {
	header, chunks := sampleSnapshot(t)
	last := len(chunks) - 1
	flip := func(b []byte, at int) []byte {
		b = bytes.Clone(b)
		b[at] ^= 4
		return b
	}
	for name, sent := range map[string][][]byte{
		"damaged chunk":    append([][]byte{flip(chunks[0], 1000)}, chunks[1:]...),
		"damaged checksum": append([][]byte{flip(chunks[0], 2)}, chunks[1:]...),
		"damaged kind":     append([][]byte{flip(chunks[0], 0)}, chunks[1:]...),
		"missing chunk":    append(slices.Clone(chunks[:2]), chunks[3:]...),
		"repeated chunk":   append([][]byte{chunks[0]}, chunks...),
		"other order":      append([][]byte{chunks[1], chunks[0]}, chunks[2:]...),
		"no end":           chunks[:last],
		"after the end":    append(slices.Clone(chunks), chunks[last]),
		"nothing":          nil,
		"short":            {{1}},
		"wrong total":      {lastChunk(chunks[last], 0)},
	} {
		e := memory(t)
		reg := openRegistry(t, e)
		before, err := reg.Create(1, layout.Meta{Group: 7})
		if err != nil {
			t.Fatal(err)
		}
		i, err := reg.Install(7, header)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range sent {
			if err = i.Add(c); err != nil {
				break
			}
		}
		if err == nil {
			err = i.Finish()
		}
		if storage.KindOf(err) != storage.Corrupt {
			t.Errorf("%s: got %v", name, err)
		}
		i.Abort()
		if after, _ := reg.Peer(7); after != before {
			t.Errorf("%s: the peer became %+v", name, after)
		}
		sweep(t, reg)
		if left := dump(t, e, i.keyspace); len(left) > 0 {
			t.Errorf("%s: %d keys were left over", name, len(left))
		}
	}
	reg := openRegistry(t, memory(t))
	if _, err := reg.Create(1, layout.Meta{Group: 7}); err != nil {
		t.Fatal(err)
	}
	for name, h := range map[string][]byte{"damaged": flip(header, 8), "short": header[:3], "format": flip(header, 0)} {
		if _, err := reg.Install(7, h); storage.KindOf(err) != storage.Corrupt {
			t.Errorf("%s header: got %v", name, err)
		}
	}
}

// lastChunk is an end chunk with another number, as if all before were lost.
func lastChunk(end []byte, number uint32) []byte {
	w := chunkWriter{snapshot: new(Snapshot), number: number}
	var out []byte
	w.yield = func(b []byte, _ error) bool { out = b; return true }
	w.begin()
	w.chunk = append(w.chunk, end[chunkHead:]...)
	if err := w.send(chunkEnd); err != nil {
		panic(err)
	}
	return out
}

func TestInstallRefuses(t *testing.T) {
	header, chunks := sampleSnapshot(t)
	e := memory(t)
	reg := openRegistry(t, e)
	if _, err := reg.Install(7, header); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("no peer: %v", err)
	}
	for group := uint64(7); group < 9; group++ {
		if _, err := reg.Create(1, layout.Meta{Group: group}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := reg.Install(8, header); storage.KindOf(err) != storage.Internal {
		t.Errorf("another group's: %v", err)
	}
	i, err := reg.Install(7, header)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := reg.Install(7, header); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("two at a time: %v", err)
	}
	// A sweep must not take what is being installed.
	for _, c := range chunks {
		if err := i.Add(c); err != nil {
			t.Fatal(err)
		}
		if more, err := reg.Sweep(100); more || err != nil {
			t.Errorf("sweep: %v, %v", more, err)
		}
	}
	if err := reg.Destroy(7, 1); err != nil {
		t.Fatal(err)
	}
	if err := i.Finish(); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("the peer was destroyed: %v", err)
	}
	i.Abort()
	i.Abort()
	if err := i.Add(chunks[0]); err == nil {
		t.Error("added after Abort")
	}
	// Not back to an older state.
	if _, err := reg.Create(2, layout.Meta{Group: 7, AppliedIndex: sampleIndex}); err != nil {
		t.Fatal(err)
	}
	if i, err = reg.Install(7, header); err != nil {
		t.Fatal(err)
	}
	for _, c := range chunks {
		if err := i.Add(c); err != nil {
			t.Fatal(err)
		}
	}
	if err := i.Finish(); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("back in time: %v", err)
	}
}

func TestForcedInstallReplacesNewerState(t *testing.T) {
	header, chunks := sampleSnapshot(t)
	e := memory(t)
	reg := openRegistry(t, e)
	old, err := reg.Create(1, layout.Meta{Group: 7, AppliedIndex: sampleIndex + 1})
	check(t, err)
	i, err := reg.Install(7, header)
	check(t, err)
	for _, c := range chunks {
		check(t, i.Add(c))
	}
	i.Force()
	check(t, i.Finish())

	reg = openRegistry(t, e)
	sweep(t, reg)
	ks, err := reg.Keyspace(7)
	check(t, err)
	_, want, err := Hash(sampleEngine(t), 1, 7)
	check(t, err)
	if index, got, err := Hash(e, ks, 7); err != nil || index != sampleIndex || got != want {
		t.Errorf("hash %x at index %d, want %x at %d: %v", got, index, want, sampleIndex, err)
	}
	if left := dump(t, e, old.Keyspace); len(left) > 0 {
		t.Errorf("the old keyspace still holds %q", left)
	}
}
