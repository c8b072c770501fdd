package machine

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The counting scan is exact despite concurrent writes, both for an index that predates counting
// and for one added later.
func TestCountsAfterUpgrade(t *testing.T) {
	r := newRig(t)
	r.level = command.VersionIndexCounts - 1
	by := func(id uint16, name string) index.Definition {
		return index.Definition{ID: id, Partition: []schema.KeyAttribute{{Name: name, Kind: item.S}}, ProjectsAll: true}
	}
	settings := command.Settings{Epoch: 1, Indexes: []index.Definition{by(1, "v")}}
	configure := func() { r.must(command.Command{Kind: command.Configure, Settings: settings}) }
	configure()
	for i := range 9 {
		r.must(put(fmt.Sprint("k", i), "v", "old"))
	}
	r.level = command.VersionIndexCounts
	r.must(put("k9", "v", "old"))
	if r.p.Meta().Counts != nil {
		t.Fatal("somebody counts, and does not know what the index shows")
	}
	if meta := r.metaBytes(); meta[0] != 3 {
		t.Errorf("meta has format %d before anything is counted", meta[0])
	}
	count := func() (steps int) {
		t.Helper()
		for configure(); !r.p.Meta().Counts.Done; steps++ {
			r.do(del(fmt.Sprint("k", 8-steps)), put(fmt.Sprint("j", steps), "v", "new"), put("k1"), put(fmt.Sprint("m", steps), "w", "x"))
			checkMeta(t, r.p)
			configure()
			r.reopen()
		}
		checkMeta(t, r.p)
		return steps
	}
	if steps := count(); steps < 4 {
		t.Errorf("10 items were counted in %d steps of 2", steps)
	}
	settings.Epoch, settings.Indexes = 2, append(settings.Indexes, by(2, "w"))
	before := r.p.Meta().Counts.Indexes[0]
	configure()
	if got := r.p.Meta().Counts; got.Done || got.Indexes[0] != before {
		t.Errorf("with another index, the count is %+v, and was %+v", got, before)
	}
	count()
	for _, key := range []string{"j0", "m0", "k9"} {
		r.must(del(key))
	}
	checkMeta(t, r.p)
	meta := r.p.Meta()
	again, err := layout.DecodeMeta(meta.Append(nil))
	if diff := cmp.Diff(meta.Counts, again.Counts); err != nil || diff != "" {
		t.Errorf("%v, %s", err, diff)
	}
}
