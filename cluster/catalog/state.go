package catalog

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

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
	// ID is random. It tells this revision from one with the same number that a disk rollback has lost.
	// Release 1.0.0 writes none.
	ID string `json:"id,omitempty"`
	// NextGroup is the next group id to give out.
	NextGroup cluster.GroupID `json:"nextGroup"`
	// Written lists the other items that the last change put or deleted, if it is not empty.
	Written []string `json:"written,omitempty"`
	// Earlier is Written of the revisions before, newest first.
	Earlier [][]string `json:"earlier,omitempty"`
}

// shared is the record of a table's Global.Each. Older releases left it behind when they
// deleted the table, so it says which one it is of.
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
// points to must not be changed. It shares with earlier states whatever did not change.
type State struct {
	// Revision is the number of the last change it includes; 0 when nothing is
	// known yet.
	Revision uint64
	// Region is the region's own record, without an id until it has one. Its level
	// is command.MinVersion at the least.
	Region Region
	// VersionHeld says that the cluster version does not rise until an operator finalizes the upgrade.
	VersionHeld bool
	// BackgroundShare is nil unless an operator has set one.
	BackgroundShare *BackgroundShare
	// IdentityStore is nil until the IAM API is enabled.
	IdentityStore *IdentityStore
	// Nodes, by id.
	Nodes map[cluster.NodeID]*Node
	// Remotes, by the names of their regions.
	Remotes map[string]*Remote
	// Links has what operators have set for the links to other regions, by region.
	Links map[string]*Link
	// Evacuations, by EvacuationKey.
	Evacuations map[string]*Evacuation
	// Assignments, by the region that the clients sign for. There are none without a global endpoint.
	Assignments map[string]*Assignment
	// Departures, by the names of disks.
	Departures map[string]*Departure
	// Unions that the region is part of, by name.
	Unions map[string]*StrongCluster
	// InactiveUnions has the suspended and retired ones, which are not in Unions.
	InactiveUnions map[string]*StrongCluster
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
	records recordSet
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
		Region:      Region{Level: command.MinVersion},
		Nodes:       map[cluster.NodeID]*Node{},
		Remotes:     map[string]*Remote{},
		Links:       map[string]*Link{},
		Evacuations: map[string]*Evacuation{},
		Departures:  map[string]*Departure{},
		Unions:      map[string]*StrongCluster{},
		Tables:      map[string]*Table{},
		Past:        map[string]*Table{},
		Groups:      map[cluster.GroupID]*Partition{},
		tables:      map[string]*Table{},
		shared:      map[string]*shared{},
		policies:    map[string]*policies{},
		head:        head{NextGroup: cluster.CatalogGroup + 1},

		InactiveUnions: map[string]*StrongCluster{},
	}
}

func parse(key string, rec record, into any) error {
	if err := json.Unmarshal(rec.Body, into); err != nil {
		return fmt.Errorf("catalog: record %q: %w", key, err)
	}
	return nil
}
