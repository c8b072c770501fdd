package sdk

import (
	"context"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// NewMerge creates a global table with attribute-level merge, and returns the application for it.
func NewMerge(ctx context.Context, regions []*local.Region, table string) (*traffic.Merge, error) {
	all, err := endpointsOf(ctx, regions)
	if err != nil {
		return nil, err
	}
	m := &traffic.Merge{Table: table, Regions: all.regions(), Call: all.call}
	if err := m.CreateTable(ctx, true); err != nil {
		return nil, err
	}
	return m, AddReplicas(ctx, regions, table)
}
