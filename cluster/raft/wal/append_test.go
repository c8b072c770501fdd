package wal

import (
	"bytes"
	"io"
	"math/rand/v2"
	"path/filepath"
	"testing"
)

// recordedFile reports the range of each write.
type recordedFile struct {
	File
	wrote func(from, to int64)
}

func (f recordedFile) WriteAt(b []byte, at int64) (int, error) {
	f.wrote(at, at+int64(len(b)))
	return f.File.WriteAt(b, at)
}

func TestAppendsCoverWholePages(t *testing.T) {
	const size = 3<<20 + 100
	chance := rand.New(rand.NewPCG(1, 2))
	var w pageWriter
	for _, start := range []int64{0, 100, pageBytes, 0} { // a log that was reopened continues anywhere
		file, err := OS().Create(filepath.Join(t.TempDir(), "segment"))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		want := bytes.Repeat([]byte{0xee}, size) // as in a reused segment
		if _, err := file.WriteAt(want, 0); err != nil {
			t.Fatal(err)
		}
		want = want[:start]
		s := &segment{allocated: size, file: recordedFile{file, func(from, to int64) {
			if from%pageBytes != 0 && from != start || to%pageBytes != 0 && to < size {
				t.Errorf("wrote bytes %d to %d", from, to)
			}
			if to > max(size, int64(len(want))) {
				t.Errorf("extended the file to %d bytes", to)
			}
		}}}
		for _, end := range []int{size - 10, size + 10} {
			for len(want) < end {
				offset, most := int64(len(want)), []int{10, 5000, 5000, 3 * appendBytes}[chance.IntN(4)]
				for range min(1+chance.IntN(most), end-len(want)) {
					want = append(want, byte(1+chance.IntN(255)))
				}
				if err := w.write(s, want[offset:], offset); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got, err := io.ReadAll(io.NewSectionReader(file, 0, 2*size)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the file differs from what was appended after byte %d: %v", start, err)
		}
	}
}
