package router

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// sharing is a dispatcher that includes further groups in a page, and counts the entries visited.
type sharing struct {
	*region
	// serves reports whether the node that answers a request can include a group.
	serves            func(request int64, group uint64) bool
	requests, visited atomic.Int64
}

func (s *sharing) Page(_ context.Context, t dispatch.Target, q machine.PageRequest, _ bool) (machine.Page, error) {
	request := s.requests.Add(1)
	var others []*machine.Partition
	for _, id := range q.Include {
		if s.serves(request, id) {
			others = append(others, s.part(cluster.GroupID(id)))
		}
	}
	page, err := s.part(t.Group).PageWith(q, others)
	s.visited.Add(int64(page.Scanned + page.Skipped))
	return page, err
}

func TestIndexPageVisitsSharedEntriesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.close()
		indexed(t, r)
		read := func(serves func(int64, uint64) bool, req machine.PageRequest) (items []string, visited int64) {
			s := &sharing{region: r, serves: serves}
			router := &Router{catalog: r.catalog, dispatcher: s}
			table, _ := router.Table("t")
			for {
				page, err := router.Page(t.Context(), table, req, false)
				r.must(err)
				for _, it := range page.Items {
					items = append(items, string(it))
				}
				if !page.More {
					return items, s.visited.Load()
				} else if req.Reverse {
					req.Hi = page.Last
				} else {
					req.Lo = append(slices.Clone(page.Last), 0)
				}
			}
		}
		all := func(int64, uint64) bool { return true }
		none := func(int64, uint64) bool { return false } // as a node of an earlier release
		varying := func(request int64, group uint64) bool { return (uint64(request)+group)%3 != 0 }
		sorted, _ := read(none, machine.PageRequest{Index: 7})
		check := func() {
			t.Helper()
			for _, reverse := range []bool{false, true} {
				for _, req := range []machine.PageRequest{{}, {Limit: 1}, {Limit: 30}, {MaxBytes: 20_000}} {
					req.Index, req.Reverse = 7, reverse
					for i, serves := range []func(int64, uint64) bool{all, none, varying} {
						got, visited := read(serves, req)
						if reverse {
							slices.Reverse(got)
						}
						if len(got) != 200 || !slices.Equal(got, sorted) {
							t.Errorf("%+v, dispatcher %d: %d items, or in the wrong order", req, i, len(got))
						}
						if i == 0 && visited != 200 {
							t.Errorf("%+v: visited %d entries for 200 items", req, visited)
						}
					}
				}
			}
		}
		for _, split := range []struct {
			group cluster.GroupID
			key   string
		}{{4, "t"}, {40, "p"}, {41, "w"}, {2, "c"}} {
			r.split(split.group, split.key)
			r.publish(split.group)
		}
		check()
		if _, visited := read(none, machine.PageRequest{Index: 7}); visited < 500 {
			t.Errorf("separate reads visit only %d entries: the test proves nothing", visited)
		}

		r.split(3, "j") // the parent cannot be included, and its refusal leads to the children
		if got, _ := read(all, machine.PageRequest{Index: 7}); !slices.Equal(got, sorted) {
			t.Errorf("%d items after an unpublished split", len(got))
		}
	})
}
