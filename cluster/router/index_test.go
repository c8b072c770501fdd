package router

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// indexed creates a table with three partitions, and an index with one partition key sorted
// by item number. It returns the names of the odd items.
func indexed(t *testing.T, r *region) (odd []string) {
	cuts := []string{"", "f", "m", ""}
	var parts []*catalog.Partition
	for i := range 3 {
		id := cluster.GroupID(i + 2)
		parts = append(parts, &catalog.Partition{Group: id, Lo: []byte(cuts[i]), Hi: []byte(cuts[i+1])})
		r.hold(id, cuts[i], cuts[i+1])
	}
	r.record(parts...)
	apply := func(id cluster.GroupID, cmd *command.Command) {
		if res, err := r.apply(id, cmd); err != nil || res.Err != nil {
			t.Fatal(err, res.Err)
		}
	}
	for _, p := range parts {
		apply(p.Group, &command.Command{Kind: command.Configure, Settings: command.Settings{Indexes: []index.Definition{{
			ID:        7,
			Partition: []schema.KeyAttribute{{Name: "colour", Kind: item.S}},
			Sort:      []schema.KeyAttribute{{Name: "n", Kind: item.N}},
		}}}})
	}
	for n := range 200 {
		name := fmt.Sprint(string(rune('a'+n*7%26)), n)
		it := item.NewItem(
			item.Attribute{Name: "colour", Value: item.String("red")},
			item.Attribute{Name: "n", Value: item.Num(item.NumberFromInt(int64(n)))},
			item.Attribute{Name: "name", Value: item.String(name)},
			item.Attribute{Name: "odd", Value: item.Num(item.NumberFromInt(int64(n % 2)))},
			item.Attribute{Name: "rest", Value: item.String(strings.Repeat("x", 300))},
		)
		for _, p := range parts {
			if p.Contains([]byte(name)) {
				apply(p.Group, &command.Command{Kind: command.Put, Key: []byte(name), Item: item.Encode(it)})
			}
		}
		if n%2 == 1 {
			odd = append(odd, name)
		}
	}
	return odd
}

// TestPagesOfAnIndex pages through an index over three partitions. Each matching item
// appears once, in order.
func TestPagesOfAnIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.close()
		want := indexed(t, r)
		isOdd, err := expr.ParseFilter("odd = :one", &expr.Bindings{Values: map[string]item.Value{":one": item.Num(item.NumberFromInt(1))}})
		if err != nil {
			t.Fatal(err)
		}
		router := &Router{catalog: r.catalog, dispatcher: r}
		table, _ := router.Table("t")
		for _, reverse := range []bool{false, true} {
			for _, limits := range [][2]int{{0, 0}, {1, 0}, {7, 0}, {150, 0}, {0, 5000}} {
				var got []string
				pages := 0
				for at := (machine.PageRequest{Index: 7, Filter: isOdd, Reverse: reverse, Limit: limits[0], MaxBytes: limits[1]}); ; pages++ {
					page, err := router.Page(t.Context(), table, at, true)
					if err != nil {
						t.Fatal(err)
					}
					if limits[0] > 0 && page.Scanned > limits[0] {
						t.Errorf("a page of %d items for a limit of %d", page.Scanned, limits[0])
					}
					for _, e := range page.Items {
						name, _, err := e.Attribute("name")
						if err != nil {
							t.Fatal(err)
						}
						got = append(got, name.Str())
					}
					if !page.More {
						break
					}
					if reverse {
						at.Hi = page.Last
					} else {
						at.Lo = append(slices.Clone(page.Last), 0)
					}
				}
				if reverse {
					slices.Reverse(got)
				}
				if !slices.Equal(got, want) {
					t.Errorf("reverse %v, limits %v: %d items in %d pages, want %d: %v", reverse, limits, len(got), pages, len(want), got)
				}
			}
		}
	})
}
