package process

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams"
)

// AllTargets returns the X-Amz-Target of every operation.
func (p *Process) AllTargets() []string {
	all := slices.Concat(items.New(nil, p.home()).Operations(), p.control.Operations(), p.services.Operations, streams.New(streams.Options{}).Operations())
	return slices.Sorted(maps.Keys(all.Targets()))
}

// AllRoutes returns the route table of the operations port.
func (p *Process) AllRoutes() []opsguard.Route {
	return p.server.admin.Handler().(*opsguard.Guard).Routes()
}
