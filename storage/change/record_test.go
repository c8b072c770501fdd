package change

import (
	"encoding/hex"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

func genChanges(t *rapid.T) []Change {
	first, millis := rapid.Uint64Max(1<<60).Draw(t, "first"), rapid.Int64Min(0).Draw(t, "time")
	changes := make([]Change, rapid.IntRange(1, 5).Draw(t, "changes"))
	for i := range changes {
		changes[i] = Change{
			Seq: first + uint64(i), TimeMillis: millis,
			Key:       rapid.SliceOf(rapid.Byte()).Draw(t, "key"),
			Tombstone: rapid.Bool().Draw(t, "tombstone"), Same: rapid.Bool().Draw(t, "same"),
			Version: hlc.Version{
				Time:   hlc.Timestamp(rapid.Uint64().Draw(t, "version")),
				Region: rapid.SampledFrom([]string{"", "eu", "us"}).Draw(t, "region"),
			},
		}
	}
	return changes
}

func pack(p *Packer, changes []Change) []byte {
	for i := range changes {
		p.Add(&changes[i])
	}
	_, _, head, rest := p.Take(nil)
	return append(head, rest...)
}

func TestPackedRoundTrip(t *testing.T) {
	var p Packer
	rapid.Check(t, func(t *rapid.T) {
		want := genChanges(t)
		b := pack(&p, want)
		got, err := AppendChanges(nil, want[0].Seq, b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("(-want +got):\n%s", diff)
		}
		if n, err := Count(b); n != uint64(len(want)) || err != nil {
			t.Fatalf("%d changes, %v", n, err)
		}
		for n := range b {
			if _, err := AppendChanges(nil, 1, b[:n]); storage.KindOf(err) != storage.Corrupt {
				t.Fatalf("%d of %d bytes: %v", n, len(b), err)
			}
		}
		if _, err := AppendChanges(nil, 1, append(b, 0)); storage.KindOf(err) != storage.Corrupt {
			t.Fatalf("a byte too many: %v", err)
		}
	})
	if _, count, _, _ := p.Take(nil); count != 0 {
		t.Errorf("a record of nothing has %d changes", count)
	}
}

// This encoding is a released format.
func TestGoldenPacked(t *testing.T) {
	at := hlc.FromMillis(1_700_000_000_000)
	b := pack(new(Packer), []Change{
		{Seq: 5, Key: []byte("key"), Tombstone: true, TimeMillis: 1_700_000_000_000, Version: hlc.Version{Time: at, Region: "eu"}},
		{Seq: 6, Key: []byte("k"), Same: true, TimeMillis: 1_700_000_000_000, Version: hlc.Version{Time: at.Next(), Region: "us"}},
	})
	const want = "020280d095ffbc3102657501018bcfe568000000036b657906018bcfe568000001027573016b"
	if got := hex.EncodeToString(b); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCountRefuses(t *testing.T) {
	one := Change{Key: []byte("k")}
	if n, err := Count(one.Append(nil)); n != 1 || err != nil {
		t.Errorf("a record of one change has %d, %v", n, err)
	}
	for _, b := range [][]byte{nil, {3, 1}, {packedFormat}, {packedFormat, 0}, {packedFormat, 0xff}} {
		if _, err := Count(b); storage.KindOf(err) != storage.Corrupt {
			t.Errorf("%x: %v", b, err)
		}
	}
}
