package quota

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/dustin/go-humanize"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/usage"
)

// nearShare is the share of a quota from which its use is a problem.
const nearShare = 0.8

// measured lists the quotas of a Use, with what happens at each.
var measured = []struct {
	quota  identity.Quota
	effect string
}{
	{identity.StoredBytes, "it can only read and delete"},
	{identity.Tables, "it cannot create tables"},
	{identity.Partitions, "it cannot create tables, and its splits and new partitioned indexes wait"},
}

// Feature measures the use of the accounts, and exports s.
func (s *Service) Feature(env *service.Env) (service.Service, error) {
	return service.Service{
		Prepare:  func(context.Context) { s.env.Store(env) },
		Run:      func(ctx context.Context) { s.run(ctx, env) },
		Observer: s, Problems: s.problems, Metrics: s.observe(env.Meters), Exports: []any{s},
	}, nil
}

func (s *Service) accounts() map[string]*accountUse {
	if m := s.latest.Load(); m != nil {
		return m.accounts
	}
	return nil
}

// problems names only an account's own tables, which decide who sees the problem.
func (s *Service) problems(l *problem.List) {
	accounts := s.accounts()
	for _, member := range slices.Sorted(maps.Keys(accounts)) {
		a := accounts[member]
		for _, m := range measured {
			used := a.use[m.quota]
			limit, limited := a.Quotas[m.quota]
			if !limited || len(a.tables) == 0 || float64(used) < nearShare*float64(limit) {
				continue
			}
			code, state := problem.QuotaNear, "is near its quota of "+string(m.quota)
			if used >= limit {
				code, state = problem.QuotaReached, fmt.Sprintf("has reached its quota of %s, so %s", m.quota, m.effect)
			}
			l.Add(code, problem.Subject{Kind: string(m.quota)}, "account %s (%s) %s", a.Name, a.ID, state).
				Tables(a.tables...).Detail(amount(used) + " of " + amount(limit))
		}
	}
}

func amount(n int64) string { return humanize.Comma(n) }

// units counts halves of capacity units, which are the smallest amount.
type units struct{ reads, writes atomic.Int64 }

// WantsKeys implements usage.Observer.
func (s *Service) WantsKeys(*catalog.Table) bool { return false }

// Observe implements usage.Observer.
func (s *Service) Observe(r *usage.Request) {
	for i := range r.Accesses {
		a := &r.Accesses[i]
		member := a.Table.Member()
		if member == "" {
			continue
		}
		if u := s.unitsOf(member); a.Write {
			u.writes.Add(int64(2 * a.Units))
		} else {
			u.reads.Add(int64(2 * a.Units))
		}
	}
}

func (s *Service) unitsOf(member string) *units {
	u, ok := s.consumed.Load(member)
	if !ok {
		u, _ = s.consumed.LoadOrStore(member, new(units))
	}
	return u.(*units)
}

func (s *Service) observe(meters metric.MeterProvider) *metrics.Set {
	m := metrics.NewSet(meters, "node")
	limit := m.IntGauge("roundtable.account.quota.limit", "", "A member account's quota in this region: bytes, tables, partitions, read-units or write-units. Absent if it is unlimited.")
	used := m.IntGauge("roundtable.account.quota.used", "", "A member account's bytes, tables or partitions in this region. Every node reports the whole.")
	consumed := m.FloatCounter("roundtable.account.quota.consumed", "{unit}", "The read-units or write-units that a member account's tables have consumed through this node.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		for member, a := range s.accounts() {
			for q, n := range a.Quotas {
				o.ObserveInt64(limit, n, labels(member, q))
			}
			for _, each := range measured {
				o.ObserveInt64(used, a.use[each.quota], labels(member, each.quota))
			}
			u := s.unitsOf(member)
			o.ObserveFloat64(consumed, float64(u.reads.Load())/2, labels(member, identity.ReadUnits))
			o.ObserveFloat64(consumed, float64(u.writes.Load())/2, labels(member, identity.WriteUnits))
		}
	})
}

func labels(member string, q identity.Quota) metric.MeasurementOption {
	return metric.WithAttributes(attribute.String("account", member), attribute.String("quota", string(q)))
}
