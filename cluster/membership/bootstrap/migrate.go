package bootstrap

import (
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// checkMigration keeps a new node from migrating the region that it joins. Its empty directory has passed no
// check, so it would override a hold, and shut out the nodes that run a release before 1.0.0.
func checkMigration(s *catalog.State, self *catalog.Node, f datadir.Record) error {
	outdated := s.NodesBelow(command.MinVersion)
	if !s.Region.Migrating || s.Nodes[self.ID] != nil || len(f.InitialMembers) > 0 || len(outdated) == 0 {
		return nil
	}
	return storage.Validationf("node %s cannot join below cluster version %d, which these nodes do not offer: %s. Upgrade them and finalize that first",
		self.ID, command.MinVersion, strings.Join(outdated, ", "))
}
