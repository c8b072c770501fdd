package archive

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
	"github.com/roundtabledb/roundtable/storage/seal"
)

var (
	oldKey, newKey, otherKey = seal.Key{1}, seal.Key{2}, seal.Key{3}

	testDir   = Dir{Region: "eu-west-1", RegionID: "r1", TableID: "t1", Name: "pitr-1"}
	testTable = schema.Table{
		Name: "Confidential", ID: "t1", HashSeed: [16]byte{7},
		Partition: schema.KeyAttribute{Name: "pk", Kind: item.S}, Sort: &schema.KeyAttribute{Name: "sk", Kind: item.S},
	}
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sharedZstd spares each of the many archives of a test its buffers.
var sharedZstd = newCompressor()

// open returns an archive with tiny blocks and index pages.
func open(store objstore.Store, keys ...seal.Key) *Archive {
	a := New(Config{Store: store, Keys: keys})
	a.blockBytes, a.pageRefs, a.objects.zstd = 150, 8, sharedZstd
	return a
}

// testItem returns item number n. Three items share each hash.
func testItem(n int, value string) Record {
	it := item.NewItem(
		item.Attribute{Name: "pk", Value: item.String(fmt.Sprint(n / 3))},
		item.Attribute{Name: "sk", Value: item.String(fmt.Sprint(n % 3))},
		item.Attribute{Name: "value", Value: item.String(value)},
	)
	return Record{Key: must.Get(testTable.EncodeKey(it)), Item: item.Encode(it)}
}

func objectNames(t testing.TB, store objstore.Store, prefix string) (names []string) {
	for o, err := range objstore.All(t.Context(), store, prefix) {
		check(t, err)
		names = append(names, o.Key)
	}
	return names
}

func readAll(t testing.TB, it *Iterator) (records []Record, err error) {
	defer it.Close()
	for {
		r, err := it.Next(t.Context())
		if errors.Is(err, io.EOF) {
			return records, nil
		} else if err != nil {
			return records, err
		}
		records = append(records, r)
	}
}

func sameRecords(a, b []Record) bool {
	return slices.EqualFunc(a, b, func(r, s Record) bool {
		return bytes.Equal(r.Key, s.Key) && r.Time == s.Time && bytes.Equal(r.Item, s.Item) && bytes.Equal(r.Old, s.Old)
	})
}

// history is the model: every committed change, in order.
type history []Record

func (h history) items(at Time) map[string]item.Encoded {
	items := map[string]item.Encoded{}
	for _, r := range h {
		switch {
		case r.Time > at:
		case r.Item == nil:
			delete(items, string(r.Key))
		default:
			items[string(r.Key)] = r.Item
		}
	}
	return items
}

func (h history) state(at Time, keys Range) (records []Record) {
	items := h.items(at)
	for _, key := range slices.Sorted(maps.Keys(items)) {
		if keys.Contains([]byte(key)) {
			records = append(records, Record{Key: []byte(key), Item: items[key]})
		}
	}
	return records
}

func (h history) diff(from, to Time, keys Range) (records []Record) {
	before, after, written := h.items(from), h.items(to), map[string]Time{}
	for _, r := range h {
		if from < r.Time && r.Time <= to && keys.Contains(r.Key) {
			written[string(r.Key)] = r.Time
		}
	}
	for _, key := range slices.Sorted(maps.Keys(written)) {
		if before[key] != nil || after[key] != nil {
			records = append(records, Record{Key: []byte(key), Time: written[key], Item: after[key], Old: before[key]})
		}
	}
	return records
}

// period is an unbroken series of restorable times.
type period struct{ first, last Time }

// world writes a table's archive as a region would, and keeps the model beside it.
type world struct {
	t       testing.TB
	rand    *rand.Rand
	store   *objstore.Memory
	archive *Archive
	*Manifest

	now     Time
	history history
	periods []period
	// based says that the current period has a snapshot.
	based bool
	// journals holds the changes that each partition in use has not uploaded yet.
	journals map[uint64][]Record
	groups   uint64
	scan     *scan
	// anyCuts lets ranges end at any key, not only between hashes.
	anyCuts bool
}

// scan is a snapshot in progress.
type scan struct {
	Snapshot
	parts []Part
	// rest is what each part has not read yet, or nil.
	rest []*Range
}

const worldItems = 45

func newWorld(t testing.TB, seed uint64, keys ...seal.Key) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 0)), store: objstore.NewMemory(), Manifest: &Manifest{Dir: testDir, Epoch: 1}}
	w.archive = open(w.store, keys...)
	w.Schemas = []Schema{{Table: testTable, Policy: "confidential policy"}}
	w.write(20)
	w.Earliest = w.now
	w.beginCapture()
	return w
}

func (w *world) cut() []byte {
	if !w.anyCuts {
		return hashKey(w.rand.Uint64())
	}
	key := testItem(w.rand.IntN(worldItems), "").Key
	return [][]byte{key, append(bytes.Clone(key), 0), key[:hashBytes], key[:1+w.rand.IntN(len(key))]}[w.rand.IntN(4)]
}

// ranges divides the keys into up to three ranges.
func (w *world) ranges() (ranges []Range) {
	cuts := [][]byte{w.cut(), w.cut()}[:w.rand.IntN(3)]
	slices.SortFunc(cuts, bytes.Compare)
	var lo []byte
	for _, hi := range append(slices.CompactFunc(cuts, bytes.Equal), nil) {
		ranges, lo = append(ranges, Range{lo, hi}), hi
	}
	return ranges
}

func (w *world) addPartition(keys Range, parents ...uint64) {
	w.groups++
	w.Partitions = append(w.Partitions, Partition{Group: w.groups, Range: keys, Parents: parents})
	w.journals[w.groups] = nil
}

func (w *world) beginCapture() {
	w.journals, w.based, w.scan = map[uint64][]Record{}, false, nil
	for _, keys := range w.ranges() {
		w.addPartition(keys)
	}
	w.beginSnapshot(w.now, w.rand.IntN(3) > 0)
}

// write commits n changes, some of them in the same millisecond.
func (w *world) write(n int) {
	w.now++
	for range n {
		w.now += w.rand.Int64N(2)
		r := testItem(w.rand.IntN(worldItems), fmt.Sprint("confidential-", len(w.history)))
		if r.Time = w.now; w.rand.IntN(4) == 0 {
			r.Item = nil
		}
		if w.scan != nil && w.scan.Undo {
			r.Old, r.HasOld = w.history.items(w.now)[string(r.Key)], true
		}
		w.history = append(w.history, r)
		for _, p := range w.Partitions {
			if _, used := w.journals[p.Group]; used && p.Range.Contains(r.Key) {
				w.journals[p.Group] = append(w.journals[p.Group], r)
			}
		}
	}
}

// flush uploads all changes.
func (w *world) flush() {
	for i := range w.Partitions {
		p := &w.Partitions[i]
		if changes := w.journals[p.Group]; changes != nil {
			p.Changes = must.Get(w.archive.AppendChanges(w.t.Context(), w.Dir, p.Changes, changes))
			w.journals[p.Group] = nil
		}
	}
	if w.Resolved = w.now; w.based {
		w.periods[len(w.periods)-1].last = w.now
	}
}

func (w *world) beginSnapshot(start Time, undo bool) {
	w.scan = &scan{Snapshot: Snapshot{ID: uniqueName(), Start: start, Undo: undo}}
	for _, keys := range w.ranges() {
		w.scan.parts, w.scan.rest = append(w.scan.parts, Part{Range: keys}), append(w.scan.rest, &keys)
	}
}

// scanSome reads a few items of one part as they are now, or finishes the snapshot.
func (w *world) scanSome() {
	s := w.scan
	i := w.rand.IntN(len(s.parts))
	if rest := s.rest[i]; rest != nil {
		items := w.history.state(w.now, *rest)
		if s.rest[i] = nil; len(items) > 6 {
			items = items[:6]
			s.rest[i] = new(rest.After(items[5].Key))
		}
		s.parts[i].Items = must.Get(w.archive.AppendItems(w.t.Context(), w.Dir, s.ID, s.parts[i].Items, items))
	}
	if slices.ContainsFunc(s.rest, func(r *Range) bool { return r != nil }) {
		return
	}
	s.End, w.scan = w.now, nil
	w.Snapshots = append(w.Snapshots, must.Get(w.archive.FinishSnapshot(w.t.Context(), w.Dir, s.Snapshot, s.parts)))
	if !w.based {
		first := s.End
		if s.Undo {
			first = s.Start
		}
		w.periods, w.based = append(w.periods, period{first: first}), true
	}
	w.flush()
}

// finishSnapshot scans the rest, while writes continue.
func (w *world) finishSnapshot() {
	for w.scan != nil {
		w.write(1)
		w.scanSome()
	}
}

func (w *world) snapshot() {
	w.finishSnapshot()
	w.beginSnapshot(w.Resolved, false)
	w.finishSnapshot()
}

func (w *world) split() {
	w.flush()
	at := w.cut()
	i := slices.IndexFunc(w.Partitions, func(p Partition) bool { return p.Retired == 0 && p.Range.Contains(at) })
	parent := w.Partitions[i]
	if bytes.Equal(at, parent.Range.Lo) {
		return
	}
	w.Partitions[i].Retired = w.now
	delete(w.journals, parent.Group)
	w.addPartition(Range{parent.Range.Lo, at}, parent.Group)
	w.addPartition(Range{at, parent.Range.Hi}, parent.Group)
}

// gap loses some changes. Each chain also ends with a change that a rollback has undone.
func (w *world) gap() {
	for i := range w.Partitions {
		p := &w.Partitions[i]
		if p.Retired != 0 {
			continue
		}
		p.Retired = w.Resolved
		if r := testItem(w.rand.IntN(worldItems), "rolled back"); p.Range.Contains(r.Key) {
			r.Time = w.now + 15
			p.Changes = must.Get(w.archive.AppendChanges(w.t.Context(), w.Dir, p.Changes, []Record{r}))
		}
	}
	w.journals, w.scan = nil, nil
	w.write(5)
	w.Gaps = append(w.Gaps, Gap{From: w.Resolved, To: w.now, Reason: "test"})
	w.Resolved = w.now
	w.beginCapture()
}

// run takes random steps, and stores the manifest.
func (w *world) run(steps int) {
	for range steps {
		switch n := w.rand.IntN(100); {
		case n < 40:
			w.write(1 + w.rand.IntN(4))
		case n < 60:
			w.flush()
		case n < 63:
			w.split()
		case n < 65 && w.based:
			w.gap()
		case w.scan != nil:
			w.scanSome()
		case n < 70:
			w.beginSnapshot(w.Resolved, false)
		}
	}
	w.publish()
}

func (w *world) publish() {
	w.flush()
	check(w.t, w.archive.WriteManifest(w.t.Context(), w.Manifest))
}

// idle lets time pass without writes, which only a heartbeat records.
func (w *world) idle() {
	w.now += 5
	w.flush()
	check(w.t, w.archive.WriteResolved(w.t.Context(), w.Manifest))
}

func (w *world) restorable(from, to Time) bool {
	return from >= w.Earliest && slices.ContainsFunc(w.periods, func(p period) bool { return p.first <= from && to <= p.last })
}

// smallWorld has a snapshot, index pages and a split, but no gap. All of its objects are encrypted
// if there are keys.
func smallWorld(t testing.TB, keys ...seal.Key) *world {
	w := newWorld(t, 1, keys...)
	w.finishSnapshot()
	for i := range 16 {
		w.write(2)
		if w.flush(); i == 13 {
			w.split()
		}
	}
	w.publish()
	return w
}

// latest reads the newest state of testDir.
func latest(t testing.TB, a *Archive) ([]Record, error) {
	m, err := a.ReadManifest(t.Context(), testDir)
	if err != nil {
		return nil, err
	}
	at, _ := m.Latest()
	src, err := m.At(at)
	if err != nil {
		return nil, err
	}
	return readAll(t, a.StateAt(src, Range{}))
}

func (w *world) expectLatest(a *Archive) {
	w.t.Helper()
	got, err := latest(w.t, a)
	if want := w.history.state(w.Resolved, Range{}); err != nil || len(want) == 0 || !sameRecords(got, want) {
		w.t.Fatalf("read %d items and error %v, want %d items", len(got), err, len(want))
	}
}
