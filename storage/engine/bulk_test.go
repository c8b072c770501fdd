package engine

import (
	"bytes"
	"errors"
	"testing"
)

func TestCommitBulk(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	options := Options{Dir: t.TempDir()}
	e, err := Open(options)
	must(err)
	values := map[string][]byte{"empty": {}, "small": []byte("v"), "large": bytes.Repeat([]byte("v"), 2*writerBytes)}
	var b Batch
	for key, value := range values {
		if _, err := e.Get([]byte(key)); !errors.Is(err, ErrNotFound) { // which the cache remembers
			t.Fatal(err)
		}
		b.Put([]byte(key), value)
	}
	before := e.View()
	must(e.CommitBulk(&b))
	if _, err := before.Get([]byte("small")); !errors.Is(err, ErrNotFound) {
		t.Errorf("an earlier view sees the commit: %v", err)
	}
	before.Close()
	for range 2 {
		for key, want := range values {
			if got, err := e.Get([]byte(key)); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s has %d bytes, want %d: %v", key, len(got), len(want), err)
			}
		}
		must(e.Close())
		e, err = Open(options)
		must(err)
	}
	must(e.Close())
}
