package engine

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

func TestIterateBounded(t *testing.T) {
	for name, checkpoints := range map[string]int{"in the delta": 1, "partly in the delta": 2, "in Badger": 3} {
		t.Run(name, func(t *testing.T) {
			e := open(t, Options{Dir: t.TempDir(), Sync: skipSync})
			const deleted = 100
			var puts, overwrites, deletions Batch
			for i := range deleted {
				puts.Put(fmt.Appendf(nil, "b%03d", i), []byte("old"))
				if i%2 == 0 {
					overwrites.Delete(fmt.Appendf(nil, "b%03d", i))
				} else {
					deletions.Delete(fmt.Appendf(nil, "b%03d", i))
				}
			}
			for _, key := range []string{"a", "c", "d"} {
				puts.Put([]byte(key), []byte("old"))
				overwrites.Put([]byte(key), []byte("new"))
			}
			for i, b := range []*Batch{&puts, &overwrites, &deletions} {
				if err := e.Commit(b); err != nil {
					t.Fatal(err)
				}
				if i < checkpoints {
					checkpoint(t, e)
				}
			}
			v := e.View()
			defer v.Close()
			for limit, want := range map[int]struct {
				pairs []string
				err   error
			}{
				deleted - 1: {[]string{"a=new"}, ErrSkipLimit},
				3 * deleted: {[]string{"a=new", "c=new"}, nil},
			} {
				it := v.IterateBounded([]byte("a"), []byte("d"), limit)
				var got []string
				for it.Next() {
					value, err := it.Value()
					if err != nil {
						t.Fatal(err)
					}
					got = append(got, fmt.Sprintf("%s=%s", it.Key(), value))
				}
				if !slices.Equal(got, want.pairs) || !errors.Is(it.Err(), want.err) || it.Next() {
					t.Errorf("with a limit of %d: %v, %v; want %v", limit, got, it.Err(), want)
				}
				it.Close()
			}
		})
	}
}
