package lab

import (
	"context"
	"slices"

	"gopkg.in/yaml.v3"
)

// strongRegions is how many regions a strong table has.
const strongRegions = 3

func (t *Table) readConsistency(n *yaml.Node) error {
	if t.strong = n.Value == "strong"; !t.strong && n.Value != "eventual" {
		return errorAt(n, "the consistency is eventual or strong")
	}
	return nil
}

func (s *Scenario) hasStrongTable() bool {
	return slices.ContainsFunc(s.Tables, func(t *Table) bool { return t.strong })
}

// makeStrong converts an empty table of the first region.
func (r *replay) makeStrong(ctx context.Context, t *Table) error {
	if err := r.awaitTable(ctx, t, 1); err != nil {
		return err
	}
	var replicas []object
	for _, g := range r.regions[1:] {
		replicas = append(replicas, object{"Create": object{"RegionName": g.name}})
	}
	request := object{"TableName": t.Name, "MultiRegionConsistency": "STRONG", "ReplicaUpdates": replicas}
	if err := r.regions[0].send(ctx, "UpdateTable", request, nil); err != nil {
		return err
	}
	return r.awaitTable(ctx, t, len(r.regions))
}

// serves reports whether a region can read a table consistently. A strong table needs a quorum for that.
func (r *replay) serves(g *region, t *Table) bool {
	return !g.stopped && (!t.strong || !g.isolated && len(r.connected()) > strongRegions/2)
}
