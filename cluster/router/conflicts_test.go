package router

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// conflicted gives each group a number of conflicts, numbered from 1. Their Millis is the group.
type conflicted struct {
	*region
	counts map[cluster.GroupID]uint64
}

func (c conflicted) Clashes(_ context.Context, t dispatch.Target, req dispatch.ConflictsRequest) (found dispatch.Conflicts, _ error) {
	for found.Next = max(req.From, 1); found.Next <= c.counts[t.Group]; found.Next++ {
		found.Conflicts = append(found.Conflicts, journal.Conflict{Seq: found.Next, Millis: int64(t.Group)})
	}
	return found, nil
}

func TestConflictCursorAcrossSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		counts := map[cluster.GroupID]uint64{2: 1, 3: 2, 4: 3}
		r := &Router{catalog: b.catalog, dispatcher: conflicted{b.region, counts}}
		expect := func(cursor, want, wantNext string) {
			t.Helper()
			var got []string
			for more := true; more; {
				page, err := r.Conflicts(t.Context(), "t", cursor)
				b.must(err)
				for _, c := range page.Conflicts {
					got = append(got, fmt.Sprint(c.Millis, "/", c.Seq))
				}
				cursor, more = page.Next, page.More
			}
			if fmt.Sprint(got) != want || cursor != wantNext {
				t.Errorf("got %v and the cursor %q; want %s and %q", got, cursor, want, wantNext)
			}
		}
		const released = "2.3.4"
		expect("", "[2/1 3/1 3/2 4/1 4/2 4/3]", released)

		b.intend(3, "d")
		b.publish(3)
		counts[3], counts[31], counts[4] = 3, 1, 4
		expect(released, "[3/3 31/1 4/4]", "2_2.3_4.4_5.30_1.31_2")
		// The position of a group that this node does not know yet is kept.
		expect("2_2.3_4.4_4.31_2.40_9", "[4/4]", "2_2.3_4.4_5.30_1.31_2.40_9")

		b.update(func(txn *catalog.Txn) { txn.DeleteRetired(3) })
		expect(released, "[31/1 4/4]", "2_2.4_5.30_1.31_2")
		expect("2_2.3_4.4_5.30_1.31_2", "[]", "2_2.4_5.30_1.31_2")
		for _, bad := range []string{"1", "x.1.1", "2_", "_1", "2_1.3"} {
			if _, err := r.Conflicts(t.Context(), "t", bad); storage.KindOf(err) != storage.Validation {
				t.Errorf("cursor %q: %v", bad, err)
			}
		}
	})
}

// dropping is partitions without conflicts that have dropped some. The others run an earlier release.
type dropping struct {
	*region
	counts map[cluster.GroupID]uint64
}

func (d dropping) Clashes(_ context.Context, t dispatch.Target, _ dispatch.ConflictsRequest) (dispatch.Conflicts, error) {
	count, known := d.counts[t.Group]
	return dispatch.Conflicts{Dropped: journal.Dropped{Count: count, Exact: known}}, nil
}

func TestDroppedConflictsIncludeRetiredPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		b.intend(3, "d")
		b.publish(3)
		counts := map[cluster.GroupID]uint64{2: 1, 3: 20, 4: 0, 30: 300, 31: 0}
		r := &Router{catalog: b.catalog, dispatcher: dropping{b.region, counts}}
		for _, exact := range []bool{true, false} {
			page, err := r.Conflicts(t.Context(), "t", "")
			if want := (journal.Dropped{Count: 321, Exact: exact}); err != nil || page.Dropped != want {
				t.Errorf("got %+v, %v; want %+v", page.Dropped, err, want)
			}
			delete(counts, 4)
		}
	})
}
