package quota

import (
	"context"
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
	for range loop.Repeats(ctx, measureEvery) {
		s.latest.Store(measure(env))
	}
}

func measure(env *service.Env) *measurement {
	m := &measurement{accounts: map[string]*accountUse{}, full: map[string]string{}}
	catalogs := states(env, nil)
	counts := count(catalogs)
	for _, a := range env.Accounts.Members() {
		if !a.Closed {
			m.accounts[a.ID] = &accountUse{Account: a, use: Use{identity.Tables: counts[a.ID][identity.Tables], identity.Partitions: counts[a.ID][identity.Partitions]}}
		}
	}
	for _, t := range catalogs[0].Tables {
		if a := m.accounts[t.Member()]; a != nil {
			a.use[identity.StoredBytes] += bytesOf(env, t)
			a.tables = append(a.tables, t.Name)
		}
	}
	for member, a := range m.accounts {
		if limit, limited := a.Quotas[identity.StoredBytes]; limited && a.use[identity.StoredBytes] >= limit {
			m.full[member] = refusalOf(member, env.Region, limit)
		}
	}
	return m
}

// bytesOf is the size of a table's items and of their entries in secondary indexes, as DescribeTable shows them.
func bytesOf(env *service.Env, t *catalog.Table) int64 {
	_, total := env.Store.TableSize(t)
	for i := range t.Indexes {
		_, bytes := env.Store.IndexSize(t, t.Indexes[i].ID)
		total += bytes
	}
	return total
}
