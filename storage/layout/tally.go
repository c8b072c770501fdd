package layout

import (
	"encoding/binary"
	"fmt"
	"strings"
)

// Tally counts the records in one view of a partition, to check them against its Meta. Apply changes
// both in the same commit, so a difference means that the store has lost or resurrected records.
type Tally struct {
	Items, Bytes, Tombstones int64

	entries map[uint16]int64
	// region is that of the previous record, which saves an allocation for most.
	region string
}

// Add counts a key and value as Visit yields them.
func (t *Tally) Add(key, value []byte) {
	if len(key) <= IndexIDSize || key[0] != Indexes {
		t.AddItem(key, value)
		return
	}
	if t.entries == nil {
		t.entries = map[uint16]int64{}
	}
	t.entries[binary.BigEndian.Uint16(key[1:])]++
}

// AddItem is Add for a Tally that ignores index entries. Such a Tally may be copied.
func (t *Tally) AddItem(key, value []byte) {
	if len(key) == 0 || key[0] != Items {
		return
	}
	r, err := DecodeRecord(value, t.region)
	switch {
	case err != nil: // a malformed record counts as missing
	case r.Tombstone:
		t.Tombstones++
	default:
		t.Items++
		t.Bytes += int64(r.Size)
	}
	t.region = r.Version.Region
}

// CountMismatch is the error of a peer whose records do not match its counts.
type CountMismatch struct {
	Detail string `json:"detail"`
	// Missing says that there are too few records of some kind, and too many of none.
	Missing bool `json:"missing,omitempty"`
	// IndexOnly says that the items match, so the indexes can be repaired from them.
	IndexOnly bool `json:"indexOnly,omitempty"`
	// Items and Bytes are what the peer holds, and Distance is by how many records its counts are off.
	// They are 0 with IndexOnly.
	Items    int64 `json:"items,omitempty"`
	Bytes    int64 `json:"bytes,omitempty"`
	Distance int64 `json:"distance,omitempty"`
}

// Error describes the difference.
func (e *CountMismatch) Error() string { return "count mismatch: the peer holds " + e.Detail }

// CheckItems compares the items, their size and the tombstones with m. It returns nil if they match.
func (t *Tally) CheckItems(m *Meta) *CountMismatch {
	var parts []string
	compare := func(what string, found, want int64) {
		if found != want {
			parts = append(parts, fmt.Sprintf("%d %s instead of %d", found, what, want))
		}
	}
	compare("items", t.Items, m.Items)
	compare("bytes", t.Bytes, m.Bytes)
	compare("tombstones", t.Tombstones, m.Tombstones)
	if parts == nil {
		return nil
	}
	items, tombstones := t.Items-m.Items, t.Tombstones-m.Tombstones
	return &CountMismatch{
		Detail: strings.Join(parts, " and "), Missing: max(items, tombstones) <= 0 && items+tombstones < 0,
		Items: t.Items, Bytes: t.Bytes, Distance: max(items, -items) + max(tombstones, -tombstones),
	}
}

// Check is CheckItems and then CheckEntries.
func (t *Tally) Check(m *Meta) *CountMismatch {
	if mismatch := t.CheckItems(m); mismatch != nil {
		return mismatch
	}
	return t.CheckEntries(m)
}

// CheckEntries compares the entries of each co-located index that is fully counted.
// It skips the indexes during a backfill, because items are counted before they have their entries.
func (t *Tally) CheckEntries(m *Meta) *CountMismatch {
	if m.Counts == nil || !m.Settings.Backfilled {
		return nil
	}
	for i, count := range m.Counts.Indexes {
		d, found := &m.Settings.Indexes[i], t.entries[count.ID]
		if count.Full && !d.Partitioned && found != count.Items {
			return &CountMismatch{
				Detail:  fmt.Sprintf("%d entries of index %s instead of %d", found, d.Name, count.Items),
				Missing: found < count.Items, IndexOnly: true,
			}
		}
	}
	return nil
}
