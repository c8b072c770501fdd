package host

import (
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// predatesFences reports whether a partition's last entry is of a cluster version without fences. A recovery
// appends its entry by the same rules, and so cannot fence such a partition.
func predatesFences(m layout.Meta) bool { return m.ClusterVersion < command.VersionFences }
