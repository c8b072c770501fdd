package process

import (
	"maps"
	"slices"
)

// ExtensionTargets returns the X-Amz-Target of every operation that an extension adds.
func (p *Process) ExtensionTargets() []string {
	return slices.Collect(maps.Keys(p.services.Operations.Targets()))
}
