package vector

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

func point(x, y int) item.Item {
	return item.Item{}.With("v", item.List([]item.Value{item.Num(item.NumberFromInt(int64(x))), item.Num(item.NumberFromInt(int64(y)))}))
}

// A large common component gives all vectors the same code, so only the items tell them apart.
func TestSearchOfVectorsWithEqualCodes(t *testing.T) {
	withRig(t, func(r *rig) {
		const count, offset = 3 * maxTies, 16_000_000
		r.create(1, "", "", true)
		var cmds []command.Command
		for i, x := range rand.New(rand.NewPCG(1, 2)).Perm(count) {
			cmds = append(cmds, command.Command{Kind: command.Put, Key: fmt.Appendf(nil, "%05d", i), Item: item.Encode(point(x, offset))})
			if len(cmds) == 512 {
				r.apply(1, cmds...)
				cmds = nil
			}
		}
		r.Start()
		r.settle()
		for x := 0; x < count; x += count / 6 {
			c := newCollector(r.Service, &Query{Index: definition, Vector: []float32{float32(x), offset}, TopK: 3})
			clustertest.Must(t, c.searchIndex(t.Context(), r.index(), []source{{group: 1, partition: r.peers[1]}}))
			if len(c.best) != 3 || c.best[0].Score != 0 || c.best[1].Score != 1 {
				t.Errorf("the nearest to %d are %+v", x, c.best)
			}
		}
	})
}

func TestCollectorKeepsOnlyWhatAResponseNeeds(t *testing.T) {
	body := item.String(strings.Repeat("x", 390<<10))
	for _, tt := range []struct {
		attributes []string
		most       int
	}{{[]string{"v"}, 4 << 10}, {nil, limits.MaxVectorResultSize + limits.MaxItemSize}} {
		c := newCollector(nil, &Query{Index: definition, Vector: []float32{0, 0}, TopK: 100, Attributes: tt.attributes})
		for x := 120; x > 0; x-- {
			c.offer(fmt.Append(nil, x), item.Encode(point(x, 0).With("body", body)))
		}
		held := 0
		for _, m := range c.best {
			held += len(m.Item)
		}
		if len(c.best) != 100 || held > tt.most || (fitting(c.best) == 100) != (tt.attributes != nil) {
			t.Errorf("attributes %v: %d matches hold %d bytes, and %d fit", tt.attributes, len(c.best), held, fitting(c.best))
		}
	}
}
