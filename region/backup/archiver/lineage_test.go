package archiver

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
)

const modelKeys = 24

// modelKey returns a key. Four keys share each hash.
func modelKey(n int) []byte { return []byte{byte(n / 4), 0, 0, 0, 0, 0, 0, 0, byte(n % 4)} }

// modelPartition is a partition with the capture's registration.
type modelPartition struct {
	archive.Partition
	parent   *modelPartition
	backlog  []archive.Record
	resolved archive.Time
	// splitAt is 0 while the partition is current. Retired is set once it has drained.
	splitAt archive.Time
	// released says that it has lost the registration.
	released bool
}

// lineageModel drives a timeline as a table would whose partitions split, lag and move.
type lineageModel struct {
	*testing.T
	rand    *rand.Rand
	archive *archive.Archive
	line    *timeline

	now        archive.Time
	history    []archive.Record
	partitions []*modelPartition
	former     []uploaded
}

func newLineageModel(t *testing.T, seed uint64, a *archive.Archive) *lineageModel {
	dir := archive.Dir{Region: "eu", RegionID: "r", TableID: "t", Name: fmt.Sprint(t.Name(), seed)}
	m := &lineageModel{T: t, rand: rand.New(rand.NewPCG(seed, 0)), archive: a, line: newTimeline(dir, 1), now: 1}
	m.line.Schemas, m.line.state.Based = []archive.Schema{{}}, true
	m.add(archive.Range{}, nil, m.now)
	m.snapshot()
	return m
}

func (m *lineageModel) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *lineageModel) add(keys archive.Range, parent *modelPartition, resolved archive.Time) {
	p := &modelPartition{Partition: archive.Partition{Group: uint64(len(m.partitions) + 1), Range: keys}, parent: parent, resolved: resolved}
	if parent != nil {
		p.Parents = []uint64{parent.Group}
	}
	m.partitions = append(m.partitions, p)
}

func (m *lineageModel) owner(key []byte) *modelPartition {
	return m.partitions[slices.IndexFunc(m.partitions, func(p *modelPartition) bool { return p.splitAt == 0 && p.Range.Contains(key) })]
}

// write changes a key, often in the millisecond of the previous change or of a split.
func (m *lineageModel) write(key []byte) {
	r := archive.Record{Key: key, Time: m.now + 1}
	if m.rand.IntN(4) > 0 {
		r.Item = item.Encode(item.Item{}.With("v", item.String(fmt.Sprint(len(m.history)))))
	}
	m.history = append(m.history, r)
	m.owner(key).backlog = append(m.owner(key).backlog, r)
	m.now += m.rand.Int64N(2)
}

func (m *lineageModel) split(key []byte) {
	if p := m.owner(key); !bytes.Equal(p.Range.Lo, key) {
		p.splitAt = m.now + 1
		m.add(archive.Range{Lo: p.Range.Lo, Hi: key}, p, p.resolved)
		m.add(archive.Range{Lo: key, Hi: p.Range.Hi}, p, p.resolved)
	}
}

func (m *lineageModel) deliver(p *modelPartition) {
	if p.Retired != 0 || p.parent != nil && p.parent.Retired == 0 {
		return
	}
	changes, err := m.archive.AppendChanges(m.Context(), m.line.Dir, p.Changes, p.backlog)
	m.must(err)
	p.Changes, p.backlog, p.resolved = changes, nil, m.now
	if p.Retired = p.splitAt; p.Retired != 0 {
		p.resolved = math.MaxInt64
	}
}

func (m *lineageModel) deliverAll() {
	m.now++
	for _, p := range m.partitions {
		m.deliver(p)
	}
}

func (m *lineageModel) progress() *progress {
	u := uploaded{Resolved: math.MaxInt64}
	for _, p := range m.partitions {
		if !p.released {
			cursor := journal.Position{Group: p.Group, Seq: uint64(p.Changes.Records)}
			u.Partitions, u.Cursors = append(u.Partitions, p.Partition), append(u.Cursors, cursor)
			u.Histories, u.Resolved = append(u.Histories, feed.History{Head: cursor}), min(u.Resolved, p.resolved)
		}
	}
	return &progress{former: m.former, uploaded: u}
}

// round adopts the progress, and releases some of the drained partitions in any order.
func (m *lineageModel) round() {
	p := m.progress()
	adopted, err := m.line.advance(p)
	if err != nil || !adopted || !p.contains(m.line.undrainedCursors()) {
		m.Fatalf("adopted %v, error %v", adopted, err)
	}
	m.must(m.archive.WriteManifest(m.Context(), m.line.Manifest))
	for _, p := range m.partitions {
		p.released = p.released || p.Retired != 0 && m.rand.IntN(4) == 0
	}
}

// move hands the capture to another cluster, whose group IDs start again.
func (m *lineageModel) move() {
	m.deliverAll()
	m.former, m.partitions = append(m.former, m.progress().uploaded), nil
	m.add(archive.Range{}, nil, m.now)
}

func (m *lineageModel) stateAt(at archive.Time) (items []archive.Record) {
	latest := map[string]item.Encoded{}
	for _, r := range m.history {
		if r.Time <= at {
			latest[string(r.Key)] = r.Item
		}
	}
	for _, key := range slices.Sorted(maps.Keys(latest)) {
		if latest[key] != nil {
			items = append(items, archive.Record{Key: []byte(key), Item: latest[key]})
		}
	}
	return items
}

func (m *lineageModel) snapshot() {
	m.round()
	s := archive.Snapshot{ID: fmt.Sprint(len(m.history)), Start: m.line.Resolved, End: m.line.Resolved}
	items, err := m.archive.AppendItems(m.Context(), m.line.Dir, s.ID, archive.Chain{}, m.stateAt(s.End))
	m.must(err)
	s, err = m.archive.FinishSnapshot(m.Context(), m.line.Dir, s, []archive.Part{{Items: items}})
	m.must(err)
	m.line.Snapshots, m.line.state.ScannedAt = append(m.line.Snapshots, s), m.line.capturedBytes()
}

func (m *lineageModel) expire(first archive.Time) {
	changes := m.line.capturedBytes() - m.line.state.ScannedAt
	m.line.expire(first)
	if after := m.line.capturedBytes() - m.line.state.ScannedAt; after != changes {
		m.Fatalf("expiry changed the bytes since the last snapshot from %d to %d", changes, after)
	}
	m.round()
	for range 2 {
		_, err := m.archive.Collect(m.Context(), m.line.Manifest, 0)
		m.must(err)
	}
}

// compare requires that every time of the window is restorable, and reads some of them.
func (m *lineageModel) compare() {
	for at := m.line.Earliest; at <= m.line.Resolved; at++ {
		src, err := m.line.At(at)
		m.must(err)
		if at != m.line.Resolved && m.rand.IntN(4) > 0 {
			continue
		}
		var got []archive.Record
		for items := m.archive.StateAt(src, archive.Range{}); ; {
			r, err := items.Next(m.Context())
			if errors.Is(err, io.EOF) {
				break
			}
			m.must(err)
			got = append(got, r)
		}
		same := func(a, b archive.Record) bool { return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Item, b.Item) }
		if want := m.stateAt(at); !slices.EqualFunc(got, want, same) {
			m.Fatalf("state at %d:\n got %v\nwant %v", at, got, want)
		}
	}
}

func (m *lineageModel) step() {
	key := modelKey(m.rand.IntN(modelKeys))
	switch n := m.rand.IntN(200); {
	case n < 70:
		m.write(key)
	case n < 90:
		m.write(key)
		m.split(key)
		m.write(key)
	case n < 160:
		m.deliver(m.partitions[m.rand.IntN(len(m.partitions))])
	case n < 170:
		m.deliverAll()
	case n < 190:
		m.round()
	case n < 194:
		m.snapshot()
	case n < 198:
		m.expire(m.line.Resolved - m.rand.Int64N(20))
	default:
		m.move()
	}
}

func TestTimelineFollowsRandomSplitTrees(t *testing.T) {
	a := archive.New(archive.Config{Store: objstore.NewMemory()})
	for seed := range uint64(12) {
		m := newLineageModel(t, seed, a)
		for range 4 {
			for range 60 {
				m.step()
			}
			m.round()
			m.compare()
		}
		m.deliverAll()
		m.snapshot()
		m.expire(m.now)
		m.compare()
		current := slices.DeleteFunc(slices.Clone(m.partitions), func(p *modelPartition) bool { return p.splitAt != 0 })
		if len(m.line.Partitions) != len(current) {
			t.Errorf("seed %d: the manifest lists %d partitions, and the table has %d", seed, len(m.line.Partitions), len(current))
		}
	}
}

func TestBrokenLineageIsNotAdopted(t *testing.T) {
	a := archive.New(archive.Config{Store: objstore.NewMemory()})
	for name, damage := range map[string]func(*lineageModel){
		"a parent is lost before a manifest has it": func(m *lineageModel) {
			m.split(modelKey(4))
			m.split(modelKey(2))
			m.deliverAll()
			m.owner(modelKey(2)).parent.released = true
		},
		"a drained parent returns with another history": func(m *lineageModel) {
			m.partitions[0].released, m.partitions[0].Changes = false, archive.Chain{}
		},
	} {
		m := newLineageModel(t, uint64(len(name)), a)
		m.write(modelKey(0))
		m.split(modelKey(8))
		m.deliverAll()
		m.round()
		damage(m)
		if _, err := m.line.advance(m.progress()); !errors.As(err, new(*brokenError)) {
			t.Errorf("%s: got %v, want a gap", name, err)
		}
	}
}

func TestReusedGroupIDWaitsBeforeItsRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &archiver{line: newTimeline(archive.Dir{}, 1)}
		a.line.state.Scan = new(archive.Snapshot) // nothing is released meanwhile
		parent := uploaded{Partitions: []archive.Partition{{Group: 3, Retired: 1}}}
		for _, p := range []*progress{{uploaded: parent}, {former: []uploaded{parent}, uploaded: parent}} {
			time.Sleep(settleTime)
			if err := a.releaseDrained(t.Context(), nil, p); err != nil || len(a.drainedSince) != 1 {
				t.Fatalf("waiting for %v: %v", a.drainedSince, err)
			}
			for _, since := range a.drainedSince {
				if waited := time.Since(since); waited != 0 {
					t.Errorf("after %d moves, a new parent has waited for %v", len(p.former), waited)
				}
			}
		}
	})
}
