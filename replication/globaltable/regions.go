package globaltable

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/duty"
)

// remotes returns the linked regions, in order.
func (m *Manager) remotes() []string {
	if m.options.LinkedRegions != nil {
		return m.options.LinkedRegions()
	}
	return m.options.Remotes
}

// exchangeWithAll runs one metadata exchange for each linked region, until ctx ends.
func (m *Manager) exchangeWithAll(ctx context.Context) {
	var exchanges duty.Workers[string, struct{}]
	defer exchanges.Wait()
	for range duty.Changes(ctx, m.options.Catalog.Changed) {
		exchanges.Sync(ctx, slices.Values(m.remotes()), m.tell)
	}
}
