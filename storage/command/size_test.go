package command

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"runtime"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/item/itemtest"
)

// repeating is an update whose condition uses #n, :v and :w many times.
func repeating(t rapid.TB, uses int, name string, v, w item.Value) *Command {
	b := &expr.Bindings{Names: map[string]string{"#n": name}, Values: map[string]item.Value{":v": v, ":w": w}}
	condition, err := expr.ParseCondition("a[1] = :w"+strings.Repeat(" OR #n.a IN (:v, :w)", uses), b)
	if err != nil {
		t.Fatal(err)
	}
	update, err := expr.ParseUpdate("SET #n = :v", b)
	if err != nil {
		t.Fatal(err)
	}
	return &Command{Kind: Update, Key: []byte("k"), Condition: condition, Update: update}
}

func TestSharedEncodingRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v, w := itemtest.Value().Draw(t, "v"), itemtest.Value().Draw(t, "w")
		c := &Command{Kind: Transact, Ops: []Command{*repeating(t, 2, "n", v, w), *repeating(t, 3, "a", w, v)}}
		plain, shared := c.Append(nil), c.append(nil, expr.Encoder{Shared: true})
		back, err := Decode(shared)
		if err != nil || !bytes.Equal(back.Append(nil), plain) {
			t.Fatalf("%x decodes to another command: %v", shared, err)
		}
		for isShared, encoded := range map[bool][]byte{false: plain, true: shared} {
			h := sha256.New()
			c.Hash(h, isShared)
			if want := sha256.Sum256(encoded); !bytes.Equal(h.Sum(nil), want[:]) {
				t.Fatalf("shared %v: Hash differs from the hash of the encoding", isShared)
			}
		}
		shared[rapid.IntRange(0, len(shared)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "damage")
		if _, err := Decode(shared); err != nil && storage.KindOf(err) != storage.Corrupt {
			t.Fatal(err)
		}
	})
}

// The bytes are stored in logs and must not change.
func TestSharedEncodingFormat(t *testing.T) {
	b := repeating(t, 1, "n", item.String("v"), item.Null()).append(nil, expr.Encoder{Shared: true})
	const want = "028c016b" + "020202" + "0401020461030205" + "0b030102046e02020101768000" + "0200010101068001"
	if got := hex.EncodeToString(b); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	unflagged := bytes.Clone(b)
	unflagged[1] &^= flagShared
	b[len(b)-1]++
	for name, bad := range map[string][]byte{"without the flag": unflagged, "with a dangling reference": b} {
		if _, err := Decode(bad); storage.KindOf(err) != storage.Corrupt {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRepeatsAreEncodedAndDecodedOnce(t *testing.T) {
	const size = 10_000
	c := repeating(t, 100, strings.Repeat("n", size), itemtest.Dense(size), item.String(strings.Repeat("w", size)))
	if n := len(c.AppendFor(nil, VersionSizeBudget)); n > 9*size {
		t.Errorf("the command takes %d bytes", n)
	}
	if n, err := c.PayloadSize(); err != nil || n != 3*size+len("a") {
		t.Errorf("payload size %d, %v", n, err)
	}
	for _, clusterVersion := range []ClusterVersion{VersionSizeBudget - 1, VersionSizeBudget} {
		b := c.AppendFor(nil, clusterVersion)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := DecodeInto(new(Command), b, clusterVersion)
		runtime.ReadMemStats(&after)
		// One copy of the list takes 2 MB.
		if n := after.TotalAlloc - before.TotalAlloc; err != nil || n > 10<<20 {
			t.Errorf("level %d: decoding allocates %d bytes: %v", clusterVersion, n, err)
		}
	}
}

func TestSmallCommandsAreEncodedWithoutAllocating(t *testing.T) {
	c, dst := repeating(t, 2, "n", item.String("v"), item.Null()), make([]byte, 0, 1024)
	if n := testing.AllocsPerRun(10, func() { c.AppendFor(dst, NewestVersion) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
