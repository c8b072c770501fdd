package process

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// ExtensionTargets returns the X-Amz-Target of every operation that an extension adds.
func (p *Process) ExtensionTargets() []string {
	return slices.Collect(maps.Keys(p.services.Operations.Targets()))
}

// FeatureRoutes returns the routes that features add to the operations port.
func (p *Process) FeatureRoutes() []opsguard.Route { return p.services.Routes }
