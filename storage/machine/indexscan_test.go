package machine

import (
	"fmt"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestPageWithMergesKeyspaces(t *testing.T) {
	e := memory(t)
	var parts []*Partition
	for i, m := range []layout.Meta{
		{Table: "t", Hi: []byte("b")},
		{Table: "t", Lo: []byte("b"), Hi: []byte("c")},
		{Table: "t", Lo: []byte("c"), Hi: []byte("d")},
		{Table: "another", Lo: []byte("d")},
	} {
		m.Group = uint64(10 + i)
		r := createRigAt(t, e, layout.Keyspace(1+i), m)
		r.level = command.V8
		r.must(indexOn("g", ""))
		for n := range 5 {
			r.must(put(fmt.Sprintf("%c%d", 'a'+i, n), "g", fmt.Sprint(n)))
		}
		parts = append(parts, r.p)
	}
	parts[2].Close()
	for _, reverse := range []bool{false, true} {
		page, err := parts[1].PageWith(PageRequest{Index: 1, Reverse: reverse, WithTombstones: true}, parts)
		var keys []string
		for _, s := range page.Stored {
			keys = append(keys, string(s.Key))
		}
		if reverse {
			slices.Reverse(keys)
		}
		if err != nil || len(keys) != 10 || !slices.IsSorted(keys) || !slices.Equal(page.Included, []uint64{10}) {
			t.Errorf("reverse %v: %q of groups %v, %v", reverse, keys, page.Included, err)
		}
	}
}
