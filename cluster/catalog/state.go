package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Record keys. A record's key is also the partition key that it is stored
// under.
const (
	headKey        = "head"
	regionKey      = "region"
	nodePrefix     = "node/"
	remotePrefix   = "remote/"
	tablePrefix    = "table/"
	settingsPrefix = "settings/"
	policiesPrefix = "policies/"
	groupPrefix    = "group/"
	leavingPrefix  = "leaving/"
	pastPrefix     = "past/"
	unionPrefix    = "union/"
)

func nodeKey(id cluster.NodeID) string { return nodePrefix + string(id) }
func remoteKey(region string) string   { return remotePrefix + region }
func leavingKey(store string) string   { return leavingPrefix + store }
func tableKey(name string) string      { return tablePrefix + name }
func settingsKey(table string) string  { return settingsPrefix + table }
func policiesKey(table string) string  { return policiesPrefix + table }
func pastKey(tableID string) string    { return pastPrefix + tableID }
func unionKey(name string) string      { return unionPrefix + name }
func groupKey(id cluster.GroupID) string {
	return groupPrefix + fmt.Sprintf("%020d", uint64(id))
}

// record is what is stored under a key: when it was last written and its body.
type record struct {
	Revision uint64          `json:"revision"`
	Body     json.RawMessage `json:"body"`
}

// head is the body of the head record. Every change of the catalog writes it,
// which makes changes a total order.
type head struct {
	// NextGroup is the next group id to give out.
	NextGroup cluster.GroupID `json:"nextGroup"`
	// Written lists the other items that the last change put or deleted, if it is not empty.
	Written []string `json:"written,omitempty"`
}

// shared is the record of a table's Global.Each. Older nodes leave it behind when they
// delete the table, so it says which one it is of.
type shared struct {
	TableID string             `json:"tableId"`
	Each    map[string]Setting `json:"each"`
}

// policies is the record of a table's Policies. It says which table it is of, as shared does.
type policies struct {
	TableID  string                   `json:"tableId"`
	Policies map[string]schema.Policy `json:"policies"`
}

// State is the catalog at one revision. It is immutable and shared: what it
// points to must not be changed.
type State struct {
	// Revision is the number of the last change it includes; 0 when nothing is
	// known yet.
	Revision uint64
	// Region is the region's own record, without an id until it has one. Its level
	// is command.FirstLevel at the least.
	Region Region
	// Nodes, by id.
	Nodes map[cluster.NodeID]*Node
	// Remotes, by the names of their regions.
	Remotes map[string]*Remote
	// Links has what operators have set for the links to other regions, by region.
	Links map[string]*Link
	// Departures, by the names of disks.
	Departures map[string]*Departure
	// Unions that the region is part of, by name.
	Unions map[string]*Union
	// InactiveUnions has the suspended and retired ones, which are not in Unions.
	InactiveUnions map[string]*Union
	// Tables, by name, with their partitions.
	Tables map[string]*Table
	// Past is tables that were deleted, by id, with their partitions: their streams can
	// still be read.
	Past map[string]*Table
	// System is the system table, or nil before its first use. It is not in Tables, so no name
	// resolves to it.
	System *Table
	// IndexTables is the hidden tables of partitioned indexes, by id. They are not in Tables either.
	// IndexNodes is the nodes that run with partitioned indexes as their default.
	IndexTables map[string]*Table
	IndexNodes  []cluster.NodeID
	// Groups is every partition, the catalog's own and retired ones included, by group.
	Groups map[cluster.GroupID]*Partition
	// Pending is the children of the splits in progress, by group. They are not in Groups, and may
	// or may not exist yet.
	Pending map[cluster.GroupID]*Partition

	head    head
	records map[string]record
	tables  map[string]*Table  // by id
	shared  map[string]*shared // by the table's name
	// policies is by the table's name, too.
	policies map[string]*policies
}

// TableByID finds a table by its id.
func (s *State) TableByID(id string) (*Table, bool) {
	t, ok := s.tables[id]
	return t, ok
}

// TableNames lists the tables in order of name.
func (s *State) TableNames() []string {
	return slices.Sorted(maps.Keys(s.Tables))
}

// Leaving is why a node should hold no peers, nil if it should.
func (s *State) Leaving(id cluster.NodeID) *Departure {
	n, ok := s.Nodes[id]
	if !ok {
		return nil
	}
	return s.Departures[n.Store]
}

// NodeIDs lists the nodes in order of id.
func (s *State) NodeIDs() []cluster.NodeID {
	return slices.Sorted(maps.Keys(s.Nodes))
}

// emptyState is the catalog before the first record.
func emptyState() *State {
	return &State{
		Region:     Region{Level: command.FirstLevel},
		Nodes:      map[cluster.NodeID]*Node{},
		Remotes:    map[string]*Remote{},
		Links:      map[string]*Link{},
		Departures: map[string]*Departure{},
		Unions:     map[string]*Union{},
		Tables:     map[string]*Table{},
		Past:       map[string]*Table{},
		Groups:     map[cluster.GroupID]*Partition{},
		records:    map[string]record{},
		tables:     map[string]*Table{},
		shared:     map[string]*shared{},
		policies:   map[string]*policies{},
		head:       head{NextGroup: cluster.CatalogGroup + 1},

		InactiveUnions: map[string]*Union{},
	}
}

// next builds the state that has exactly the keys given, with the records of s
// replaced by those in changed. Bodies that did not change are not parsed
// again.
func (s *State) next(revision uint64, keys []string, changed map[string]record) (*State, error) {
	n := emptyState()
	n.Revision = revision
	for _, key := range keys {
		rec, ok := changed[key]
		fresh := ok
		if !ok {
			if rec, ok = s.records[key]; !ok {
				return nil, fmt.Errorf("catalog: revision %d names %q without its record", revision, key)
			}
		}
		n.records[key] = rec
		if err := n.add(s, key, rec, fresh); err != nil {
			return nil, err
		}
	}
	n.assemble()
	return n, nil
}

func (s *State) add(old *State, key string, rec record, fresh bool) error {
	switch {
	case key == headKey:
		return parse(key, rec, &s.head)
	case key == systemKey:
		return s.addSystem(rec)
	case key == indexNodesKey:
		return parse(key, rec, &s.IndexNodes)
	case strings.HasPrefix(key, indexTablePrefix):
		return s.addIndexTable(old, key, rec, fresh)
	case key == regionKey:
		return parse(key, rec, &s.Region)
	case strings.HasPrefix(key, nodePrefix):
		id := cluster.NodeID(key[len(nodePrefix):])
		if n, ok := old.Nodes[id]; ok && !fresh {
			s.Nodes[id] = n
			return nil
		}
		s.Nodes[id] = new(Node)
		return parse(key, rec, s.Nodes[id])
	case strings.HasPrefix(key, remotePrefix):
		r := new(Remote)
		s.Remotes[key[len(remotePrefix):]] = r
		return parse(key, rec, r)
	case strings.HasPrefix(key, linkPrefix):
		return s.addLink(key, rec)
	case strings.HasPrefix(key, leavingPrefix):
		d := new(Departure)
		s.Departures[key[len(leavingPrefix):]] = d
		return parse(key, rec, d)
	case strings.HasPrefix(key, unionPrefix):
		return s.addUnion(key, rec)
	case strings.HasPrefix(key, settingsPrefix):
		name := key[len(settingsPrefix):]
		if known, ok := old.shared[name]; ok && !fresh {
			s.shared[name] = known
			return nil
		}
		s.shared[name] = new(shared)
		return parse(key, rec, s.shared[name])
	case strings.HasPrefix(key, policiesPrefix):
		name := key[len(policiesPrefix):]
		if known, ok := old.policies[name]; ok && !fresh {
			s.policies[name] = known
			return nil
		}
		s.policies[name] = new(policies)
		return parse(key, rec, s.policies[name])
	case strings.HasPrefix(key, pastPrefix):
		t := new(Table)
		s.Past[key[len(pastPrefix):]] = t
		return parse(key, rec, t)
	case strings.HasPrefix(key, groupPrefix):
		id, err := strconv.ParseUint(key[len(groupPrefix):], 10, 64)
		if err != nil {
			return fmt.Errorf("catalog: record key %q: %w", key, err)
		}
		if p, ok := old.Groups[cluster.GroupID(id)]; ok && !fresh {
			s.Groups[p.Group] = p
			return nil
		}
		p := new(Partition)
		s.Groups[cluster.GroupID(id)] = p
		return parse(key, rec, p)
	case strings.HasPrefix(key, tablePrefix):
		t := new(Table)
		if o, ok := old.Tables[key[len(tablePrefix):]]; ok && !fresh {
			*t = *o
			t.Partitions, t.Retired, t.Policies, t.IndexTables = nil, nil, nil, nil
		} else if err := parse(key, rec, t); err != nil {
			return err
		}
		s.Tables[t.Name] = t
		s.tables[t.ID] = t
		return nil
	default:
		// A newer node may store records that this one does not know.
		return nil
	}
}

// assemble hangs the partitions under their tables, in order, the settings that the regions
// share, and the policies.
func (s *State) assemble() {
	s.assembleIndexTables()
	for name, record := range s.policies {
		if t, ok := s.Tables[name]; ok && t.ID == record.TableID {
			t.Policies = record.Policies
		} else if t, ok := s.Past[record.TableID]; ok && name == pastPoliciesName(t.ID) {
			t.Policies = record.Policies
		}
	}
	for name, settings := range s.shared {
		if t, ok := s.Tables[name]; ok && t.Global != nil && t.ID == settings.TableID {
			g := *t.Global // which an earlier state has too
			g.Each = settings.Each
			t.Global = &g
		}
	}
	for _, p := range s.Groups {
		switch t := cmp.Or(s.tables[p.TableID], s.Past[p.TableID]); {
		case t == nil:
		case p.Retired():
			t.Retired = append(t.Retired, p)
		default:
			t.Partitions = append(t.Partitions, p)
		}
		s.addPending(p)
	}
	for _, tables := range []map[string]*Table{s.tables, s.Past} {
		for _, t := range tables {
			slices.SortFunc(t.Partitions, func(a, b *Partition) int {
				return strings.Compare(string(a.Lo), string(b.Lo))
			})
			slices.SortFunc(t.Retired, func(a, b *Partition) int { return cmp.Compare(a.Group, b.Group) })
		}
	}
}

func parse(key string, rec record, into any) error {
	if err := json.Unmarshal(rec.Body, into); err != nil {
		return fmt.Errorf("catalog: record %q: %w", key, err)
	}
	return nil
}
