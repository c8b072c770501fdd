package node

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/table/maintenance"
)

func (n assembler) newMaintenance() *maintenance.Scheduler {
	s := maintenance.New(maintenance.Options{
		Catalog:       n.catalog,
		Group:         func(id cluster.GroupID) (maintenance.Group, bool) { return n.Peer(id) },
		Execute:       n.Dispatcher.ExecuteAll,
		ResolveLocks:  n.router.Recover,
		AdmitBackfill: n.AdmitBackfill,
		Expired:       n.config.Expired,
		Now:           n.clock.Now,
		Passed:        n.expiryTime,
		ExpiryLag:     n.config.expiryLag,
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

func (c *Config) expiryLag(table string) time.Duration {
	if c.ExpiryLag == nil || c.Lent {
		return 0
	}
	return c.ExpiryLag(table)
}
