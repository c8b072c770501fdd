package tables

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

const writeRegionsFeature = "The tag " + catalog.WriteRegionsTag

// checkWriteRegions checks the write regions among the tags that t is to get. t is nil for a new
// table, whose write regions may all be added later.
func (a *Control) checkWriteRegions(t *catalog.Table, tags map[string]string) error {
	value, tagged := tags[catalog.WriteRegionsTag]
	regions := strings.Fields(value)
	const invalidValue = "The Tag Value provided is invalid, Value: %s: "
	switch {
	case !tagged:
		return nil
	case t != nil && t.Tags[catalog.WriteRegionsTag] == value:
		return nil // Terraform repeats it in each new replica
	case t != nil && t.Strong != nil:
		return withStrong(writeRegionsFeature)
	}
	for _, region := range regions {
		if region != a.region && (a.replicas == nil || !a.replicas.Linked(region)) {
			return awsjson.Validationf(invalidValue+"%s is neither this region nor linked to it", value, region)
		}
	}
	serves := func(region string) bool {
		if t.Global == nil {
			return region == a.region
		}
		return t.Global.Members[region].Serving()
	}
	if t != nil && !slices.ContainsFunc(regions, serves) {
		return awsjson.Validationf(invalidValue+"none of these regions has an ACTIVE replica of table %s", value, t.Name)
	}
	return nil
}
