package process

import (
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/pipeline/function"
	"github.com/roundtabledb/roundtable/region/pipeline/trigger"
)

// minTriggerMemory leaves room for batches of the largest size on the smallest nodes.
const minTriggerMemory = 16 << 20

type triggersService struct {
	service   *trigger.Service
	functions *function.Client
}

func (p *Process) openTriggers() error {
	functions, err := function.New(p.config.Destinations.Functions)
	if err != nil {
		return err
	}
	p.closers = append(p.closers, func() error { functions.Close(); return nil })
	service := trigger.New(trigger.Options{
		Env: p.env, Functions: functions, MemoryBytes: max(p.config.Node.MemoryBudget/8, minTriggerMemory),
	})
	metrics, err := observeTriggers(p.env.Meters, service.Stats)
	if err != nil {
		return err
	}
	p.triggers = triggersService{service: service, functions: functions}
	p.loops, p.closers = append(p.loops, service.Run), append(p.closers, metrics.Unregister)
	return p.openLambda()
}

// Triggers returns the service of event source mappings.
func (p *Process) Triggers() *trigger.Service { return p.triggers.service }

// observeTriggers exports the statistics of event source mappings until the result is unregistered.
func observeTriggers(meters metric.MeterProvider, read func() []trigger.Stats) (metric.Registration, error) {
	meter := meters.Meter("github.com/roundtabledb/roundtable/trigger")
	enabled, enabledErr := meter.Float64ObservableGauge("roundtable.trigger.enabled", metric.WithUnit("{mapping}"),
		metric.WithDescription("1 if the event source mapping is enabled, 0 if it is disabled."))
	lag, lagErr := meter.Float64ObservableGauge("roundtable.trigger.lag", metric.WithUnit("s"),
		metric.WithDescription("Age of the oldest stream record that this node has yet to deliver for the mapping."))
	backlog, backlogErr := meter.Float64ObservableGauge("roundtable.trigger.backlog", metric.WithUnit("{record}"),
		metric.WithDescription("Stream records that this node has yet to deliver for the mapping."))
	held, heldErr := meter.Float64ObservableGauge("roundtable.trigger.held", metric.WithUnit("By"),
		metric.WithDescription("Expired stream records that the fullest partition keeps for the mapping. Beyond 1 GiB the oldest are lost."))
	failing, failingErr := meter.Float64ObservableGauge("roundtable.trigger.failing.shards", metric.WithUnit("{shard}"),
		metric.WithDescription("Shards in which a batch is being retried."))
	invocations, invocationsErr := meter.Int64ObservableCounter("roundtable.trigger.invocations", metric.WithUnit("{invocation}"),
		metric.WithDescription("Invocations of the mapping's function, including failed ones."))
	failures, failuresErr := meter.Int64ObservableCounter("roundtable.trigger.failures", metric.WithUnit("{invocation}"),
		metric.WithDescription("Invocations that failed, wholly or in part, or did not reach the function."))
	delivered, deliveredErr := meter.Int64ObservableCounter("roundtable.trigger.delivered", metric.WithUnit("{record}"),
		metric.WithDescription("Stream records that the function has handled."))
	discarded, discardedErr := meter.Int64ObservableCounter("roundtable.trigger.discarded", metric.WithUnit("{record}"),
		metric.WithDescription("Stream records that were skipped after their retries or their maximum age."))
	lost, lostErr := meter.Int64ObservableCounter("roundtable.trigger.lost", metric.WithUnit("{record}"),
		metric.WithDescription("Stream records that were deleted before the mapping had handled them. Normally 0."))
	if err := errors.Join(enabledErr, lagErr, backlogErr, heldErr, failingErr, invocationsErr, failuresErr, deliveredErr, discardedErr, lostErr); err != nil {
		return nil, fmt.Errorf("trigger metrics: %w", err)
	}
	return meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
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
		return nil
	}, enabled, lag, backlog, held, failing, invocations, failures, delivered, discarded, lost)
}
