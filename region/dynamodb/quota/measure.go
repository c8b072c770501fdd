package quota

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/service"
)

// measureEvery is how long writes go on after the sizes show that an account is full.
const measureEvery = 2 * time.Second

// measurement is the use of the open accounts at one time. It is immutable.
type measurement struct {
	accounts map[string]*accountUse
	// full has the refusal for each account that has reached its quota of bytes.
	full map[string]string
}

type accountUse struct {
	*identity.Account
	use Use
	// tables has the qualified names.
	tables []string
}

// run measures until ctx ends. Without members it has no timer: their first table changes the catalog.
func (s *Service) run(ctx context.Context, env *service.Env) {
	for range loop.Changes(ctx, env.Node().Catalog().Changed) {
		if len(env.Accounts.Members()) > 0 || len(count(states(env, nil))) > 0 {
			break
		}
	}
	var streams streamSizes
	for range loop.Repeats(ctx, measureEvery) {
		s.latest.Store(measure(env, streams.measure(ctx, env.Clusters().Nodes())))
	}
}

func measure(env *service.Env, streamBytes map[string]int64) *measurement {
	m := &measurement{accounts: map[string]*accountUse{}, full: map[string]string{}}
	counts := count(states(env, nil))
	for _, a := range env.Accounts.Members() {
		if !a.Closed {
			m.accounts[a.ID] = &accountUse{Account: a, use: Use{identity.Tables: counts[a.ID][identity.Tables], identity.Partitions: counts[a.ID][identity.Partitions]}}
		}
	}
	for i, n := range env.Clusters().Nodes() {
		state := n.Catalog().State()
		for _, t := range memberTables(state) {
			a := m.accounts[t.Member()]
			if a == nil {
				continue
			}
			a.tables = append(a.tables, t.Name)
			switch {
			case state.Past[t.ID] == t: // only its stream counts
			case i == 0:
				a.use[identity.StoredBytes] += bytesOf(env.Store.IndexSize, t)
			case t.Strong != nil && t.Strong.Witness == env.Region: // the region's catalog does not list it
				a.use[identity.StoredBytes] += bytesOf(n.IndexSize, t)
			}
		}
	}
	for member, a := range m.accounts {
		slices.Sort(a.tables)
		a.tables = slices.Compact(a.tables)
		a.use[identity.StoredBytes] += streamBytes[member]
		if limit, limited := a.Quotas[identity.StoredBytes]; limited && a.use[identity.StoredBytes] >= limit {
			m.full[member] = refusalOf(member, env.Region, limit)
		}
	}
	return m
}

// bytesOf is the size of a table's items and of their entries in secondary indexes, as DescribeTable shows them.
func bytesOf(indexSize func(*catalog.Table, uint16) (items, bytes int64), t *catalog.Table) int64 {
	_, total := indexSize(t, 0)
	for i := range t.Indexes {
		_, bytes := indexSize(t, t.Indexes[i].ID)
		total += bytes
	}
	return total
}
