package checklist

import (
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/restore"
)

// minZones is the number of nodes and of zones with which a quorum survives the loss of any one.
const minZones = 3

// scratchTag, with the value true, exempts a table from the checks.
const scratchTag = "roundtable:scratch"

// checkRegion returns the findings about the region's nodes as a whole, and about its tables.
func checkRegion(state *catalog.State, region string) (f findings) {
	var nodes int
	var withoutZone []cluster.NodeID
	zones := map[string]bool{}
	for _, id := range state.NodeIDs() {
		nodes++
		if zone := state.Nodes[id].Zone; zone != "" {
			zones[zone] = true
		} else {
			withoutZone = append(withoutZone, id)
		}
	}
	f.addIf(nodes < minZones, "nodes", fmt.Sprintf("the region has only %d of at least %d nodes", nodes, minZones),
		"add nodes; see roundtable init --help")
	if len(withoutZone) > 0 {
		f = append(f, Finding{Check: "zones", Nodes: withoutZone, Problem: "the node has no zone", Remedy: "set zone to the node's rack or availability zone"})
	} else {
		f.addIf(nodes >= minZones && len(zones) < minZones, "zones", fmt.Sprintf("the nodes are in only %d of at least %d zones", len(zones), minZones),
			"add nodes in other zones, so that the loss of one cannot take a quorum")
	}
	for _, name := range state.TableNames() {
		f.checkTable(state.Tables[name], region)
	}
	return f
}

func (f *findings) checkTable(t *catalog.Table, region string) {
	witness := t.Strong != nil && !slices.Contains(t.Strong.Regions, region)
	if t.Status == catalog.Deleting || witness || restore.IsDrill(t) || t.Tags[scratchTag] == "true" {
		return
	}
	protected := t.DeletionProtection || t.Strong != nil && slices.Contains(t.Strong.Protected, region)
	run := "run"
	if t.Member() != "" {
		run = "in account " + t.Member() + ", run"
	}
	f.addIf(t.PITR == nil, "pitr", "table "+t.Name+" has no point-in-time recovery",
		run+" aws dynamodb update-continuous-backups --table-name "+t.ShortName()+" --point-in-time-recovery-specification PointInTimeRecoveryEnabled=true")
	f.addIf(!protected, "deletion-protection", "table "+t.Name+" has no deletion protection",
		run+" aws dynamodb update-table --table-name "+t.ShortName()+" --deletion-protection-enabled")
}
