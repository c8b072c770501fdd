package machine

import (
	"bytes"
	"maps"
	"slices"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var modelIndexes = []index.Definition{
	{ID: 1, Partition: []schema.KeyAttribute{{Name: "v", Kind: item.S}}, ProjectsAll: true},
	{ID: 3, Partition: []schema.KeyAttribute{{Name: "v", Kind: item.S}}, Sort: []schema.KeyAttribute{{Name: "n", Kind: item.N}}, Projected: []string{"v", "n"}},
	{ID: 4, Partition: []schema.KeyAttribute{{Name: "n", Kind: item.S}}, Projected: []string{}}, // which is a number
}

// index moves the entries of a key that the settings know of.
func (m *model) index(key string, s modelState) {
	if m.settings == nil {
		return
	}
	if m.entries[key] == nil {
		m.entries[key] = map[uint16]string{}
	}
	for _, d := range m.settings.Indexes {
		delete(m.entries[key], d.ID)
		if !s.exists || s.v == "" || d.ID == 3 && s.n == 0 || d.ID == 4 {
			continue
		}
		entry := d.Prefix([]item.Value{item.String(s.v)})
		if d.ID == 3 {
			entry = item.AppendKey(entry, item.Num(item.NumberFromInt(int64(s.n))))
		}
		m.entries[key][d.ID] = string(append(append(entry, key...), 0, byte(len(key))))
	}
}

// wantsText reports whether there is the index of which "n" would have to be a text. An
// update may not change it to a number then.
func (m *model) wantsText() bool {
	return m.settings != nil && slices.ContainsFunc(m.settings.Indexes, func(d index.Definition) bool { return d.ID == 4 })
}

// compareIndexes compares what queries find, and what they must not.
func (m *model) compareIndexes(t *rapid.T, p *Partition) {
	t.Helper()
	want := map[uint16][]string{}
	for _, ids := range m.entries {
		for id, entry := range ids {
			want[id] = append(want[id], entry)
		}
	}
	if m.settings != nil {
		for _, d := range m.settings.Indexes {
			reverse := rapid.Bool().Draw(t, "reverse")
			page, err := p.Page(PageRequest{Index: d.ID, WithTombstones: true, Reverse: reverse})
			if building := d.Building && !m.settings.Backfilled; building != (storage.KindOf(err) == storage.Unavailable) {
				t.Fatalf("index %d, building %v: %v", d.ID, building, err)
			}
			entries := want[d.ID]
			delete(want, d.ID)
			if err != nil {
				continue
			}
			slices.Sort(entries)
			if reverse {
				slices.Reverse(entries)
			}
			if len(page.Stored) != len(entries) {
				t.Fatalf("index %d has %d entries, want %q", d.ID, len(page.Stored), entries)
			}
			for i, s := range page.Stored {
				key := string(index.ItemKey(s.Key))
				// Unlike a table, the generator reuses the IDs of deleted indexes. An entry that was left
				// behind may then belong to a tombstone.
				var stored item.Encoded
				if state := m.items[key]; state.exists {
					stored = state.item(key)
				}
				if string(s.Key) != entries[i] || !bytes.Equal(s.Item, stored) {
					t.Fatalf("entry %d of index %d is %q with %q, want %q with %q", i, d.ID, s.Key, s.Item, entries[i], stored)
				}
			}
		}
	}
	strays, err := p.StaleIndexEntries(1000)
	if left := slices.Concat(slices.Collect(maps.Values(want))...); err != nil || len(strays) != len(left) {
		t.Fatalf("strays are %q, %v, want %q", strays, err, left)
	}
}
