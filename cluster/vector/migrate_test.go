package vector

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/vector/ann"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
)

// shortEntryOf is entryOf as release 68a1ba69 had it.
func shortEntryOf(t testing.TB, def *index.Vector, key []byte, it item.Encoded) ann.Entry {
	e, err := entryOf(def, key, it)
	clustertest.Must(t, err)
	rest := binary.BigEndian.AppendUint64(nil, e.Group)
	for i := range e.Labels {
		e.Labels[i] = shortLabel(index.Attribute(it, def.Filters[i].Name))
		rest = binary.BigEndian.AppendUint32(rest, uint32(e.Labels[i]))
	}
	e.Ordered, e.Stamp = false, xxhash.Sum64(binary.BigEndian.AppendUint64(rest, xxhash.Sum64(index.Attribute(it, def.Attribute))))
	return e
}

// startWithShortLabels starts the service on the index that such a release has left of the items that the
// rig has put. A nearly full disk holds the upgrade up.
func (r *rig) startWithShortLabels(def *index.Vector, puts []command.Command) {
	r.Start()
	r.settle()
	r.close()
	id := idOf("t", def)
	config := ann.Config{Dimensions: def.Dimensions, Filters: len(def.Filters), Metric: metrics[def.Distance]}
	stored, err := ann.Open(r.engine, id.key(dataSection), config, ann.NewCache(1<<20))
	clustertest.Must(r, err)
	for _, put := range puts {
		clustertest.Must(r, stored.Update([]ann.Entry{shortEntryOf(r, def, put.Key, put.Item)}))
	}
	clustertest.Must(r, stored.Flush())
	clustertest.Must(r, stored.Close())
	record, err := r.engine.Get(id.key(progressSection))
	clustertest.Must(r, err)
	var b engine.Batch
	b.Put(id.key(progressSection), append([]byte{progressFormat}, record[1:]...))
	clustertest.Must(r, r.engine.Commit(&b))
	r.free.Store(400 << 20)
	time.Sleep(time.Minute) // until the engine has noticed
	r.open()
	r.Start()
}

func TestIndexServesDuringItsUpgrade(t *testing.T) {
	withRig(t, func(r *rig) {
		const count = 600
		q := queryWhere(r, "price > :0", number(r, "549"))
		var puts []command.Command
		for i, prefix := range []string{"a", "c"} {
			group := uint64(2 + i)
			r.create(group, prefix, prefix+"z", false)
			r.configure(group, 1, q.Index)
			var cmds []command.Command
			for n := i; n < count; n += 2 {
				it := point(n, 0).With("price", number(r, fmt.Sprint(n)))
				cmds = append(cmds, command.Command{Kind: command.Put, Key: fmt.Appendf(nil, "%s%04d", prefix, n), Item: item.Encode(it)})
			}
			r.apply(group, cmds...)
			puts = append(puts, cmds...)
		}
		// search checks the results, and returns how many entries have passed the filter.
		search := func() int64 {
			r.Helper()
			x := r.awaitQueue(r.Context(), idOf("t", &q.Index))
			all := []source{{group: 2, partition: r.peers[2], keyRange: keyRange{[]byte("a"), []byte("az")}}, {group: 3, partition: r.peers[3], keyRange: keyRange{[]byte("c"), nil}}}
			indexed, _ := r.choose(x, true, all, false, nil)
			c := newCollector(r.Service, q)
			clustertest.Must(r, c.searchIndex(r.Context(), x, indexed))
			if len(c.best) != 3 || c.best[0].Score != 550 || c.best[1].Score != 551 || c.best[2].Score != 552 {
				r.Fatalf("found %+v", c.best)
			}
			return c.examinedBytes / 2
		}
		format := func() byte {
			record, err := r.engine.Get(idOf("t", &q.Index).key(progressSection))
			clustertest.Must(r, err)
			return record[0]
		}
		r.startWithShortLabels(&q.Index, puts)
		if r.settle(); search() < count || format() != progressFormat || !r.Stats()[0].Upgrading {
			r.Errorf("the index reports %+v", r.Stats())
		}
		r.reopen()
		r.Start()
		r.free.Store(1 << 40)
		if r.settle(); search() > count/4 || format() != upgradedFormat || r.Stats()[0].Upgrading {
			r.Errorf("after the upgrade, a search examines %d entries, and the index reports %+v", search(), r.Stats())
		}
		r.reopen()
		r.Start()
		if r.settle(); search() > count/4 || strings.Count(r.log.String(), "upgraded a vector index") != 1 || strings.Contains(r.log.String(), "rebuilding") {
			r.Errorf("the log says %s", r.log.String())
		}
	})
}
