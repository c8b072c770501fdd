package trigger

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/systable"
)

// Detach disables all mappings in a copy of a region, and returns them. No Service may be running.
func Detach(ctx context.Context, system *systable.Table) (disabled []Mapping, _ error) {
	for stored, err := range system.All(ctx, space, systable.Range{Before: guardKey}) {
		if err != nil {
			return nil, err
		}
		r, err := decode(stored)
		if err != nil {
			return nil, err
		}
		r.Enabled, r.Problems, r.Version = false, nil, r.Version+1
		if r.State == Enabled {
			r.State, r.StateTransitionReason = Disabled, userAction
		}
		if err := system.Put(ctx, space, r.encode()); err != nil {
			return nil, err
		}
		disabled = append(disabled, r.Mapping)
	}
	return disabled, nil
}
