package version

import (
	"context"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Hold keeps the cluster version from rising until Finalize.
func (vm *Manager) Hold(ctx context.Context) error {
	return vm.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		if !t.State().VersionHeld {
			t.HoldVersion()
		}
		return nil
	})
}

// Finalize ends a hold and raises the cluster version in one step. running has the versions that
// the nodes that answer support. Their records are not enough: a node that is down may be in the
// middle of a rollback, and its older binary could never join again.
func (vm *Manager) Finalize(ctx context.Context, running map[cluster.NodeID]command.ClusterVersion) error {
	return vm.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		s := t.State()
		newest := s.Region.Level
		for id, node := range s.Nodes {
			if clusterVersion, ok := running[id]; ok {
				newest = max(newest, clusterVersion)
			} else {
				newest = max(newest, node.Supports())
			}
		}
		if newest > s.Region.Level {
			if err := checkUpgraded(s, running, newest); err != nil {
				return err
			}
		}
		if s.VersionHeld || newest > s.Region.Level && vm.opts.Identity.BootstrapComplete(s) {
			t.ReleaseVersion(newest)
		}
		return nil
	})
}

// checkUpgraded returns an error unless all nodes run and are registered with a binary that supports clusterVersion.
func checkUpgraded(s *catalog.State, running map[cluster.NodeID]command.ClusterVersion, clusterVersion command.ClusterVersion) error {
	var down, outdated, problems []string
	for _, id := range s.NodeIDs() {
		if supported, ok := running[id]; !ok {
			down = append(down, string(id))
		} else if min(supported, s.Nodes[id].Supports()) < clusterVersion {
			outdated = append(outdated, string(id))
		}
	}
	if len(outdated) > 0 {
		problems = append(problems, "upgrade these nodes: "+strings.Join(outdated, ", "))
	}
	if len(down) > 0 {
		problems = append(problems, "start or remove these nodes, which do not answer: "+strings.Join(down, ", "))
	}
	if len(problems) > 0 {
		return storage.Validationf("cannot raise the cluster version to %d: %s", clusterVersion, strings.Join(problems, "; "))
	}
	return nil
}
