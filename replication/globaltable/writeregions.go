package globaltable

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
)

// keepWriteRegion refuses to remove the last replica that accepts writes.
func keepWriteRegion(t *catalog.Table, leaving string) error {
	writers := t.WriteRegions()
	stays := func(region string) bool { return region != leaving && t.Global.Members[region].Serving() }
	if !slices.Contains(writers, leaving) || slices.ContainsFunc(writers, stays) {
		return nil
	}
	return storage.Validationf("Region %s has the last replica of table %s that accepts writes. Change or remove the tag %s first.",
		leaving, t.Name, catalog.WriteRegionsTag)
}

// checkWriteRegionRemains refuses a new replica of a table whose write regions were all removed. If
// it is the second one, the outdated tag would take effect again and stop all writes.
func checkWriteRegionRemains(t *catalog.Table) error {
	if t.Global == nil {
		return nil
	}
	var gone []string
	for region := range strings.FieldsSeq(t.Tags[catalog.WriteRegionsTag]) {
		if member, added := t.Global.Members[region]; member.Present {
			return nil
		} else if added {
			gone = append(gone, region)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	return storage.Validationf("Table %s no longer has a replica in its write regions [%s]. Change or remove the tag %s first.",
		t.Name, strings.Join(gone, ", "), catalog.WriteRegionsTag)
}
