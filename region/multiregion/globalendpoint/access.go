package globalendpoint

import (
	"maps"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// A request of another region's client must be allowed twice: with that region's ARNs, policies and tags, and with this one's.

// homeGuards has the operations that make the first check, by region.
type homeGuards struct {
	mu      sync.Mutex
	targets map[string]awsjson.Targets
}

// authorized returns an operation that authorizes the clients of a region.
func (e *Endpoint) authorized(home, target string) (awsjson.Operation, error) {
	if home == e.env.Region {
		return e.movable[target], nil
	}
	e.homes.mu.Lock()
	defer e.homes.mu.Unlock()
	if e.homes.targets[home] == nil {
		g := e.guard
		guard := &access.Guard{
			Region: home, Account: g.Account, AccountAliases: g.AccountAliases, Needs: g.Needs, Now: g.Now, Unparsed: g.Unparsed,
			Accounts: g.Accounts, AnyAccount: g.AnyAccount, OfMembers: g.OfMembers,
			Tables: &replicas{endpoint: e, home: home, byName: map[string]replica{}},
		}
		targets, err := guard.Operations(e.movable)
		if err != nil {
			return nil, err
		}
		maps.DeleteFunc(e.homes.targets, func(region string, _ awsjson.Targets) bool { return !e.forwarder.Linked(region) })
		e.homes.targets[home] = targets
	}
	return e.homes.targets[home][target], nil
}

// replicas shows tables with the policies and tags that another region has published. It implements access.Tables.
type replicas struct {
	endpoint *Endpoint
	home     string

	mu     sync.Mutex
	byName map[string]replica
}

// replica is the other region's table, as of the record that has the published settings.
type replica struct{ published, table *catalog.Table }

func (rs *replicas) ServingItems(string, string) *catalog.Table { return nil }

func (rs *replicas) Lookup(name string) (*catalog.Table, error) {
	env, state := rs.endpoint.env, rs.endpoint.state()
	t := state.Tables[name]
	if !failover.Moves(t, rs.home, env.Region) {
		return nil, storage.Errorf(storage.Unavailable, "the replicas of table %s have changed", name)
	}
	record, published, err := rs.endpoint.clients.Published(t)
	if err != nil {
		return nil, err
	}
	if !replication.HasProtectionOf(t, rs.home, published) {
		return nil, unavailable("Region %s has not published the policy and tags of table %s, so its clients cannot be authorized in %s.", rs.home, name, env.Region)
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.byName[name].published != record {
		table, err := replication.WithProtectionOf(t, rs.home, published)
		if err != nil {
			return nil, err
		}
		maps.DeleteFunc(rs.byName, func(name string, _ replica) bool { return state.Tables[name] == nil })
		rs.byName[name] = replica{record, table}
	}
	return rs.byName[name].table, nil
}
