package machine

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const siblingCount, itemsPerSibling = 8, 500

var scanTime = time.Unix(1000, 0)

func siblingItem(sibling, i, value int) command.Command {
	return put(fmt.Sprintf("%d-%d", sibling, i), "g", fmt.Sprint(value), "t", 4_000_000_000-value)
}

// newSiblings splits a table with an index and TTL.
func newSiblings(t *testing.T) (all []*rig) {
	reg, rest := newParent(t)
	settings := command.Settings{Epoch: 1, TTLAttribute: "t", Indexes: []index.Definition{
		{ID: 1, Name: "by-g", ProjectsAll: true, Partition: []schema.KeyAttribute{{Name: "g", Kind: item.S}}},
	}}
	rest.must(configuring(settings))
	settings.Backfilled = true
	rest.must(configuring(settings))
	for n := range siblingCount {
		var puts []command.Command
		for i := range itemsPerSibling {
			puts = append(puts, siblingItem(n, i, i))
		}
		rest.do(puts...)
	}
	for n := uint64(1); n < siblingCount; n++ {
		rest.expectSplit(rest.prepare(attempt(fmt.Sprint(n), 8+2*n)), command.SplitCommitted)
		all, rest = append(all, openRig(t, reg, 8+2*n)), openRig(t, reg, 9+2*n)
	}
	return append(all, rest)
}

type unorderedHash struct {
	sum      uint64
	mismatch bool
}

// hashSince also returns the number of pauses, which measures what was read.
func (r *rig) hashSince(since time.Time) (_ unorderedHash, pauses int) {
	s, err := r.p.Snapshot()
	if err != nil {
		r.Fatal(err)
	}
	defer s.Close()
	s.ShareScans(since, since)
	sum, mismatch, err := HashUnordered(s, func() error { pauses++; return nil })
	if err != nil {
		r.Fatal(err)
	}
	return unorderedHash{sum, mismatch != nil}, pauses
}

// copyExactly checks that a snapshot reproduces the partition, and returns the pauses of reading it.
func copyExactly(t *testing.T, p *Partition) (pauses int) {
	t.Helper()
	s, err := p.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.OnProgress(func() error { pauses++; return nil })
	for range s.Chunks(0) {
	}
	reg := openRegistry(t, memory(t))
	if _, err := reg.Create(1, layout.Meta{Group: p.group}); err != nil {
		t.Fatal(err)
	}
	replace(t, reg, p)
	_, want, _ := p.Hash()
	if _, got, err := openRig(t, reg, p.group).p.Hash(); got != want || err != nil {
		t.Errorf("the copy of group %d differs: %v", p.group, err)
	}
	return pauses
}

func TestSiblingsScanTheirEntriesOnce(t *testing.T) {
	for name, read := range map[string]func(*rig) int{
		"hash":     func(r *rig) int { _, pauses := r.hashSince(scanTime); return pauses },
		"snapshot": func(r *rig) int { return copyExactly(t, r.p) },
	} {
		var pauses []int
		for n, r := range newSiblings(t) {
			r.do(siblingItem(n, 1, 7777), siblingItem(n, 9999, 1), del(fmt.Sprintf("%d-2", n)), siblingItem(n, 3, 3))
			pauses = append(pauses, read(r))
		}
		if pauses[0] < siblingCount || slices.Max(pauses[1:]) > 1 {
			t.Errorf("%s: the siblings paused %v times; only the first should read all entries", name, pauses)
		}
	}
}

func TestSharedScanBesideWrites(t *testing.T) {
	all := newSiblings(t)
	for round := range 10 {
		var writing sync.WaitGroup
		writing.Go(func() {
			for i := range 100 {
				all[1].do(siblingItem(1, i, 1000+round))
			}
		})
		since := scanTime.Add(time.Duration(round))
		all[0].hashSince(since)
		writing.Wait()
		tracked, pauses := all[1].hashSince(since)
		if scanned, all := all[1].hashSince(time.Time{}); tracked != scanned || pauses >= all {
			t.Fatalf("tracked: %v after %d pauses; scanned: %v after %d", tracked, pauses, scanned, all)
		}
	}
}

func TestSharedScanFindsWrongEntries(t *testing.T) {
	all := newSiblings(t)
	victim, key := all[3], []byte("3-5")
	ks, since := victim.p.ks, scanTime
	entry := func(value string) []byte {
		entry, _ := entryOf(ks, &victim.p.Meta().Settings.Indexes[0], doc("g", value), key)
		return entry
	}
	exchange := func(remove, add []byte) {
		var b engine.Batch
		if remove != nil {
			b.Delete(remove)
		}
		if add != nil {
			b.Put(add)
		}
		if err := victim.p.engine.Commit(&b); err != nil {
			t.Fatal(err)
		}
	}
	healthy, _ := victim.hashSince(since)
	for name, tt := range map[string]struct {
		remove, add []byte
		mismatch    bool
	}{
		"lost TTL entry":    {remove: layout.TTLKey(ks, 4_000_000_000-5, key)},
		"stray TTL entry":   {add: layout.TTLKey(ks, 1, key)},
		"lost index entry":  {remove: entry("5"), mismatch: true},
		"stray index entry": {add: entry("x"), mismatch: true},
		"stale index entry": {remove: entry("5"), add: entry("x")},
	} {
		exchange(tt.remove, tt.add)
		since = since.Add(1)
		if other, _ := all[0].hashSince(since); other.mismatch {
			t.Errorf("%s: another sibling is blamed", name)
		}
		if got, _ := victim.hashSince(since); got.sum == healthy.sum || got.mismatch != tt.mismatch {
			t.Errorf("%s: %v, and %v when healthy", name, got, healthy)
		}
		copyExactly(t, victim.p)
		exchange(tt.add, tt.remove)
	}
}

// The manual states this as a limit.
func TestStreamStaysWithTheRetiredParent(t *testing.T) {
	reg, r := newParent(t)
	r.must(configuring(command.Settings{Epoch: 1, Backfilled: true, Stream: command.StreamSettings{ID: 1, View: command.ViewBoth}}))
	for i := range 100 {
		r.must(put("a", "v", strings.Repeat(fmt.Sprint(i%10), 1000)))
	}
	size := func(r *rig) int {
		_, chunks := send(t, r.p)
		return len(bytes.Join(chunks, nil))
	}
	before := size(r)
	left, _ := r.split(reg, "m")
	t.Logf("snapshots: %d bytes before the split, then %d of the parent and %d of the child", before, size(r), size(left))
	if size(r) < 100_000 || size(left) > 2000 {
		t.Error("the stream has moved")
	}
}
