package iam

import (
	"slices"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// RequireSharedVersion fails unless all other regions that share the store are known to have a cluster version. Any
// such region has version 12, and reports version 13 by its mark in the store.
func (s *Service) RequireSharedVersion(stored *identity.Directory, version command.ClusterVersion, feature string) error {
	record := s.record()
	if record == nil || version <= command.MinVersion {
		return nil
	}
	for _, region := range s.env.LinkedRegions() {
		if slices.Contains(record.SharedWith, region) && stored.ByID(identity.BoundMark(region).ID()) == nil {
			return storage.Validationf("%s requires cluster version %d in all regions that share the users, and region %s has not reported it. "+
				"Upgrade that region, and run roundtable upgrade finalize there.", feature, version, region)
		}
	}
	return nil
}
