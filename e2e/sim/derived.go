package sim

import (
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const marksIndex = 1

// derive gives the orders table a stream, and an index on each item's last writer.
func derive(t *schema.Table) {
	mark := schema.KeyAttribute{Name: attributeTag, Kind: item.S}
	t.Attributes = append(t.Attributes, mark)
	t.Indexes = []schema.Index{{Name: "marks", ID: marksIndex, Partition: []schema.KeyAttribute{mark}, Projection: schema.ProjectAll}}
	t.LastIndex = 1
	t.Streams = []schema.Stream{{ID: 1, View: "NEW_AND_OLD_IMAGES", CreatedMillis: 1}}
}

// checkDerived checks a partition's indexes and streams against its items. ancestor returns a peer of a retired
// group, or nil.
func (w *World) checkDerived(t *catalog.Table, p *machine.Partition, ancestor func(cluster.GroupID) *machine.Partition) error {
	if m := p.Meta(); m.Retired() {
		return nil // its stream is checked with those of its descendants
	}
	held, err := holding(p, 0)
	if err != nil {
		return err
	}
	for i := range t.Indexes {
		d := index.Of(&t.Indexes[i])
		partitioned := t.IndexPartitioned(d.ID) // then checkIndexes compares the entries
		got, err := holding(p, d.ID)
		if err != nil && !partitioned {
			return err
		}
		want, entries := map[string]string{}, map[string]string{}
		for key, it := range held {
			entry, ok, err := d.Entry(nil, item.Encoded(it), []byte(key))
			if err != nil {
				return err
			}
			if ok {
				want[key] = string(entry)
			}
		}
		for entry := range got {
			// An item's right entry must not hide a wrong one.
			if key := string(index.ItemKey([]byte(entry))); entries[key] == "" || entry != want[key] {
				entries[key] = entry
			}
		}
		if err := check.Indexed(t.Indexes[i].Name, want, entries); err != nil && !partitioned {
			return err
		}
		if c := p.Meta().Counts; c != nil && c.Done && i < len(c.Indexes) && c.Indexes[i].ID == d.ID {
			if err := check.Counted(check.Count{Items: c.Indexes[i].Items}, check.Count{Items: int64(len(want))}); err != nil {
				return fmt.Errorf("index %s: %w", t.Indexes[i].Name, err)
			}
		}
	}
	if err := compared(p); err != nil {
		return err
	}
	if t.OpenStream() == nil {
		return nil
	}
	var events []check.Event
	for shard, m := p, p.Meta(); shard != nil; shard = ancestor(cluster.GroupID(shard.Meta().Parent)) {
		earlier, err := told(shard)
		if err != nil {
			return err
		}
		earlier = slices.DeleteFunc(earlier, func(e check.Event) bool { return !m.Contains([]byte(e.Key)) })
		events = append(earlier, events...)
	}
	// A stream that is as old as the table also has the backfill of a new replica.
	return check.Chained(events, held, t.Global != nil && !w.options.Derive)
}

// compared runs a partition's own index verification, which must find no difference. A partition that is still
// backfilling refuses it.
func compared(p *machine.Partition) error {
	if s := p.Meta().Settings; s == nil || !s.Backfilled {
		return nil
	}
	var from []byte
	for {
		c, err := p.Compare(from, 1000)
		if err != nil {
			return err
		}
		if err := check.NothingRepaired(c.Missing, c.Stale, c.LeftOver); err != nil {
			return err
		}
		if from = c.Next; from == nil {
			return nil
		}
	}
}

// holding returns a partition's items by key, or by their entries in an index.
func holding(p *machine.Partition, index uint16) (map[string]string, error) {
	held := map[string]string{}
	for at := (machine.PageRequest{WithTombstones: true, Index: index}); ; {
		page, err := p.Scan(at)
		if err != nil {
			return nil, err
		}
		for _, s := range page.Stored {
			if s.Exists {
				held[string(s.Key)] = string(s.Item)
			}
		}
		if !page.More {
			return held, nil
		}
		at.Lo = append(slices.Clone(page.Last), 0)
	}
}

// told returns all records in a partition's stream.
func told(p *machine.Partition) ([]check.Event, error) {
	var all []check.Event
	for next := max(1, p.Meta().FirstEvent); ; {
		events, err := p.Events(next, 1000, 1<<20)
		if err != nil || len(events.Events) == 0 {
			return all, err
		}
		for _, e := range events.Events {
			all = append(all, check.Event{Key: string(e.Key), Old: string(e.Old), New: string(e.New)})
			next = e.Seq + 1
		}
	}
}
