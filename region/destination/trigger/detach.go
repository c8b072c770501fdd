package trigger

import (
	"context"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/systable"
)

// Detach disables all mappings in a copy of a region, and describes them. No Service may be running.
func Detach(ctx context.Context, system *systable.Table) (disabled []string, _ error) {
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
		disabled = append(disabled, fmt.Sprintf("trigger %s (%s)", r.UUID, r.Function))
	}
	return disabled, nil
}
