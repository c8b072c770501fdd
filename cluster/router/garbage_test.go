package router

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestGarbageLimitSpansPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.close()
		indexed(t, r)
		router := &Router{catalog: r.catalog, dispatcher: r}
		table, _ := router.Table("t")
		const kept, deleted = 5, 195
		for n := range kept + deleted {
			if key := fmt.Append(nil, string(rune('a'+n*7%26)), n); n%40 != 20 {
				if res, err := r.apply(table.Find(key).Group, &command.Command{Kind: command.Delete, Key: key}); err != nil || res.Err != nil {
					t.Fatal(err, res.Err)
				}
			}
		}
		read := func(req machine.PageRequest, consistent bool) (items []item.Encoded, pages int) {
			for more := true; more; pages++ {
				page, err := router.Page(t.Context(), table, req, consistent)
				if err != nil || page.Garbage > 2*req.MaxGarbage+6 || pages > deleted {
					t.Fatalf("%+v: page %d passed %d deletions: %v", req, pages, page.Garbage, err)
				}
				if items, more = append(items, page.Items...), page.More; req.Reverse {
					req.Hi = page.Last
				} else {
					req.Lo = append(slices.Clone(page.Last), 0)
				}
			}
			return items, pages
		}
		for _, req := range []machine.PageRequest{{}, {Reverse: true}, {Index: 7}, {Index: 7, Reverse: true}} {
			want, _ := read(req, true)
			for _, req.MaxGarbage = range []int{0, 1, 10, 120, deleted} {
				for _, consistent := range []bool{false, true} {
					got, pages := read(req, consistent)
					if whole := req.MaxGarbage%deleted == 0; len(got) != kept || !reflect.DeepEqual(got, want) || whole != (pages == 1) {
						t.Errorf("%+v, consistent %v: %d items in %d pages", req, consistent, len(got), pages)
					}
				}
			}
		}
	})
}
