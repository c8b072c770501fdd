package vector

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/vector/ann"
)

func TestSearchAwaitsAllWrites(t *testing.T) {
	withRig(t, func(r *rig) {
		id := idOf("t", &definition)
		r.create(2, "", "", true)
		r.Start()
		r.matchesItems(0)
		r.reopen()
		// Nothing indexes these yet, and they overflow the queue.
		r.write(2, "a", 0, 1000, 0)
		r.write(2, "b", 0, 1000, 0)
		ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
		defer cancel()
		if _, _, err := r.awaitWrites(ctx, id); err == nil || !strings.Contains(err.Error(), "catching up") {
			r.Errorf("a search of the stale index: %v", err)
		}
		r.Start()
		x, wanted, err := r.awaitWrites(r.Context(), id)
		clustertest.Must(r, err)
		indexed, _ := r.choose(x, true, []source{{group: 2, partition: r.peers[2]}}, false, wanted)
		if entries := r.Stats()[0].Entries; entries != 2000 || len(indexed) != 1 {
			r.Errorf("the search covers %d partitions, and the index has %d entries", len(indexed), entries)
		}
	})
}

func TestUndercachedIndexIsReported(t *testing.T) {
	withRig(t, func(r *rig) {
		r.create(2, "", "", true)
		r.write(2, "a", 0, 1000, 0)
		for _, cacheBytes := range []int64{1 << 20, 0} {
			r.reopen()
			r.cache = ann.NewCache(cacheBytes)
			r.Start()
			r.settle()
			for range 2 * sampleLists / 10 { // there are over ten lists
				c := newCollector(r.Service, &Query{Index: definition, Vector: []float32{7, 0}, TopK: 1})
				clustertest.Must(r, c.searchIndex(r.Context(), r.index(), []source{{group: 2, partition: r.peers[2]}}))
			}
			if got := r.Stats()[0].Undercached; got != (cacheBytes == 0) {
				r.Errorf("with a cache of %d bytes, Undercached is %t", cacheBytes, got)
			}
		}
		if time.Sleep(undercachedFor); r.Stats()[0].Undercached {
			r.Error("an index without searches stays undercached")
		}
	})
}
