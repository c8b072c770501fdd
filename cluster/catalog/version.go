package catalog

import (
	"strings"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// NodesBelow lists, in order, the nodes whose binary does not support a cluster version.
func (s *State) NodesBelow(level command.Level) []string {
	var ids []string
	for _, id := range s.NodeIDs() {
		if max(s.Nodes[id].Level, command.FirstLevel) < level {
			ids = append(ids, string(id))
		}
	}
	return ids
}

// RequireLevel returns nil if the cluster version is at least level. Otherwise it returns the
// error of RequireUpgrade, or a retryable one if all nodes are upgraded and the version is
// about to rise. feature is the subject of the message, such as "Pausing replication".
func (s *State) RequireLevel(level command.Level, feature string) error {
	if err := s.RequireUpgrade(level, feature); err != nil || s.Region.Level >= level {
		return err
	}
	return storage.Errorf(storage.Unavailable, "%s requires cluster version %d, which is being enabled. Try again.", feature, level)
}

// RequireUpgrade returns a Validation error that names the nodes that keep the cluster version
// below level, or nil if there are none. SDKs do not retry it: only an operator can help.
func (s *State) RequireUpgrade(level command.Level, feature string) error {
	if s.Region.Level >= level {
		return nil
	}
	outdated := s.NodesBelow(level)
	if len(outdated) == 0 {
		return nil
	}
	return storage.Validationf("%s requires cluster version %d, but region %s is at version %d. Upgrade these nodes: %s.",
		feature, level, s.Nodes[s.NodeIDs()[0]].Region, max(s.Region.Level, command.FirstLevel), strings.Join(outdated, ", "))
}
