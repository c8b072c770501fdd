package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// The guarantees of partitioned indexes.
const (
	IndexMatches = "a partitioned index holds exactly the entries of its table"
	NoRebuild    = "a partitioned index is rebuilt only after writes were lost"
)

// mismatchGrace is how long an index that looks settled may differ from its table. The audit after
// a rollback takes a few seconds, and a delayed request may arrive during a comparison.
const mismatchGrace = 15 * time.Second

// checkIndexes waits until every migration has ended, and compares each partitioned index with its table.
func (w *World) checkIndexes(ctx context.Context) error {
	for _, r := range w.Regions {
		var err error
		settled := time.Now()
		_ = w.Await(ctx, glance, func() bool {
			if err = r.indexesSettled(); err != nil {
				settled = time.Now()
				return false
			}
			err = r.compareIndexes()
			return err == nil || time.Since(settled) > mismatchGrace
		})
		if err != nil {
			return fmt.Errorf("the indexes of %s: %w", r.Name, err)
		}
	}
	return nil
}

// indexesSettled reports a migration that has not ended on some node, or anything that one has left behind.
func (r *Region) indexesSettled() error {
	for _, p := range r.processes() {
		s := p.Node.Catalog().State()
		t := s.Tables[Orders]
		if t == nil {
			return fmt.Errorf("%s does not know the orders", p.node.host)
		}
		if err := checkPhases(s, t); err != nil {
			return fmt.Errorf("%s: %w", p.node.host, err)
		}
		for _, g := range p.Node.Host().Groups() {
			var err error
			if s.Groups[g.ID()] == nil && g.ID() != cluster.CatalogGroup {
				err = errors.New("the catalog does not have the group")
			} else if g.Machine().Meta().Table == t.ID {
				err = checkSource(t, g.Machine())
			}
			if err != nil {
				return fmt.Errorf("%s, %v: %w", p.node.host, g.ID(), err)
			}
		}
	}
	return nil
}

// checkPhases checks that the catalog has exactly the hidden tables that the tag asks for, all active.
func checkPhases(s *catalog.State, t *catalog.Table) error {
	want := 0
	if t.Tags[catalog.PartitionedIndexesTag] == "on" {
		want = len(t.Indexes)
	}
	for _, hidden := range s.IndexTables {
		if of := hidden.IndexOf; of.Phase != catalog.IndexActive || of.TableID != t.ID {
			return fmt.Errorf("%s is %+v", hidden.Name, *of)
		}
	}
	if len(s.IndexTables) != want {
		return fmt.Errorf("%d indexes are partitioned, not %d", len(s.IndexTables), want)
	}
	for _, x := range t.Indexes {
		if want > 0 && t.IndexTable(x.ID) == nil {
			return fmt.Errorf("index %s is not partitioned", x.Name)
		}
	}
	for id, p := range s.Groups {
		if _, ok := s.TableByID(p.TableID); !ok && s.Past[p.TableID] == nil && id != cluster.CatalogGroup {
			return fmt.Errorf("%v belongs to no table", id)
		}
	}
	return nil
}

// checkSource checks that a peer of the table has one consumer without a backlog for each partitioned
// index, or none if it is retired, and that it has finished building or removing co-located entries.
func checkSource(t *catalog.Table, p *machine.Partition) error {
	m, journal := p.Meta(), p.Journal()
	var got, want []string
	for _, c := range journal.Consumers {
		if !strings.HasPrefix(c.Name, command.IndexConsumerPrefix) {
			continue
		}
		if backlog := journal.Backlog(&c); backlog > 0 {
			return fmt.Errorf("%d bytes wait for %s", backlog, c.Name)
		}
		got = append(got, strings.TrimPrefix(c.Name, command.IndexConsumerPrefix))
	}
	if !m.Retired() {
		for _, hidden := range t.IndexTables {
			want = append(want, hidden.ID)
		}
		if err := checkColocated(t, p); err != nil {
			return err
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		return fmt.Errorf("the journal has the consumers %v, not %v", got, want)
	}
	return nil
}

// checkColocated checks that a peer has the catalog's indexes, and no entries if they are partitioned.
func checkColocated(t *catalog.Table, p *machine.Partition) error {
	m := p.Meta()
	for _, x := range t.Indexes {
		if d := m.Index(x.ID); d == nil || !m.Settings.Backfilled || d.Partitioned != t.IndexPartitioned(x.ID) {
			return fmt.Errorf("index %s is not where the catalog has it: the settings are %+v", x.Name, m.Settings)
		}
	}
	if len(t.IndexTables) == 0 {
		return nil
	}
	for from := []byte(nil); ; {
		found, err := p.Compare(from, 1000)
		if err != nil {
			return err
		}
		if found.Entries > 0 {
			return fmt.Errorf("%d co-located entries remain", found.Entries)
		}
		if from = found.Next; from == nil {
			return nil
		}
	}
}

// compareIndexes compares what the peers store. All indexes of the orders project every attribute.
func (r *Region) compareIndexes() error {
	t := r.processes()[0].Node.Catalog().State().Tables[Orders]
	items, err := r.stored(t)
	if err != nil {
		return err
	}
	for i := range t.Indexes {
		hidden := t.IndexTable(t.Indexes[i].ID)
		if hidden == nil {
			continue // checkDerived compares it
		}
		entries, err := r.stored(hidden)
		if err != nil {
			return err
		}
		if err := compareIndex(index.Of(&t.Indexes[i]), items, entries); err != nil {
			return err
		}
	}
	return nil
}

func compareIndex(d index.Definition, items, entries map[string]string) error {
	violation := func(format string, args ...any) error {
		return &check.Violation{Promise: IndexMatches, Detail: d.Name + " " + fmt.Sprintf(format, args...)}
	}
	for key, it := range items {
		entry, ok, err := d.Entry(nil, item.Encoded(it), []byte(key))
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		if got := entries[string(entry)]; got != it {
			return violation("has %q for the item %q", got, it)
		}
		delete(entries, string(entry))
	}
	if len(entries) > 0 {
		return violation("has entries without an item: %q", slices.Sorted(maps.Values(entries)))
	}
	return nil
}

// stored returns the items of a table by key, from the most advanced peer of each partition.
func (r *Region) stored(t *catalog.Table) (map[string]string, error) {
	all := map[string]string{}
	for _, p := range t.Partitions {
		peers, err := r.peers(p.Group)
		if err != nil {
			return nil, fmt.Errorf("%v: %w", p.Group, err)
		}
		held, err := holding(newestPeer(peers), 0)
		if err != nil {
			return nil, fmt.Errorf("%v: %w", p.Group, err)
		}
		maps.Copy(all, held)
	}
	return all, nil
}

// checkRebuilds reports rebuilds that no fault excuses. All processes must have ended.
func (w *World) checkRebuilds(rec *Record) error {
	var errs []error
	for i, r := range w.Regions {
		n := r.rebuilds.Load()
		rec.Rebuilds += n
		if n > 0 && !rec.Plan.mayDamageIndexes(i) {
			errs = append(errs, &check.Violation{Promise: NoRebuild, Detail: fmt.Sprintf("%s has rebuilt %d", r.Name, n)})
		}
	}
	return errors.Join(errs...)
}
