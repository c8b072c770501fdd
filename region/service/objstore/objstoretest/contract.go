// Package objstoretest checks that a backend behaves as objstore.Store specifies.
package objstoretest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// Contract tests an empty store.
func Contract(t *testing.T, s objstore.Store) {
	t.Run("list", func(t *testing.T) { list(t, s) })
	t.Run("ranges", func(t *testing.T) { ranges(t, s) })
	t.Run("concurrent", func(t *testing.T) { concurrent(t, s) })
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Keys lists a prefix in pages of the given size.
func Keys(t *testing.T, s objstore.Store, prefix string, limit int) (keys []string) {
	t.Helper()
	for after := ""; ; {
		page, err := s.List(t.Context(), prefix, after, limit)
		check(t, err)
		for _, o := range page {
			if slices.Contains(keys, o.Key) {
				t.Fatalf("%s is listed twice, after %q", o.Key, keys)
			}
			keys, after = append(keys, o.Key), o.Key
		}
		if len(page) < limit {
			return keys
		}
	}
}

func list(t *testing.T, s objstore.Store) {
	if keys := Keys(t, s, "", 10); keys != nil {
		t.Fatalf("a new store has %q", keys)
	}
	// "-" and "." sort before the slash, "0" after it.
	keys := []string{"a-b/1", "a.csv", "a/1", "a/2/x", "a/2/y", "a/3", "a0", "b/ü +%2F&=", "c/d/e/f"}
	for _, key := range keys {
		check(t, objstore.PutBytes(t.Context(), s, key, []byte(key)))
	}
	for _, prefix := range []string{"", "a", "a/", "a/2", "a/2/x", "a0/", "c/d", "none/"} {
		want := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return !strings.HasPrefix(k, prefix) })
		slashFirst := slices.SortedFunc(slices.Values(want), func(a, b string) int {
			return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
		})
		for _, limit := range []int{1, 2, 3, 2000} {
			if got := Keys(t, s, prefix, limit); !slices.Equal(got, want) && !slices.Equal(got, slashFirst) {
				t.Errorf("prefix %q in pages of %d: %q, want %q", prefix, limit, got, want)
			}
		}
	}
	for o, err := range objstore.All(t.Context(), s, "") {
		check(t, err)
		if o.Size != int64(len(o.Key)) || o.Modified.IsZero() {
			t.Errorf("listed as %+v", o)
		}
		check(t, s.Delete(t.Context(), o.Key))
		check(t, s.Delete(t.Context(), o.Key))
		if _, err := s.Get(t.Context(), o.Key, 0, -1); !errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("get of deleted %s: %v", o.Key, err)
		}
	}
	if keys := Keys(t, s, "", 10); keys != nil {
		t.Errorf("%q are left", keys)
	}
}

func ranges(t *testing.T, s objstore.Store) {
	for _, text := range []string{"0123456789", ""} {
		check(t, objstore.PutBytes(t.Context(), s, "ranges", []byte(text)))
		for _, c := range [][2]int{{0, -1}, {3, -1}, {0, 1}, {3, 4}, {3, 0}, {8, 100}, {10, -1}, {20, 5}} {
			want := text[min(c[0], len(text)):]
			if c[1] >= 0 {
				want = want[:min(c[1], len(want))]
			}
			r, err := s.Get(t.Context(), "ranges", int64(c[0]), int64(c[1]))
			check(t, err)
			if got, err := io.ReadAll(r); err != nil || string(got) != want {
				t.Errorf("range %v of %q: %q, %v", c, text, got, err)
			}
			check(t, r.Close())
		}
	}
}

// concurrent checks that readers see whole objects, and that deletes do not disturb other keys.
func concurrent(t *testing.T, s objstore.Store) {
	const size = 300 << 10
	var wg sync.WaitGroup
	for i := range byte(4) {
		wg.Go(func() {
			ctx, own := t.Context(), fmt.Sprint("x/y/", i)
			for range 5 {
				err := objstore.PutBytes(ctx, s, "contended", bytes.Repeat([]byte{i}, size))
				got, getErr := objstore.GetBytes(ctx, s, "contended", size)
				err = errors.Join(err, getErr, objstore.PutBytes(ctx, s, own, nil), s.Delete(ctx, own))
				if err != nil || len(got) != size || bytes.Count(got, got[:1]) != size {
					t.Errorf("read a torn object of %d bytes, or failed: %v", len(got), err)
				}
			}
		})
	}
	wg.Wait()
}
