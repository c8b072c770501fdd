// Package metrics declares the metrics that a feature reads at each scrape. The manual's reference
// is generated from these declarations, so names, units and help texts must be string literals.
package metrics

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/embedded"
)

// Set is the metrics of one feature. It collects errors, so that only Err has to be checked.
type Set struct {
	embedded.Registration

	meter metric.Meter
	// declared is the instruments that have no callback yet.
	declared   []metric.Observable
	unregister []func() error
	err        error
}

// NewSet returns an empty set. scope is the last element of its instrumentation scope.
func NewSet(meters metric.MeterProvider, scope string) *Set {
	return &Set{meter: meters.Meter("github.com/roundtabledb/roundtable/" + scope)}
}

func declare[I metric.Observable, O any](s *Set, create func(string, ...O) (I, error), name, unit, help string) I {
	instrument, err := create(name, metric.WithUnit(unit).(O), metric.WithDescription(help).(O))
	s.declared, s.err = append(s.declared, instrument), errors.Join(s.err, err)
	return instrument
}

// IntGauge declares a gauge.
func (s *Set) IntGauge(name, unit, help string) metric.Int64Observable {
	return declare(s, s.meter.Int64ObservableGauge, name, unit, help)
}

// FloatGauge declares a gauge.
func (s *Set) FloatGauge(name, unit, help string) metric.Float64Observable {
	return declare(s, s.meter.Float64ObservableGauge, name, unit, help)
}

// IntCounter declares a counter.
func (s *Set) IntCounter(name, unit, help string) metric.Int64Observable {
	return declare(s, s.meter.Int64ObservableCounter, name, unit, help)
}

// FloatCounter declares a counter.
func (s *Set) FloatCounter(name, unit, help string) metric.Float64Observable {
	return declare(s, s.meter.Float64ObservableCounter, name, unit, help)
}

// OnScrape registers the callback of the metrics declared since the previous call.
func (s *Set) OnScrape(observe func(context.Context, metric.Observer)) *Set {
	declared := s.declared
	s.declared = nil
	r, err := s.meter.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		observe(ctx, o)
		return nil
	}, declared...)
	return s.Adopt(func() error { return r.Unregister() }, err)
}

// Adopt takes the result of registering metrics in another way.
func (s *Set) Adopt(unregister func() error, err error) *Set {
	if s.err = errors.Join(s.err, err); err == nil {
		s.unregister = append(s.unregister, unregister)
	}
	return s
}

// Err returns the errors of all declarations.
func (s *Set) Err() error { return s.err }

// Unregister ends the callbacks.
func (s *Set) Unregister() (err error) {
	for _, unregister := range s.unregister {
		err = errors.Join(err, unregister())
	}
	return err
}

// Bool returns 1 for true and 0 for false.
func Bool(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
