package catalog

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Txn is one change of the catalog under construction. What its methods
// return are copies that may be changed and put back.
type Txn struct {
	state  *State
	head   head
	writes map[string]any // a record's new body, nil to delete it
	// now is the clock for group IDs, until the first one is allocated.
	now func() time.Time
}

// State is the catalog that the change starts from.
func (t *Txn) State() *State { return t.state }

// Table returns a copy of a table's record.
func (t *Txn) Table(name string) (*Table, bool) {
	if body, ok := t.writes[tableKey(name)]; ok {
		table, _ := body.(*Table)
		return table, table != nil
	}
	table, ok := t.state.Tables[name]
	if !ok {
		return nil, false
	}
	return table.Clone(), true
}

// Clone is a copy that may be changed, but for what its lists have.
func (t *Table) Clone() *Table {
	dup := *t
	dup.Global, dup.Strong = t.Global.Clone(), t.Strong.Clone()
	dup.Tags, dup.Policies = maps.Clone(t.Tags), maps.Clone(t.Policies)
	return &dup
}

// Partition returns a copy of a partition's record.
func (t *Txn) Partition(id cluster.GroupID) (*Partition, bool) {
	p, ok := t.state.Groups[id]
	if !ok {
		return nil, false
	}
	dup := *p
	dup.Peers = slices.Clone(p.Peers)
	return &dup, true
}

// PutRegion writes the region's own record.
func (t *Txn) PutRegion(r *Region) { t.writes[regionKey] = r }

// PutRemote writes the record of another region.
func (t *Txn) PutRemote(r *Remote) { t.writes[remoteKey(r.Region)] = r }

// DeleteRemote removes the record of another region.
func (t *Txn) DeleteRemote(region string) { t.writes[remoteKey(region)] = nil }

// PutUnion writes the record of a union.
func (t *Txn) PutUnion(u *StrongCluster) { t.writes[unionKey(u.Name)] = u }

// DeleteUnion removes the record of a union.
func (t *Txn) DeleteUnion(name string) { t.writes[unionKey(name)] = nil }

// PutNode writes a node's record.
func (t *Txn) PutNode(n *Node) { t.writes[nodeKey(n.ID)] = n }

// DeleteNode removes a node's record.
func (t *Txn) DeleteNode(id cluster.NodeID) { t.writes[nodeKey(id)] = nil }

// PutDeparture writes the record of a disk that leaves.
func (t *Txn) PutDeparture(d *Departure) { t.writes[leavingKey(d.Store)] = d }

// DeleteDeparture removes it: the disk stays after all.
func (t *Txn) DeleteDeparture(store string) { t.writes[leavingKey(store)] = nil }

// PutTable writes a table's record, without its partitions.
func (t *Txn) PutTable(table *Table) {
	if table.Partial && table.Status != Creating {
		table.Partial = false
	}
	t.writes[tableKey(table.Name)] = table
	if table.Global != nil && table.Global.Each != nil {
		t.writes[settingsKey(table.Name)] = &shared{TableID: table.ID, Each: table.Global.Each}
	}
	t.putPolicies(table)
}

// putPolicies writes the policies of a table if they have changed.
func (t *Txn) putPolicies(table *Table) {
	key, known := policiesKey(table.Name), t.state.policies[table.Name]
	delete(t.writes, key) // of an earlier PutTable
	switch {
	case known != nil && known.TableID == table.ID && maps.Equal(known.Policies, table.Policies):
	case len(table.Policies) > 0:
		t.writes[key] = &policies{TableID: table.ID, Policies: table.Policies}
	case known != nil:
		t.writes[key] = nil
	}
}

// LendTable removes the partitions of a table whose items are in a union from now on.
func (t *Txn) LendTable(name string) {
	t.deleteIndexTables(name)
	if table, ok := t.state.Tables[name]; ok {
		t.deletePartitions(table)
	}
}

// DeleteTable removes a table's record and those of its partitions.
func (t *Txn) DeleteTable(name string) {
	if table, ok := t.state.Tables[name]; ok {
		t.deletePartitions(table)
	}
	t.deleteRecord(name)
}

// RetireTable removes a table by its name, and keeps its partitions and the record given as
// one of the past.
func (t *Txn) RetireTable(table *Table) {
	if named, ok := t.state.Tables[table.Name]; ok && named.ID == table.ID {
		t.deleteRecord(table.Name)
	}
	t.writes[pastKey(table.ID)] = table
	t.putPastPolicies(table)
}

// DeletePast removes what is left of a table of the past.
func (t *Txn) DeletePast(id string) {
	if table, ok := t.state.Past[id]; ok {
		t.deletePartitions(table)
		t.writes[pastKey(id)] = nil
		t.deletePastPolicies(id)
	}
}

func (t *Txn) deletePartitions(table *Table) {
	for _, p := range table.AllPartitions() {
		t.writes[groupKey(p.Group)] = nil
	}
}

func (t *Txn) deleteRecord(name string) {
	t.deleteIndexTables(name)
	t.writes[tableKey(name)] = nil
	if _, ok := t.state.shared[name]; ok {
		t.writes[settingsKey(name)] = nil
	}
	if _, ok := t.state.policies[name]; ok {
		t.writes[policiesKey(name)] = nil
	}
}

// PutPartition writes a partition's record.
func (t *Txn) PutPartition(p *Partition) { t.writes[groupKey(p.Group)] = p }

// Update changes the catalog. It calls change with the newest state, and again
// with a newer one for as long as somebody else's change comes first; change
// must have no other effect than on its Txn. An error of change is returned as
// it is, if it was decided by the newest revision that there is, and so is a
// refusal of too large a change (see CheckSize). Where nobody can tell
// which revision is the newest, Update says that instead. When it returns nil, State
// includes the change.
func (c *Catalog) Update(ctx context.Context, change func(*Txn) error) error {
	for queued := false; ; {
		t := &Txn{state: c.State(), writes: map[string]any{}, now: c.now}
		t.head = t.state.head
		if err := change(t); err != nil {
			if err := c.verdict(ctx, t.state, err); err != nil {
				return err
			}
			continue
		}
		if len(t.writes) == 0 {
			return nil
		}
		if !queued {
			select {
			case c.writer <- struct{}{}:
				defer func() { <-c.writer }()
			case <-ctx.Done():
				return storage.Errorf(storage.Unavailable, "catalog: update: wait for earlier changes: %w", context.Cause(ctx))
			}
			if queued = true; c.State() != t.state {
				continue
			}
		}
		cmd, err := t.command()
		if err != nil {
			if err := c.verdict(ctx, t.state, err); err != nil {
				return err
			}
			continue
		}
		result, err := c.source.Execute(ctx, cmd)
		if err != nil {
			return fmt.Errorf("catalog: update: %w", err)
		}
		if result.Err != nil && !overtaken(&result) {
			if err := c.verdict(ctx, t.state, fmt.Errorf("catalog: update: %w", result.Err)); err != nil {
				return err
			}
			continue
		}
		if result.Err != nil {
			if err := c.reloadIfLost(ctx, t.state); err != nil {
				return fmt.Errorf("catalog: update: replace a lost revision: %w", err)
			}
		}
		// Whether this change or another's came first, a newer revision than the one it started from
		// is on its way here. Or that one belongs to a lost history, and the cache will be replaced.
		if _, err := c.Await(ctx, func(s *State) bool {
			return s.Revision > t.state.Revision || result.Err != nil && s != t.state && s.Revision > 0
		}); err != nil {
			return fmt.Errorf("catalog: update: wait for revision %d: %w", t.state.Revision+1, err)
		}
		if result.Err == nil {
			return nil
		}
	}
}

// reloadIfLost replaces s if the region has refused a change of it, but is at the same revision number. A poll
// would not notice that. A node with a peer reloads when that peer is replaced.
func (c *Catalog) reloadIfLost(ctx context.Context, s *State) error {
	if c.State() != s || c.source.Local() != nil {
		return nil
	}
	if newest, err := c.newest(ctx); err != nil || newest != s.Revision {
		return nil // the caller waits for a newer revision
	}
	return c.Reload(ctx)
}

// overtaken reports whether a change was refused because the catalog has moved on:
// that is the condition of its first operation.
func overtaken(r *command.Result) bool {
	return r.Err.Kind == storage.TransactionCanceled && len(r.Results) > 0 &&
		r.Results[0].Err != nil && r.Results[0].Err.Kind == storage.ConditionalCheckFailed
}

// command makes the transaction that writes t if the catalog is still at the
// revision that t started from.
func (t *Txn) command() (*command.Command, error) {
	var ops []command.Command
	for _, key := range slices.Sorted(maps.Keys(t.writes)) {
		if table, ok := t.writes[key].(*Table); ok && key == tableKey(table.Name) {
			if t.state.Region.Retired {
				return nil, storage.Errorf(storage.Unavailable, "the multi-region cluster is retired and cannot store table %s", table.Name)
			}
			if err := t.state.CheckSize(table); err != nil {
				return nil, err
			}
		}
		more, err := t.write(key, t.writes[key])
		if err != nil {
			return nil, err
		}
		ops = append(ops, more...)
	}
	t.head.ID, t.head.Written, t.head.Earlier = rand.Text(), writtenBy(ops), t.state.earlierWrites()
	first, err := t.write(headKey, t.head)
	if err != nil {
		return nil, err
	}
	if first[0].Condition, err = unchangedSince(t.state); err != nil {
		return nil, err
	}
	ops = append(first, ops...)
	size := 0
	for i := range ops {
		size += len(ops[i].Key) + len(ops[i].Item)
	}
	if size > command.MaxTransactSize || len(ops) > command.MaxTransactOps {
		return nil, storage.Validationf("The change would write %d catalog items of %d bytes in total, and the limits are %d and %d",
			len(ops), size, command.MaxTransactOps, command.MaxTransactSize)
	}
	return &command.Command{Kind: command.Transact, Ops: ops}, nil
}

// write returns the operations that give a record a new body, or delete it if that is nil.
func (t *Txn) write(key string, body any) ([]command.Command, error) {
	if body == nil {
		return t.state.replaceRecord(key, nil)
	}
	text, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("catalog: record %q: %w", key, err)
	}
	if _, ok := body.(*shared); ok && bytes.Equal(text, t.state.records.body(key)) {
		return nil, nil // state changes need not rewrite the settings
	}
	return t.state.replaceRecord(key, text)
}

// unchangedSince is the condition that the stored head is that of s.
func unchangedSince(s *State) (*expr.Condition, error) {
	if s.Revision == 0 {
		return expr.ParseCondition("attribute_not_exists("+revisionAttribute+")", &expr.Bindings{})
	}
	condition, values := revisionAttribute+" = :r", map[string]item.Value{":r": item.Num(item.NumberFromInt(int64(s.Revision)))}
	if s.head.ID != "" {
		condition, values[":id"] = condition+" AND contains("+bodyAttribute+", :id)", item.Binary([]byte(s.head.ID))
	}
	return expr.ParseCondition(condition, &expr.Bindings{Values: values})
}
