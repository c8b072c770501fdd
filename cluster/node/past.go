package node

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// maxPast is how many deleted tables there may be whose streams can be read: each keeps the
// groups of its partitions. The one that was deleted first goes first.
const maxPast = 100

// retire takes a table out of the catalog. If it has a stream, its partitions stay for as long
// as that has records.
func (n *Node) retire(t *catalog.Txn, table *catalog.Table) error {
	now, err := n.clock.Now()
	if err != nil {
		return err
	}
	if table.OpenStream() != nil {
		table.StopStream(now.UnixMilli())
	}
	if last := table.LatestStream(); last == nil || table.StreamOver(last, now.UnixMilli()) {
		t.DeleteTable(table.Name)
		return nil
	}
	if past := t.State().Past; len(past) >= maxPast {
		t.DeletePast(slices.MinFunc(slices.Collect(maps.Values(past)), deletedFirst).ID)
	}
	table.Indexes, table.Expires, table.Global = nil, "", nil
	table.Epoch++
	t.RetireTable(table)
	return nil
}

func deletedFirst(a, b *catalog.Table) int {
	return cmp.Or(cmp.Compare(a.LatestStream().ClosedMillis, b.LatestStream().ClosedMillis), cmp.Compare(a.ID, b.ID))
}

// forgetStreams removes what is left of deleted tables whose streams have no records any more.
func (n *Node) forgetStreams(ctx context.Context, s *catalog.State) error {
	now, err := n.clock.Now()
	if err != nil || len(s.Past) == 0 {
		return err
	}
	over := func(t *catalog.Table) bool { return t.StreamOver(t.LatestStream(), now.UnixMilli()) }
	if !slices.ContainsFunc(slices.Collect(maps.Values(s.Past)), over) {
		return nil
	}
	return n.catalog.Update(ctx, func(t *catalog.Txn) error {
		for id, table := range t.State().Past {
			if over(table) && !t.Full() {
				t.DeletePast(id)
			}
		}
		return nil
	})
}
