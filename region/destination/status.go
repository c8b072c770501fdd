package destination

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Status is a live destination, with this node's share of its progress.
type Status struct {
	Table *catalog.Table
	catalog.Delivery
	Progress
}

// Statuses lists the live destinations. It reads only memory.
func (m *Manager) Statuses() (all []Status) {
	unsent := m.attempts.byConsumer(m.env.Node().Now())
	for t := range Tables(m.catalog().State()) {
		for _, d := range m.live(t) {
			all = append(all, Status{t, d, unsent[m.Consumer(d.ID)]})
		}
	}
	return all
}

// Deliveries returns this node's rows of the region's status.
func (m *Manager) Deliveries() (all []status.Destination) {
	for _, s := range m.Statuses() {
		row := status.Destination{Kind: m.kind.Consumer, Table: s.Table.Name, Lag: s.Lag, Failing: s.Err != nil}
		if m.kind.Describe(s, &row) {
			all = append(all, row)
		}
	}
	return all
}

// Lag returns the age of the oldest change that this node is trying to send.
func (m *Manager) Lag() (worst time.Duration) {
	for _, p := range m.attempts.byConsumer(m.env.Node().Now()) {
		worst = max(worst, p.Lag)
	}
	return worst
}
