package machine

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/storage/command"
)

func TestBackfillScanMatchesLookups(t *testing.T) {
	all := eachColdItem(expireKey)
	reversed := slices.Clone(all)
	slices.Reverse(reversed)
	changes := []command.Command{put(coldKey(20), "g", "moved"), del(coldKey(30)), put(coldKey(40)+"a", "g", "new")}
	var inserts, deletions []command.Command
	for i := range 2*skipsPerStep*coldItems + 1 {
		key := fmt.Sprint(coldKey(39), "-", i)
		inserts, deletions = append(inserts, put(key, "g", "brief")), append(deletions, del(key))
	}
	for name, test := range map[string]struct {
		stored, committed, pending, entry []command.Command
		lookups                           uint64
	}{
		"consecutive":      {entry: all},
		"changed before":   {committed: changes, entry: all},
		"not committed":    {pending: changes, entry: all, lookups: 3},
		"in the entry":     {entry: slices.Concat(all[:10], changes, all[10:]), lookups: 3},
		"reversed":         {entry: reversed, lookups: coldItems - 1},
		"with a long gap":  {entry: slices.Concat(all[:8], all[40:]), lookups: 8},
		"many deletions":   {stored: inserts, committed: deletions, entry: all, lookups: 8},
		"beyond the items": {entry: slices.Concat(all, []command.Command{expireKey("y"), expireKey("z")}), lookups: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				scanning, slow := coldRig(t, 0), coldRig(t, diskDelay)
				apply := func(r *rig) (results string, lookups uint64) {
					if test.stored != nil {
						r.do(test.stored...)
						if err := r.p.engine.Checkpoint(); err != nil {
							t.Fatal(err)
						}
					}
					second := indexOn("g", "")
					second.Settings.Epoch++
					second.Settings.Indexes[0].ID++
					second.Settings.Indexes[0].Building = true
					r.do(append([]command.Command{second}, test.committed...)...)
					for i := range 4 { // so that the engine notices slow reads
						r.do(del(fmt.Sprint("absent", i)))
					}
					before := r.p.deep.Load()
					res, err := r.p.Apply([]Entry{r.entry(append(test.pending, del("absent0"))...), r.entry(test.entry...)})
					if err != nil {
						t.Fatal(err)
					}
					return fmt.Sprint(res, r.p.applier.spent), r.p.deep.Load() - before
				}
				got, lookups := apply(scanning)
				want, without := apply(slow)
				if lookups != test.lookups || without <= lookups {
					t.Errorf("%d lookups with the scan and %d without, want %d and more", lookups, without, test.lookups)
				}
				if got != want || !slices.Equal(dump(t, scanning.p.engine, 1), dump(t, slow.p.engine, 1)) {
					t.Errorf("the results or states differ:\n%v\n%v", got, want)
				}
			})
		})
	}
}
