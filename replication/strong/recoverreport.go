package strong

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/node"
	noderecovery "github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
)

// RecoveryReport describes the copies that a region, or one disk, holds of a multi-region cluster.
type RecoveryReport struct {
	Region  string `json:"region"`
	Cluster string `json:"cluster"`
	// Lost says for each other region what the attempt to reach it showed.
	Lost   map[string]string `json:"lost,omitempty"`
	Tables []RecoveryTable   `json:"tables,omitempty"`
	// CatalogDamaged means that the newest copy of the cluster's catalog is damaged.
	CatalogDamaged bool `json:"catalogDamaged,omitempty"`
	// Started means that the plan is committed. The cluster is available once Waiting is empty.
	Started bool   `json:"started,omitempty"`
	Waiting string `json:"waiting,omitempty"`
	// Transactions is set for 35 days from then on, if the plan has set fences.
	Transactions *TransactionFindings `json:"transactions,omitempty"`
}

// RecoveryTable describes the copies of one table.
type RecoveryTable struct {
	ID string `json:"id"`
	// Name is empty if no definition of the table was found.
	Name string `json:"name,omitempty"`
	// NameTaken means that the region has another table of that name.
	NameTaken bool `json:"nameTaken,omitempty"`
	// Copies is in key order, with nil for a key range that has none.
	Copies []*noderecovery.Copy `json:"copies"`
}

// Incomplete reports whether a key range or a table definition has no intact copy.
func (r *RecoveryReport) Incomplete() bool {
	return r.CatalogDamaged || slices.ContainsFunc(r.Tables, func(t RecoveryTable) bool {
		return t.Name == "" || slices.ContainsFunc(t.Copies, func(c *noderecovery.Copy) bool { return c == nil || c.Damaged || c.Outdated })
	})
}

// listTables maps the table ids of a cluster's catalog to names. The name is empty for a table
// that needs no recovery unless the region's catalog says so: it is deleted, has moved here, or
// is left from a conversion that this region did not commit.
func listTables(s *catalog.State, region string) map[string]string {
	names := map[string]string{}
	if s == nil {
		return names
	}
	for id := range s.Past {
		names[id] = ""
	}
	for _, t := range s.Tables {
		if names[t.ID] = t.Name; t.Status == catalog.Deleting || onlyIn(t.Strong, region) && t.Strong.Serves(region) || awaitsCommit(t.Strong, region) {
			names[t.ID] = ""
		}
	}
	return names
}

// awaitsCommit reports whether a cluster's record is that of an uncommitted conversion by region.
func awaitsCommit(s *catalog.Strong, region string) bool {
	if s == nil {
		return false
	}
	origin, _, ok := originOf(s)
	return ok && origin == region && uncommitted(s, origin)
}

func onlyIn(s *catalog.Strong, region string) bool {
	return s != nil && s.Witness == "" && slices.Equal(s.Regions, []string{region})
}

// dependents lists the region's tables whose data is in a cluster, by their id there.
func dependents(regional *catalog.State, name string) map[string]*catalog.Table {
	tables := map[string]*catalog.Table{}
	for _, t := range tablesIn(regional, name) {
		if t.Status != catalog.Deleting && !t.Local() && (established(t) || t.HandedOver()) {
			tables[t.Strong.ID] = t
		}
	}
	return tables
}

// addTables reports every table that either catalog lists, or that has a copy.
func (r *RecoveryReport) addTables(regional *catalog.State, listed map[string]string, plan *catalog.Recovery, copies map[cluster.GroupID]noderecovery.Copy) {
	r.CatalogDamaged = copies[cluster.CatalogGroup].Damaged || copies[cluster.CatalogGroup].Outdated
	names := map[string]string{}
	for id, c := range copies {
		if id != cluster.CatalogGroup {
			names[c.TableID] = ""
		}
	}
	for id, name := range listed {
		if names[id] = name; name == "" {
			delete(names, id)
		}
	}
	for id, t := range dependents(regional, r.Cluster) {
		names[id] = t.Name
	}
	for id, name := range names {
		named := regional.Tables[name]
		t := RecoveryTable{ID: id, Name: name, NameTaken: named != nil && (named.Strong == nil || named.Strong.ID != id)}
		for _, p := range node.RecoveredPartitions(plan, id) {
			if c := copies[p.Group]; len(p.Peers) > 0 {
				t.Copies = append(t.Copies, &c)
			} else {
				t.Copies = append(t.Copies, nil)
			}
		}
		r.Tables = append(r.Tables, t)
	}
	slices.SortFunc(r.Tables, func(a, b RecoveryTable) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
}

// Stored is what a stopped node's data directory holds of one multi-region cluster.
type Stored struct {
	RecoveryReport
	// Others lists the cluster's other regions, if they are known.
	Others []string
	// Misplaced means that a group had most of its peers on other nodes of this region.
	Misplaced bool
	// Err says why the embedded node's directory could not be read.
	Err error
}

// Inspect lists the multi-region clusters of a stopped node, and changes none of their data. c has
// the node's Dir, Region and Keys. regional is its copy of the region's catalog, which may be stale.
func Inspect(c node.Config, regional *catalog.State) ([]Stored, error) {
	dir := filepath.Join(c.Dir, datadir.EmbeddedDir)
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("list the multi-region clusters: %w", err)
	}
	clusters := maps.Clone(regional.Unions)
	for _, e := range entries {
		if name := e.Name(); generation.Record(regional, name) == nil && !strings.Contains(name, ".") {
			clusters[name] = new(catalog.StrongCluster)
		}
	}
	var all []Stored
	for _, name := range slices.Sorted(maps.Keys(clusters)) {
		s := Stored{RecoveryReport: RecoveryReport{Region: c.Region, Cluster: name, Started: generation.Recovered(clusters[name])}}
		s.Others = slices.DeleteFunc(slices.Clone(clusters[name].Regions), func(r string) bool { return r == c.Region })
		embedded := node.Config{Dir: filepath.Join(dir, name), Lent: true, Keys: c.Keys, MemoryBudget: embedded.MinMemory, Logger: c.Logger}
		var inv *noderecovery.Inventory
		if err := embedded.Identify(); err == nil {
			inv, s.Err = node.Inspect(embedded)
		} else if !errors.Is(err, os.ErrNotExist) {
			s.Err = err
		}
		inv = cmp.Or(inv, new(noderecovery.Inventory))
		disks := []*noderecovery.Inventory{inv}
		s.addTables(regional, listTables(inv.Catalog, c.Region), node.PlanRecovery(disks, nil), node.BestCopies(disks))
		s.Misplaced = dependsOnNeighbours(inv, c.Region)
		all = append(all, s)
	}
	return all, nil
}

func dependsOnNeighbours(inv *noderecovery.Inventory, region string) bool {
	if inv.Catalog == nil {
		return false
	}
	for _, p := range inv.Catalog.Groups {
		neighbours := slices.DeleteFunc(p.Nodes(), func(id cluster.NodeID) bool { return id == inv.Node || !strings.HasSuffix(string(id), "@"+region) })
		if 2*len(neighbours) >= len(p.Peers) {
			return true
		}
	}
	return false
}
