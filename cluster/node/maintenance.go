package node

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/maintenance"
	"github.com/roundtabledb/roundtable/storage/command"
)

func (n *Node) newMaintenance() *maintenance.Scheduler {
	s := maintenance.New(maintenance.Options{
		Catalog:       n.catalog,
		Group:         func(id cluster.GroupID) (maintenance.Group, bool) { return n.Peer(id) },
		Execute:       n.dispatcher.ExecuteAll,
		ResolveLocks:  n.router.Recover,
		AdmitBackfill: n.AdmitBackfill,
		Expired:       n.config.Expired,
		Now:           n.clock.Now,
		Passed:        n.expiryTime,
		ExpiryLag:     n.expiryLag,
		Budget:        n.BackgroundBudget(),
		CrossRegion:   n.config.Group.CrossRegion,
		Logger:        n.logger,
	})
	n.host.OnLeader(func(id cluster.GroupID, leads bool, _ uint64) {
		if leads {
			s.Elected(id)
		}
	})
	return s
}

// expiryTime is the time up to which a table's items may expire now.
func (n *Node) expiryTime(t *catalog.Table) (_ time.Time, whyNot string) {
	if n.config.HoldExpiry != nil && n.config.HoldExpiry(t) {
		return time.Time{}, "the replica may be outdated"
	}
	return n.time.passed(t)
}

func (n *Node) expiryLag(table string) time.Duration {
	if n.config.ExpiryLag == nil || n.config.Lent {
		return 0
	}
	return n.config.ExpiryLag(table)
}

// ApplySettings returns nil once every partition of a table has committed the table's settings.
// After that, no item expires in this region under an earlier TTL setting.
func (n *Node) ApplySettings(ctx context.Context, table *catalog.Table) error {
	return n.maintenance.ApplySettings(ctx, table)
}

// ExpireNow starts the expiry and trimming that are due at a time, without waiting for the next poll.
// It returns the tables that need another call, among those of which this node leads a partition.
func (n *Node) ExpireNow(ctx context.Context, at time.Time) (pending []string) {
	return n.maintenance.ExpireNow(ctx, at)
}

// Purge deletes stream or conflict records of an existing or deleted table before their retention
// ends. If more is set, the deadline passed first and another call continues.
func (n *Node) Purge(ctx context.Context, table *catalog.Table, req command.TrimRequest, deadline time.Time) (deleted uint64, more bool, err error) {
	return n.maintenance.Purge(ctx, table, req, deadline)
}
