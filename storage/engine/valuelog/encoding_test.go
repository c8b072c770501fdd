package valuelog

import (
	"bytes"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/internal/compress"
	"github.com/roundtabledb/roundtable/storage/seal"
)

func appendEncoded(t testing.TB, l *Log, value []byte, encoding Encoding) Pointer {
	t.Helper()
	p, err := l.Append("key", value, encoding)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func appendCompressed(t testing.TB, l *Log, codec compress.Codec, value []byte) Pointer {
	t.Helper()
	encoded, encoding := l.Encode(codec, value)
	return appendEncoded(t, l, encoded, encoding)
}

func plainAndSealed(t *testing.T, test func(*testing.T, *Log)) {
	sealer, _, err := seal.New(seal.Key{})
	if err != nil {
		t.Fatal(err)
	}
	for name, sealer := range map[string]*seal.Sealer{"plain": nil, "sealed": sealer} {
		t.Run(name, func(t *testing.T) {
			l := openSealed(t, t.TempDir(), Position{}, sealer)
			defer func() { _ = l.Close() }()
			test(t, l)
		})
	}
}

func TestCompressedRoundTrip(t *testing.T) {
	noise := make([]byte, 1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	plainAndSealed(t, func(t *testing.T, l *Log) {
		for _, c := range []struct {
			codec   compress.Codec
			value   []byte
			shrinks bool
		}{
			{compress.Snappy, bytes.Repeat([]byte("text"), 250), true},
			{compress.Zstd, bytes.Repeat([]byte("more"), 250), true},
			{compress.Snappy, noise, false},
			{compress.Snappy, nil, false},
			{compress.Snappy, make([]byte, maxPlainSize), true},
			{compress.Snappy, make([]byte, maxPlainSize+1), false},
		} {
			p := appendCompressed(t, l, c.codec, c.value)
			if p.Encoding == 0 || (int(p.Value) < len(c.value)) != c.shrinks || p.PlainSize() < int64(len(c.value)) {
				t.Errorf("%d bytes became %+v", len(c.value), p)
			}
			s, err := l.NewScanner(p.File)
			if err != nil {
				t.Fatal(err)
			}
			encoded, err := s.ReadEncoded(p, []byte("key"))
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range []Pointer{p, appendEncoded(t, l, encoded, p.Encoding)} {
				if got, err := l.Read(p, []byte("key")); err != nil || !bytes.Equal(got, c.value) {
					t.Errorf("%+v: read %d bytes, %v", p, len(got), err)
				}
			}
		}
	})
}

func TestEncodingFormat(t *testing.T) {
	l := open(t, t.TempDir(), Position{})
	defer func() { _ = l.Close() }()
	for want, value := range map[string][]byte{"\x20\x00\x01\x02": make([]byte, 0x102), "\x10\x00\x00\x00": []byte("value")} {
		p := appendCompressed(t, l, compress.Snappy, value)
		b, err := os.ReadFile(PathOf(l.opts.Dir, p.File))
		if err != nil {
			t.Fatal(err)
		}
		if got := string(b[p.Offset:][headerSize-4 : headerSize]); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDamageToCompressedRecord(t *testing.T) {
	plainAndSealed(t, func(t *testing.T, l *Log) {
		p := appendCompressed(t, l, compress.Snappy, bytes.Repeat([]byte("text"), 250))
		path := PathOf(l.opts.Dir, p.File)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		verify := func() error {
			return VerifyFile(path, int64(len(b)), func(offset, n int64) ([]byte, error) {
				if offset+n > int64(len(b)) {
					return nil, storage.Damaged(path, os.ErrInvalid)
				}
				return b[offset : offset+n], nil
			})
		}
		if first, ok := l.First(p.File); !ok || first != p || verify() != nil {
			t.Fatalf("the intact record is %+v, want %+v: %v", first, p, verify())
		}
		for _, encoding := range []Encoding{0, incompressible, p.Encoding + 1} {
			wrong := p
			wrong.Encoding = encoding
			if _, err := l.Read(wrong, []byte("key")); storage.AsDamage(err) == nil {
				t.Errorf("%+v: %v", wrong, err)
			}
		}
		for i := range b {
			b[i] ^= 0x10
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := l.Read(p, []byte("key")); storage.AsDamage(err) == nil || storage.AsDamage(verify()) == nil {
				t.Errorf("byte %d: read %v, verify %v", i, err, verify())
			}
			if first, ok := l.First(p.File); ok && first != p {
				t.Errorf("byte %d: the first record is %+v", i, first)
			}
			b[i] ^= 0x10
		}
	})
}

// FuzzRead gives the decoder any record with valid checksums.
func FuzzRead(f *testing.F) {
	for _, codec := range []compress.Codec{compress.None, compress.Snappy, compress.Zstd, 9} {
		for _, size := range []int{100, maxPlainSize + 1} {
			if codec == compress.None || codec == 9 {
				size = 100
			}
			encoded, encoding := codec.Append(nil, make([]byte, size)), uint32(codec+1)<<codecShift|uint32(size)
			f.Add(encoded, encoding)
			f.Add(encoded, encoding+1)
			f.Add(encoded, encoding-1)
			f.Add(encoded[:len(encoded)-1], encoding)
		}
	}
	f.Add([]byte("value"), uint32(5))
	f.Fuzz(func(t *testing.T, stored []byte, encoding uint32) {
		l := open(t, t.TempDir(), Position{})
		defer func() { _ = l.Close() }()
		p := appendEncoded(t, l, stored, Encoding(encoding))
		value, err := l.Read(p, []byte("key"))
		switch {
		case !p.Encoding.compressed():
			if err != nil || !bytes.Equal(value, stored) {
				t.Errorf("read %q, %v", value, err)
			}
		case err != nil:
			if storage.AsDamage(err) == nil {
				t.Errorf("the error is not damage: %v", err)
			}
		case len(value) != p.Encoding.plainSize() || len(value) > maxPlainSize:
			t.Errorf("%+v has %d bytes", p, len(value))
		}
	})
}
