package detach

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/replication/strong"
)

// Report describes a copy, and what detaching changes.
type Report struct {
	// Deployment is the new name.
	Deployment string         `json:"cluster"`
	Region     string         `json:"region"`
	Node       cluster.NodeID `json:"node"`
	// Nodes and Regions are those of the original that the copy forgets.
	Nodes   []cluster.NodeID `json:"forgottenNodes,omitempty"`
	Regions []string         `json:"unlinkedRegions,omitempty"`
	Tables  []Table          `json:"tables,omitempty"`
	// Missing names the data that the copy lacks.
	Missing []string `json:"missing,omitempty"`
	// Disabled names what is turned off. Only the final report has triggers and integrations.
	Disabled []string `json:"disabled,omitempty"`
}

// Table describes a table of the copy.
type Table struct {
	Name string `json:"name"`
	// Kind is what it is in the original: regional, global or strong.
	Kind string `json:"kind"`
	// Items is always as of the last checkpoint for a strong table.
	Items int64 `json:"items"`
}

func describe(c node.Config, deployment string, disk *recovery.Assessment) (*Report, error) {
	s := disk.Catalog
	r := &Report{Deployment: deployment, Region: disk.Region, Node: disk.Node, Nodes: disk.Others, Regions: otherRegions(s)}
	if err := r.addStrong(c, s); err != nil {
		return nil, err
	}
	partitions := map[string][]recovery.PartitionAssessment{}
	for _, p := range disk.Partitions {
		partitions[p.Table] = append(partitions[p.Table], p)
	}
	for _, name := range s.TableNames() {
		if t := s.Tables[name]; t.Status != catalog.Deleting {
			r.addTable(t, partitions[name])
		}
	}
	if s.IdentityStore != nil {
		r.Disabled = append(r.Disabled, "the IAM API and the stored users, whose keys work again after roundtable iam enable")
	}
	r.count("the system table (triggers, integrations, scaling policies, metrics)", partitions[catalog.SystemTableName])
	slices.SortStableFunc(r.Tables, func(a, b Table) int { return strings.Compare(a.Name, b.Name) })
	return r, nil
}

func (r *Report) addTable(t *catalog.Table, partitions []recovery.PartitionAssessment) {
	if t.PITR != nil {
		r.Disabled = append(r.Disabled, "point-in-time recovery of "+t.Name)
	}
	if d, live := t.LiveKinesis(); live {
		r.Disabled = append(r.Disabled, fmt.Sprintf("Kinesis destination of %s (%s)", t.Name, d.StreamARN))
	}
	for _, d := range t.Kafka {
		if d.Live() {
			r.Disabled = append(r.Disabled, fmt.Sprintf("Kafka destination %s of %s", d.Name, t.Name))
		}
	}
	if t.Loading != nil {
		// It has taken no writes, so nothing is missing.
		r.Disabled = append(r.Disabled, "the unfinished restore or import of "+t.Name+", whose table is deleted")
		return
	}
	// A table whose conversion to a strong one is not committed continues with its own partitions.
	if !t.Local() && (len(partitions) == 0 || slices.ContainsFunc(r.Tables, func(strong Table) bool { return strong.Name == t.Name })) {
		return
	}
	kind := "regional"
	if len(t.Global.Others(r.Region)) > 0 {
		kind = "global"
	}
	if t.Global != nil && t.Status == catalog.Creating {
		r.Missing = append(r.Missing, t.Name+": the replica was still being backfilled, and keeps only the items that it had received")
	}
	r.Tables = append(r.Tables, Table{t.Name, kind, r.count(t.Name, partitions)})
}

// count returns the number of a table's items, and notes the partitions that are not intact.
func (r *Report) count(table string, partitions []recovery.PartitionAssessment) (items int64) {
	var missing, damaged, behind int
	for _, p := range partitions {
		switch items += p.Items; {
		case p.Missing:
			missing++
		case p.Damaged:
			damaged++
		case p.Behind:
			behind++
		}
	}
	note := func(n int, problem string) {
		if n > 0 {
			r.Missing = append(r.Missing, fmt.Sprintf("%s: %d of %d partitions %s", table, n, len(partitions), problem))
		}
	}
	note(missing, "are not on this disk, and become empty")
	note(damaged, "are damaged: items may be missing or outdated, and deleted ones may return")
	note(behind, "were still catching up, and lack recent writes")
	return items
}

func (r *Report) addStrong(c node.Config, s *catalog.State) error {
	c.Region = r.Region
	clusters, err := strong.Inspect(c, s)
	if err != nil {
		return err
	}
	for _, stored := range clusters {
		if stored.Err != nil {
			return fmt.Errorf("read the strong tables: %w; to continue without their items, move %s out of the copy",
				stored.Err, filepath.Join(c.Dir, datadir.EmbeddedDir, stored.Cluster))
		}
		if s.Unions[stored.Cluster] == nil {
			continue // the region had not recorded the cluster yet
		}
		if stored.CatalogDamaged {
			r.Missing = append(r.Missing, "the catalog of the strong tables is damaged: their definitions may be missing or outdated")
		}
		for _, t := range stored.Tables {
			r.addStrongTable(t)
		}
	}
	return nil
}

func (r *Report) addStrongTable(t strong.RecoveryTable) {
	name := cmp.Or(t.Name, "id "+t.ID)
	var partitions []recovery.PartitionAssessment
	for _, c := range t.Copies {
		if c != nil {
			partitions = append(partitions, recovery.PartitionAssessment{Items: c.Items, Damaged: c.Damaged, Behind: c.Behind})
		}
	}
	switch {
	case t.Name == "":
		r.Missing = append(r.Missing, name+": no definition of this strong table was found, so it may be dropped")
	case t.NameTaken:
		r.Missing = append(r.Missing, name+": this strong table appears only once the other table of that name is deleted")
	}
	if len(partitions) < len(t.Copies) { // a range without a copy may be any number of partitions
		r.Missing = append(r.Missing, fmt.Sprintf("%s: this disk has only %d of its partitions, and the others become empty", name, len(partitions)))
	}
	r.Tables = append(r.Tables, Table{name, "strong", r.count(name, partitions)})
}
