package catalog

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Cursor is a position among the records, ordered by revision and then by key. A record that
// changes between two pages moves to the end of that order. The pages therefore add up to the
// revision of the last one, and the node that serves them keeps no state.
type Cursor struct {
	Revision uint64 `json:"revision"`
	// Key is the last record received of that revision. Empty means all of them.
	Key string `json:"key,omitempty"`
}

func (c Cursor) compare(d Cursor) int {
	return cmp.Or(cmp.Compare(c.Revision, d.Revision), cmp.Compare(c.Key, d.Key))
}

// Page is part of a Delta. Only the last page has Keys, and only the others have Next.
type Page struct {
	Delta
	Next *Cursor `json:"next,omitempty"`
}

// WatchPage is WatchLocal for one page.
func (c *Catalog) WatchPage(ctx context.Context, after Cursor) (Page, error) {
	complete := after.Revision
	if after.Key != "" {
		complete--
	}
	d, err := c.WatchLocal(ctx, complete)
	if err != nil {
		return Page{}, err
	}
	var order []Cursor
	for key, rec := range d.Changed {
		if at := (Cursor{rec.Revision, key}); at.compare(after) > 0 {
			order = append(order, at)
		}
	}
	slices.SortFunc(order, Cursor.compare)
	page, size := Page{Delta: Delta{Revision: d.Revision, Changed: map[string]record{}}}, 0
	for _, at := range order {
		rec := d.Changed[at.Key]
		page.Changed[at.Key] = rec
		if size += len(at.Key) + len(rec.Body); size >= limits.MetadataPageBytes {
			page.Next = &at
			return page, nil
		}
	}
	page.Keys, page.Checksum = d.Keys, d.Checksum
	return page, nil
}

// recentRevisions is how far a watcher may be behind and still get a partial delta.
const recentRevisions = 64

// pastRecords is the records of a recent revision.
type pastRecords struct {
	revision uint64
	records  recordSet
}

// WatchChanges is WatchPage for the first page of a watcher that accepts a partial delta. It
// returns one if this node remembers the watcher's revision and the changes fit in a page.
func (c *Catalog) WatchChanges(ctx context.Context, after uint64) (Page, error) {
	s, err := c.awaitAfter(ctx, after)
	if s == nil {
		return Page{Delta: Delta{Revision: after}}, err
	}
	c.mu.Lock()
	past := c.mu.recent[after%recentRevisions]
	c.mu.Unlock()
	if after == 0 || past.revision != after {
		return c.WatchPage(ctx, Cursor{Revision: after})
	}
	d, size := Delta{Revision: s.Revision, Changed: map[string]record{}, Partial: true, Checksum: s.records.checksum}, 0
	for key := range s.records.changedSince(past.records) {
		rec, ok := s.records.get(key)
		if size += len(key) + len(rec.Body); size >= limits.MetadataPageBytes {
			return c.WatchPage(ctx, Cursor{Revision: after})
		}
		if ok {
			d.Changed[key] = rec
		} else {
			d.Deleted = append(d.Deleted, key)
		}
	}
	return Page{Delta: d}, nil
}

// JoinPages fetches all pages after a revision. They must come from one node.
func JoinPages(after uint64, fetch func(Cursor) (Page, error)) (Delta, error) {
	d := Delta{Changed: map[string]record{}}
	for at := (&Cursor{Revision: after}); at != nil; {
		page, err := fetch(*at)
		if err != nil {
			return Delta{}, err
		}
		if page.Revision < d.Revision {
			return Delta{}, storage.Errorf(storage.Unavailable, "catalog: revision fell from %d to %d between pages", d.Revision, page.Revision)
		}
		maps.Copy(d.Changed, page.Changed)
		page.Changed = d.Changed
		d, at = page.Delta, page.Next
	}
	return d, nil
}
