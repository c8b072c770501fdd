package process

import "github.com/roundtabledb/roundtable/replication/strong"

// RoutingStore lets tests send requests with outdated table records.
func (p *Process) RoutingStore() *strong.Store { return p.store.Store }
