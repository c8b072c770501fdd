package clustertest

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// FlipBitIn changes a bit of a text in the last file that matches a pattern and contains it. It returns
// the file, and a function that restores the bit.
func FlipBitIn(t testing.TB, pattern, text string) (path string, restore func()) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	Must(t, err)
	var offset int
	for _, candidate := range paths {
		content, err := os.ReadFile(candidate)
		Must(t, err)
		if i := bytes.Index(content, []byte(text)); i >= 0 {
			path, offset = candidate, i
		}
	}
	if path == "" {
		t.Fatalf("no file %s contains %q", pattern, text)
	}
	write := func(b byte) {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		Must(t, err)
		defer f.Close()
		_, err = f.WriteAt([]byte{b}, int64(offset))
		Must(t, err)
	}
	write(text[0] ^ 1)
	return path, func() { write(text[0]) }
}
