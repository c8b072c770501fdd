package objstore_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func TestFolderListingReadsEachDirectoryOnce(t *testing.T) {
	dir := t.TempDir()
	create := func(key string) {
		name := filepath.Join(dir, "data", key)
		is(t, os.MkdirAll(filepath.Dir(name), 0o700), nil)
		is(t, os.WriteFile(name, nil, 0o600), nil)
	}
	// Pages end inside a directory, at its last entry, and in its parent.
	want := []string{"a.csv", "z/last"}
	for prefix, count := range map[string]int{"a/b/": 1999, "a/c": 1200} {
		for i := range count {
			want = append(want, fmt.Sprint(prefix, i))
		}
	}
	slices.Sort(want)
	for _, key := range want {
		create(key)
	}
	b := bucket(t, open(t, objstore.Config{URL: "file://" + dir, Buckets: []string{"*"}}), "data", "")
	const late = "a/b/late"
	all := objstore.All(t.Context(), b, "")
	list := func() (keys []string) {
		for o, err := range all {
			is(t, err, nil)
			if keys = append(keys, o.Key); len(keys) == 1 {
				create(late) // a page that read the directory again would have it
			}
		}
		return keys
	}
	if got := list(); !slices.Equal(got, want) {
		t.Errorf("got %d keys, want %d", len(got), len(want))
	}
	if got := list(); len(got) != len(want)+1 || !slices.Contains(got, late) {
		t.Errorf("the next listing has %d keys, want %d with %s", len(got), len(want)+1, late)
	}
}
