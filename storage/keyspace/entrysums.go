package keyspace

import (
	"bytes"
	"maps"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// The children of a split share a keyspace, in which their index and TTL entries are interleaved. To read
// its own entries, a child must scan those of all its siblings. So each such scan computes a checksum for
// every sibling, and apply keeps these up to date. The siblings then need no scan of their own.
//
// A checksum is the sum of the hashes of the entries. Apply assumes that each put adds an entry and each
// deletion removes one, which a backfill or a repair violates. A checksum that differs from the expected one
// therefore proves nothing, and only calls for a scan.

func isEntrySection(section byte) bool {
	return section == layout.TTLQueue || section == layout.Indexes
}

// entryHash takes a key without its keyspace. A valid entry has no value.
func entryHash(key, value []byte) uint64 {
	if len(value) > 0 {
		return xxhash.Sum64(key) ^ xxhash.Sum64(value)
	}
	return xxhash.Sum64(key)
}

// sibling identifies a child of a split in its keyspace.
type sibling struct {
	keyspace layout.Keyspace
	group    uint64
}

// entrySums holds the checksums of a node's siblings, in memory.
type entrySums struct {
	mu      sync.Mutex
	changes map[sibling]entryChanges
	scans   map[sibling]scanResult
	// views numbers the snapshots.
	views uint64
}

// entryChanges is what apply has added to a checksum since the node started, before and after its latest
// commit. That commit may be under way, so a view's applied index tells which one it has.
type entryChanges struct{ before, after, index uint64 }

func (c entryChanges) at(index uint64) uint64 {
	if index < c.index {
		return c.before
	}
	return c.after
}

// scanResult is what the latest scan has found about one sibling.
type scanResult struct {
	// base plus the entryChanges of any view is the checksum in that view.
	base uint64
	view uint64
	// after is a time before the view was opened.
	after       time.Time
	countsMatch bool
	// cost is the size of all siblings' entries, with keyCost for each.
	cost int64
}

// TrackEntries must be called before each commit of a partition's apply, with the Meta that the batch stores.
func (r *Registry) TrackEntries(b *engine.Batch, ks layout.Keyspace, m *layout.Meta) {
	if m.Parent == 0 {
		return
	}
	var change uint64
	for n := range b.Len() {
		key := b.Key(n)
		if len(key) < layout.PrefixSize || !isEntrySection(key[layout.KeyspaceSize]) {
			continue
		}
		if value, put := b.Value(n); put {
			change += entryHash(key[layout.KeyspaceSize:], value)
		} else {
			change -= entryHash(key[layout.KeyspaceSize:], nil)
		}
	}
	if change == 0 {
		return
	}
	e, id := &r.entries, sibling{ks, m.Group}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.changes == nil {
		e.changes = map[sibling]entryChanges{}
	}
	before := e.changes[id].after
	e.changes[id] = entryChanges{before: before, after: before + change, index: m.AppliedIndex}
}

// EntriesFunc calls yield with the index and TTL entries that an item record should have. All keys begin at
// their section.
type EntriesFunc func(m *layout.Meta, key, record []byte, yield func(entry []byte))

// sharing connects a Snapshot to the checksums.
type sharing struct {
	registry  *Registry
	entriesOf EntriesFunc
	// view and changes are as of the opening of the view.
	view    uint64
	changes map[sibling]entryChanges
	// since and opened are the arguments of ShareScans. reused is the result of ReusedScan.
	since, opened, reused time.Time
}

// SiblingSnapshot is NewSnapshot for a child of a split. It shares scans of entries with its siblings.
func (r *Registry) SiblingSnapshot(ks layout.Keyspace, group uint64, entriesOf EntriesFunc) (*Snapshot, error) {
	e := &r.entries
	e.mu.Lock()
	e.views++
	view, shared := r.engine.View(), sharing{registry: r, entriesOf: entriesOf, view: e.views, changes: maps.Clone(e.changes)}
	e.mu.Unlock()
	s, err := snapshotOf(view, ks, group)
	if err == nil && !s.meta.Retired() && !s.meta.Emptied { // those read no entries
		s.shared = shared
	}
	return s, err
}

// ShareScans lets CheckCounts and HashUnordered use a sibling's scan of the entries from since on, or none if
// since is zero. opened dates this snapshot's own scan, and must not be later than the snapshot.
func (s *Snapshot) ShareScans(since, opened time.Time) {
	s.shared.since, s.shared.opened = since, opened
}

// ReusedScan returns the time of the earlier scan that a check has used, or zero.
func (s *Snapshot) ReusedScan() time.Time { return s.shared.reused }

// trackedSum returns the checksum of the snapshot's entries, and the scan that it rests on.
func (s *Snapshot) trackedSum() (sum uint64, last scanResult, ok bool) {
	if s.shared.registry == nil {
		return 0, last, false
	}
	e, id := &s.shared.registry.entries, sibling{s.ks, s.meta.Group}
	e.mu.Lock()
	defer e.mu.Unlock()
	last = e.scans[id]
	return last.base + s.shared.changes[id].at(s.meta.AppliedIndex), last, last.countsMatch
}

// reuseScan is trackedSum within the limit of ShareScans.
func (s *Snapshot) reuseScan() (sum uint64, ok bool) {
	sum, last, ok := s.trackedSum()
	if !ok || s.shared.since.IsZero() || last.after.Before(s.shared.since) {
		return 0, false
	}
	s.shared.reused = last.after
	return sum, true
}

// entryScan computes the checksums of all siblings in a snapshot's view.
type entryScan struct {
	snapshot *Snapshot
	siblings []*scannedSibling // in key order
	cost     int64
}

type scannedSibling struct {
	meta  layout.Meta
	sum   uint64
	tally layout.Tally
}

// newEntryScan returns nil if the snapshot is not a sibling's.
func (s *Snapshot) newEntryScan() *entryScan {
	if s.shared.registry == nil {
		return nil
	}
	scan := &entryScan{snapshot: s}
	for _, p := range s.shared.registry.Peers() {
		if p.Keyspace != s.ks {
			continue
		}
		// A peer that is unreadable, or newer than the view, will scan for itself.
		if m, err := layout.ReadMeta(s.view, s.ks, p.Group); err == nil && !m.Retired() {
			scan.siblings = append(scan.siblings, &scannedSibling{meta: m})
		}
	}
	slices.SortFunc(scan.siblings, func(a, b *scannedSibling) int { return bytes.Compare(a.meta.Lo, b.meta.Lo) })
	return scan
}

// add takes an entry's engine key.
func (e *entryScan) add(key, value []byte) {
	e.cost += int64(len(key) + keyCost)
	item := layout.EntryItemKey(key)
	n := sort.Search(len(e.siblings), func(i int) bool { return bytes.Compare(e.siblings[i].meta.Lo, item) > 0 })
	if n > 0 && e.siblings[n-1].meta.Contains(item) {
		owner := e.siblings[n-1]
		owner.sum += entryHash(key[layout.KeyspaceSize:], value)
		owner.tally.Add(key[layout.KeyspaceSize:], value)
	}
}

// publish records a complete scan, and forgets the peers that have left their keyspaces.
func (e *entryScan) publish() {
	shared := &e.snapshot.shared
	r, sums := shared.registry, &shared.registry.entries
	r.mu.Lock()
	defer r.mu.Unlock()
	sums.mu.Lock()
	defer sums.mu.Unlock()
	if sums.scans == nil {
		sums.scans = map[sibling]scanResult{}
	}
	for _, found := range e.siblings {
		id := sibling{e.snapshot.ks, found.meta.Group}
		last := sums.scans[id]
		if last.view <= shared.view {
			last.base = found.sum - shared.changes[id].at(found.meta.AppliedIndex)
			last.view, last.cost, last.countsMatch = shared.view, e.cost, found.tally.CheckEntries(&found.meta) == nil
		}
		if shared.opened.After(last.after) { // both times precede the newer view
			last.after = shared.opened
		}
		sums.scans[id] = last
	}
	gone := func(id sibling) bool { return r.mu.peers[id.group].Keyspace != id.keyspace }
	maps.DeleteFunc(sums.scans, func(id sibling, _ scanResult) bool { return gone(id) })
	maps.DeleteFunc(sums.changes, func(id sibling, _ entryChanges) bool { return gone(id) })
}
