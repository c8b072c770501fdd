package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
)

// errDiverged says that a delta follows another history than the state's, as after a rollback.
var errDiverged = errors.New("catalog: the delta does not follow from the cached revision")

// apply returns the state that a delta makes of s.
func (s *State) apply(d Delta) (*State, error) {
	var next *State
	var err error
	if d.Partial {
		next, err = s.patch(d.Revision, d.Changed, d.Deleted)
	} else {
		next, err = s.next(d.Revision, d.Keys, d.Changed)
	}
	if err == nil && s.Revision > 0 && d.Checksum != 0 && d.Checksum != next.records.checksum {
		return nil, fmt.Errorf("%w: revision %d has another checksum", errDiverged, d.Revision)
	}
	return next, err
}

// next builds the state that has exactly the keys given, with the records of s replaced by those
// in changed.
func (s *State) next(revision uint64, keys []string, changed map[string]record) (*State, error) {
	listed, written := make(map[string]bool, len(keys)), map[string]record{}
	for _, key := range keys {
		listed[key] = true
		if rec, ok := changed[key]; ok {
			written[key] = rec
		} else if _, ok := s.records.get(key); !ok {
			return nil, fmt.Errorf("%w: revision %d names %q without its record", errDiverged, revision, key)
		}
	}
	var deleted []string
	for key := range s.records.all {
		if !listed[key] {
			deleted = append(deleted, key)
		}
	}
	return s.patch(revision, written, deleted)
}

// patch builds the state that differs from s by the records given. It parses only those, and
// copies only the maps and tables that they affect.
func (s *State) patch(revision uint64, changed map[string]record, deleted []string) (*State, error) {
	b := builder{
		State: new(*s), old: s, copied: map[any]bool{}, unfinished: map[*Table]bool{},
		staleIDs: map[string]bool{}, staleNames: map[string]bool{}, groupsOf: map[string][]cluster.GroupID{},
	}
	b.Revision, b.records = revision, s.records.with(changed, deleted)
	for _, key := range deleted {
		b.set(key, nil)
	}
	for key, rec := range changed {
		b.set(key, &rec)
	}
	if b.err != nil {
		return nil, b.err
	}
	b.assemble()
	return b.State, nil
}

// builder makes a state from an older one.
type builder struct {
	*State
	old *State
	err error
	// copied has the addresses of the maps that are no longer shared with old.
	copied map[any]bool
	// unfinished is the tables that are not shared with old. assemble fills in what other records
	// hold of them.
	unfinished map[*Table]bool
	// staleIDs and staleNames identify the tables that one of the changed records belongs to.
	staleIDs, staleNames map[string]bool
	// groupsOf is the changed groups, by the ID of their table before and after.
	groupsOf map[string][]cluster.GroupID
}

// put sets an entry in one of the state's maps, or deletes it if v is nil.
func put[K comparable, V any](b *builder, m *map[K]*V, key K, v *V) {
	if (*m)[key] == v {
		return
	}
	if !b.copied[m] {
		b.copied[m] = true
		if *m = maps.Clone(*m); *m == nil {
			*m = map[K]*V{}
		}
	}
	if v == nil {
		delete(*m, key)
	} else {
		(*m)[key] = v
	}
}

// decode parses a record. It returns nil for a deleted one, and after an error.
func decode[V any](b *builder, key string, rec *record) *V {
	if rec == nil || b.err != nil {
		return nil
	}
	v := new(V)
	if b.err = parse(key, *rec, v); b.err != nil {
		return nil
	}
	return v
}

// set takes in one record, or its deletion if rec is nil. It ignores the records of newer releases.
func (b *builder) set(key string, rec *record) {
	kind, name := splitKey(key)
	switch kind {
	case headKey:
		b.head = *cmp.Or(decode[head](b, key, rec), &head{NextGroup: cluster.CatalogGroup + 1})
	case regionKey:
		b.Region = cmp.Or(decode[Region](b, key, rec), &Region{Level: command.MinVersion}).migrated()
	case holdKey:
		b.VersionHeld = rec != nil
	case backgroundKey:
		b.BackgroundShare = decode[BackgroundShare](b, key, rec)
	case identityStoreKey:
		b.IdentityStore = decode[IdentityStore](b, key, rec)
	case indexNodesKey:
		b.IndexNodes = *cmp.Or(decode[[]cluster.NodeID](b, key, rec), new([]cluster.NodeID))
	case nodePrefix:
		put(b, &b.Nodes, cluster.NodeID(name), decode[Node](b, key, rec))
	case remotePrefix:
		put(b, &b.Remotes, name, decode[Remote](b, key, rec))
	case evacuationPrefix:
		put(b, &b.Evacuations, name, decode[Evacuation](b, key, rec))
	case assignmentPrefix:
		put(b, &b.Assignments, name, decode[Assignment](b, key, rec))
	case linkPrefix:
		put(b, &b.Links, name, decode[Link](b, key, rec))
	case leavingPrefix:
		put(b, &b.Departures, name, decode[Departure](b, key, rec))
	case unionPrefix:
		b.setStrongCluster(name, decode[StrongCluster](b, key, rec))
	case settingsPrefix:
		put(b, &b.shared, name, decode[shared](b, key, rec))
		b.staleNames[name] = true
	case policiesPrefix:
		put(b, &b.policies, name, decode[policies](b, key, rec))
		b.staleNames[name] = true
	case groupPrefix:
		id, err := groupOfKey(name)
		b.err = cmp.Or(b.err, err)
		b.setGroup(id, decode[Partition](b, key, rec))
	case systemKey:
		b.System = b.replaceTable(b.System, decode[Table](b, key, rec))
	case tablePrefix:
		put(b, &b.Tables, name, b.replaceTable(b.Tables[name], decode[Table](b, key, rec)))
	case indexTablePrefix:
		put(b, &b.IndexTables, name, b.replaceTable(b.IndexTables[name], decode[Table](b, key, rec)))
	case pastPrefix:
		t := decode[Table](b, key, rec)
		if put(b, &b.Past, name, t); t != nil {
			b.unfinished[t] = true
		}
	}
}

// splitKey returns the prefix of a record's key and the rest. A key without a slash is all prefix.
func splitKey(key string) (kind, name string) {
	if i := strings.IndexByte(key, '/'); i >= 0 {
		return key[:i+1], key[i+1:]
	}
	return key, ""
}

func groupOfKey(name string) (cluster.GroupID, error) {
	id, err := strconv.ParseUint(name, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("catalog: record key %q: %w", groupPrefix+name, err)
	}
	return cluster.GroupID(id), nil
}

func (b *builder) setStrongCluster(name string, u *StrongCluster) {
	var inactive *StrongCluster
	if u != nil && (u.Suspended || u.Retired) {
		u, inactive = nil, u
	}
	put(b, &b.Unions, name, u)
	put(b, &b.InactiveUnions, name, inactive)
}

func (b *builder) setGroup(id cluster.GroupID, p *Partition) {
	old := b.Groups[id]
	put(b, &b.Groups, id, p)
	if old != nil && (p == nil || p.TableID != old.TableID) {
		b.groupsOf[old.TableID] = append(b.groupsOf[old.TableID], id)
	}
	if old != nil && old.Splitting() {
		for _, child := range [...]cluster.GroupID{old.Split.Left, old.Split.Right} {
			if pending := b.Pending[child]; pending != nil && pending.Parent == id {
				put(b, &b.Pending, child, nil)
			}
		}
	}
	if p == nil {
		return
	}
	b.groupsOf[p.TableID] = append(b.groupsOf[p.TableID], id)
	if p.Splitting() {
		for _, child := range p.Children() {
			put(b, &b.Pending, child.Group, child)
		}
	}
}

// replaceTable updates the index by ID for a table that takes the place of old, and returns that
// table. Either may be nil.
func (b *builder) replaceTable(old, t *Table) *Table {
	if old != nil {
		b.markStale(old)
		if b.tables[old.ID] == old {
			put(b, &b.tables, old.ID, nil)
		}
	}
	if t != nil {
		b.markStale(t)
		b.unfinished[t] = true
		put(b, &b.tables, t.ID, t)
	}
	return t
}

func (b *builder) markStale(t *Table) {
	b.staleIDs[t.ID] = true
	if t.IndexOf != nil {
		b.staleIDs[t.IndexOf.TableID] = true
	}
}
