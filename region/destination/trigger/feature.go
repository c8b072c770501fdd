package trigger

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/destination/trigger/function"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// minTriggerMemory leaves room for batches of the largest size on the smallest nodes.
const minTriggerMemory = 16 << 20

var codeNearLimit = problem.Define("trigger_near_limit", "troubleshooting.md#roundtabletriggernearlimit", "Fix, enable or delete the trigger. Records are dropped at 1 GiB.")

// Driver returns the driver of triggers. Its feature exports the *Service.
func (c *Config) Driver() destination.Driver {
	functions := function.Config(*c)
	return destination.Driver{
		Name: "trigger", Feature: feature(functions), Flags: c.flags(), Space: space, Detach: Detach,
		Check: func() error {
			_, err := function.NewClient(functions)
			return err
		},
		Settings: func() map[string][]string {
			return map[string][]string{"function": functions.Names(), "lambda-endpoint": {fmt.Sprint(functions.Endpoint != "")}}
		},
		Alert: func(d status.Destination, a *destination.Alert) { a.Subject.Mapping = d.Name },
	}
}

func feature(c function.Config) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		functions, err := function.NewClient(c)
		if err != nil {
			return service.Service{}, err
		}
		s := New(Options{Env: *env, Functions: functions, MemoryBytes: max(env.NodeMemory/8, minTriggerMemory)})
		api := NewAPI(APIOptions{
			Region: env.Region, Account: env.Account, AccountAliases: env.AccountAliases,
			Triggers: s, Lookup: env.Node().Lookup, Refresh: env.Node().Catalog().Refresh,
		})
		return service.Service{
			Operations: api.Operations(),
			Routes:     api.Routes(),
			Run:        s.Run,
			Destinations: func() (all []status.Destination) {
				for _, m := range s.Stats() {
					if m.Enabled {
						all = append(all, status.Destination{Kind: "trigger", Name: m.UUID, Table: m.Table, Lag: m.Lag, Failing: m.Failing})
					}
				}
				return all
			},
			Problems: func(l *problem.List) {
				for _, m := range s.Stats() {
					if m.HeldBytes > 256<<20 {
						l.Add(codeNearLimit, problem.Subject{Mapping: m.UUID}, "a partition keeps over 256 MiB of expired records for trigger %s", m.UUID).Tables(m.Table)
					}
				}
			},
			Metrics: observeTriggers(env.Meters, s.Stats),
			Close:   func() error { functions.Close(); return nil },
			Exports: []any{s, restoreKind(env, s)},
		}, nil
	}
}

// observeTriggers exports the statistics of event source mappings.
func observeTriggers(meters metric.MeterProvider, read func() []Stats) *metrics.Set {
	m := metrics.NewSet(meters, "trigger")
	enabled := m.FloatGauge("roundtable.trigger.enabled", "{mapping}", "1 if the event source mapping is enabled, 0 if it is disabled.")
	lag := m.FloatGauge("roundtable.trigger.lag", "s", "Age of the oldest stream record that this node has yet to deliver for the mapping.")
	backlog := m.FloatGauge("roundtable.trigger.backlog", "{record}", "Stream records that this node has yet to deliver for the mapping.")
	held := m.FloatGauge("roundtable.trigger.held", "By", "Expired stream records that the fullest partition keeps for the mapping. Beyond 1 GiB the oldest are lost.")
	failing := m.FloatGauge("roundtable.trigger.failing.shards", "{shard}", "Shards in which a batch is being retried.")
	invocations := m.IntCounter("roundtable.trigger.invocations", "{invocation}", "Invocations of the mapping's function, including failed ones.")
	failures := m.IntCounter("roundtable.trigger.failures", "{invocation}", "Invocations that failed, wholly or in part, or did not reach the function.")
	delivered := m.IntCounter("roundtable.trigger.delivered", "{record}", "Stream records that the function has handled.")
	discarded := m.IntCounter("roundtable.trigger.discarded", "{record}", "Stream records that were skipped after their retries or their maximum age.")
	lost := m.IntCounter("roundtable.trigger.lost", "{record}", "Stream records that were deleted before the mapping had handled them. Normally 0.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		for _, s := range read() {
			mapping := metric.WithAttributes(attribute.String("mapping", s.UUID), attribute.String("table", s.Table))
			o.ObserveFloat64(enabled, map[bool]float64{true: 1}[s.Enabled], mapping)
			o.ObserveFloat64(lag, s.Lag.Seconds(), mapping)
			o.ObserveFloat64(backlog, float64(s.Backlog), mapping)
			o.ObserveFloat64(held, float64(s.HeldBytes), mapping)
			o.ObserveFloat64(failing, float64(s.FailingShards), mapping)
			o.ObserveInt64(invocations, int64(s.Invocations), mapping)
			o.ObserveInt64(failures, int64(s.Failures), mapping)
			o.ObserveInt64(delivered, int64(s.Delivered), mapping)
			o.ObserveInt64(discarded, int64(s.Discarded), mapping)
			o.ObserveInt64(lost, int64(s.Lost), mapping)
		}
	})
}
