package zeroetl

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
)

// Detach disables all integrations in a copy of a region, and describes them. Each gets a new
// ID, so that it can neither take over nor drop the original's target. No Service may be running.
func Detach(ctx context.Context, system *systable.Table) (disabled []string, _ error) {
	for r, err := range system.All(ctx, space, systable.Range{}) {
		if err != nil {
			return nil, err
		}
		i, err := decode[Integration](r.Value)
		if err != nil {
			return nil, err
		}
		i.Target.Owner, i.Status, i.Node, i.LeaseExpires = newID(), Status{State: Disabled}, "", time.Time{}
		if err := system.Put(ctx, space, systable.Record{Key: r.Key, Value: encode(i)}); err != nil {
			return nil, err
		}
		disabled = append(disabled, "integration "+i.Name)
	}
	return disabled, nil
}
