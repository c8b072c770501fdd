package process

import "github.com/roundtabledb/roundtable/replication/union"

// RoutingStore lets tests send requests with outdated table records.
func (p *Process) RoutingStore() *union.Store { return p.store.Store }
