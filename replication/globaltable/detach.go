package globaltable

import (
	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Detach changes the record of a replica in a copy of a region to that of a regional table, whether
// or not the replica is complete. The region's table job then makes it ACTIVE.
func Detach(t *catalog.Table, region string, nowMillis int64) {
	t.Global = alone(t.Global, uuid.NewString(), region, nowMillis)
	t.Paused, t.Parting, t.Partial, t.Disassociable = nil, false, false, false
	t.PendingPITRDays = 0
	delete(t.Tags, divergedTag)
	delete(t.Tags, catalog.WriteRegionsTag)
	delete(t.Global.Each, tagSetting+catalog.WriteRegionsTag)
}
