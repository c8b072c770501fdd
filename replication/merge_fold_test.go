package replication_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// tagCounters declares the counter n in the catalogs, where it causes GC rounds.
func (w *world) tagCounters() {
	amber := w.regions["amber"]
	table, _ := amber.table()
	_, err := amber.coordinator().Tables().UpdateTable(w.t.Context(), table.Name, func(t *catalog.Table) error {
		t.Tags = map[string]string{catalog.ConflictResolutionTag: catalog.ResolveByAttribute, catalog.CountersTag: "n"}
		return nil
	})
	w.must(err)
}

// countUnderNewWriters increments the counter as n successive leaders would. It reports whether sums were folded.
func (w *world) countUnderNewWriters(name string, n int) (folded bool) {
	r := w.regions[name]
	metadataBytes := func() (total int) {
		for _, group := range r.groups() {
			page, err := r.partition(group).machine.Scan(machine.PageRequest{WithTombstones: true})
			w.must(err)
			for _, s := range page.Stored {
				total += len(s.Metadata)
			}
		}
		return total
	}
	for range n {
		for _, group := range r.groups() {
			p := r.partition(group)
			p.mu.Lock()
			p.writer++
			p.mu.Unlock()
		}
		before := metadataBytes()
		w.count(name, merged)
		folded = folded || metadataBytes() <= before
	}
	return folded
}

func TestGCRoundsFoldSumsAndThenStop(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.createMerging(three[:2]...)
		w.tagCounters()
		for i := range 40 { // with long metadata, a fold does not wait for a week
			w.update("birch", merged, fmt.Sprint("ADD n :one REMOVE ", strings.Repeat("x", 240), i))
		}
		foldAfterIdling := func() {
			t.Helper()
			w.pass(90 * time.Second)
			round := w.member("birch", "birch").Turn
			if w.pass(30 * time.Second); w.member("birch", "birch").Turn != round {
				t.Fatal("an idle table still has GC rounds")
			}
			if !w.countUnderNewWriters("birch", 1) {
				t.Fatal("stable sums were not folded")
			}
		}
		w.countUnderNewWriters("birch", 3)
		w.pass(90 * time.Second)
		copied := w.regions["birch"].backup()
		w.count("birch", merged)
		w.rollBack(copied, func() {
			w.countUnderNewWriters("birch", 10)
			if w.pass(90 * time.Second); w.countUnderNewWriters("birch", 10) {
				t.Fatal("a restored region folded its new sums while it was cut off")
			}
		})
		foldAfterIdling()
		w.countUnderNewWriters("birch", 10)
		foldAfterIdling()
		w.expectItem(merged, counted(merged, 76, "birch"))
		// The lost update has also set the attribute "birch", which the restored region set again. No increment is lost.
		logged := 0
		for name, r := range w.regions {
			page, err := r.nodes[0].Conflicts(t.Context(), "", "")
			conflicts := page.Conflicts
			if err != nil || len(conflicts) > 1 || len(conflicts) == 1 && !(conflicts[0].Equal && slices.Equal(conflicts[0].Attributes, []string{"birch"})) {
				t.Errorf("%s has logged %+v (%v)", name, conflicts, err)
			}
			logged += len(conflicts)
		}
		if logged == 0 {
			t.Error("no region has logged the lost update")
		}
	}, fastGC)
}
