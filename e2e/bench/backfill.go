package main

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// otherTable is the light table beside an overloaded one.
const otherTable = "other"

// awaitSameCount waits until both regions hold as many items.
func (w *world) awaitSameCount(ctx context.Context) error {
	for begin := time.Now(); ; {
		var items [2]int64
		for i := range items {
			var err error
			if items[i], err = countItems(ctx, w.regions[i]); err != nil {
				return err
			}
		}
		if items[0] == items[1] {
			return nil
		}
		if time.Since(begin) > time.Minute || !duty.Sleep(ctx, 250*time.Millisecond) {
			return fmt.Errorf("the regions hold %d and %d items", items[0], items[1])
		}
	}
}

// countItems adds up the items of all tables.
func countItems(ctx context.Context, r *server.Region) (items int64, err error) {
	s, err := r.Nodes[0].Status(ctx)
	for _, t := range s.Tables {
		for _, p := range t.Partitions {
			items += p.Items
		}
	}
	return items, err
}
