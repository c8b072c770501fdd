package node

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/split"
)

func (n assembler) wireSplitter() {
	n.Splitter = split.New(split.Options{
		Catalog:   n.catalog,
		Quotas:    n.config.Quotas,
		Host:      n.host,
		Transport: n.transport,
		Now:       n.clock.Now,
		Budget:    n.BackgroundBudget(),
		WALWritten: func() float64 {
			s := n.log.Stats()
			return float64(s.BytesWritten) / float64(max(1, s.BudgetBytes))
		},
		Go:     n.task,
		Events: n.emit,
		Logger: n.logger,
	})
	split.KeyMethod.Handle(n.transport, n.Splitter.ServeKey)
	split.ReadyMethod.Handle(n.transport, n.Splitter.ServeReady)
	n.host.OnLeader(func(id cluster.GroupID, leads bool, _ uint64) {
		// The splitter checks all groups, so it is woken only for those with a split on record.
		if p := n.catalog.State().Groups[id]; leads && p != nil && p.Split != nil {
			n.Splitter.Wake()
		}
	})
}
