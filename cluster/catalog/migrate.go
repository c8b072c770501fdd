package catalog

import "github.com/roundtabledb/roundtable/storage/command"

// unrecordedVersion is what a node supports whose record has no cluster version.
const unrecordedVersion = command.V1

// migrated returns a stored record with a cluster version that this release can write.
func (r Region) migrated() Region {
	r.Migrating, r.Level = r.Level < command.MinVersion, max(r.Level, command.MinVersion)
	return r
}
