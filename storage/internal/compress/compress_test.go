package compress

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
)

var codecs = []Codec{None, Snappy, Zstd}

func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func TestRoundTrip(t *testing.T) {
	for _, c := range codecs {
		for _, plain := range [][]byte{nil, {7}, noise(200), noise(300 << 10), bytes.Repeat([]byte("roundtable "), 300_000), make([]byte, 2<<20)} {
			encoded, ok := bytes.CutPrefix(c.Append([]byte("head"), plain), []byte("head"))
			got, err := c.Decode(nil, encoded, len(plain))
			if !ok || err != nil || !bytes.Equal(got, plain) {
				t.Errorf("codec %d, %d bytes: prefix kept %t, %d bytes decoded, error %v", c, len(plain), ok, len(got), err)
			}
			if c != None && (c.EncodedSize(slices.Concat(encoded, encoded)) != len(encoded) || c.EncodedSize(encoded[:len(encoded)-1]) != 0) {
				t.Errorf("codec %d, %d bytes: the end of the encoding was not found", c, len(plain))
			}
			if _, err := c.Decode(nil, encoded, len(plain)-1); err == nil && len(plain) > 0 {
				t.Errorf("codec %d decoded %d bytes beyond its limit", c, len(plain))
			}
			if got, want := Saves(len(encoded), len(plain)), c != None && len(plain) > 1<<20; got != want {
				t.Errorf("codec %d, %d bytes in %d: Saves = %t", c, len(plain), len(encoded), got)
			}
		}
	}
}

func TestSeveralBubbles(t *testing.T) {
	for range 2 {
		synctest.Test(t, func(t *testing.T) {
			if got, err := Zstd.Decode(nil, Zstd.Append(nil, []byte("x")), 1); err != nil || string(got) != "x" {
				t.Fatalf("got %q, %v", got, err)
			}
		})
	}
}

func TestHiddenSizeAllocatesLittle(t *testing.T) {
	large := Zstd.Append(nil, make([]byte, 16<<20))
	understated := slices.Clone(large)
	copy(understated[5:], []byte{0, 0x10, 0, 0}) // the frame's size
	for name, encoded := range map[string][]byte{"second frame": append(Zstd.Append(nil, []byte("x")), large...), "understated size": understated} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Zstd.Decode(nil, encoded, 8<<10)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; err == nil || allocated > 1<<20 {
			t.Errorf("%s: allocated %d bytes, error %v", name, allocated, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, c := range codecs {
		f.Add(uint8(c), c.Append(nil, append(bytes.Repeat([]byte("roundtable "), 50), noise(50)...)))
	}
	f.Fuzz(func(t *testing.T, codec uint8, encoded []byte) {
		const limit = 64 << 10
		if n := Codec(codec).EncodedSize(encoded); n < 0 || n > len(encoded) {
			t.Fatalf("an encoding takes %d of %d bytes", n, len(encoded))
		}
		plain, err := Codec(codec).Decode(nil, encoded, limit)
		if err != nil {
			return
		}
		if size, err := Codec(codec).PlainSize(encoded, limit); err != nil || size != len(plain) || cap(plain) > limit+zstdSlack {
			t.Fatalf("decoded %d bytes into %d, but the size is %d, %v", len(plain), cap(plain), size, err)
		}
	})
}
