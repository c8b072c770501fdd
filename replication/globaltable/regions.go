package globaltable

import (
	"context"
	"slices"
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
	running := map[string]context.CancelFunc{}
	for {
		changed := m.options.Catalog.Changed()
		remotes := m.remotes()
		for region, stop := range running {
			if !slices.Contains(remotes, region) {
				stop()
				delete(running, region)
			}
		}
		for _, region := range remotes {
			if running[region] == nil {
				ctx, stop := context.WithCancel(ctx)
				running[region] = stop
				m.tasks.Go(func() { m.tell(ctx, region) })
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
