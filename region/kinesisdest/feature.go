package kinesisdest

import (
	"github.com/roundtabledb/roundtable/region/internal/metrics"
	"github.com/roundtabledb/roundtable/region/internal/service"
	"github.com/roundtabledb/roundtable/region/pipeline/kinesis"
)

// Feature is Kinesis streaming destinations. It exports the *kinesis.Service.
func Feature(c kinesis.Config) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		s, err := kinesis.New(*env, c)
		if err != nil {
			return service.Service{}, err
		}
		observed, err := s.Observe()
		return service.Service{
			Operations: New(s, env.Tables).Operations(),
			Run:        s.Run,
			Destinations: func() (all []service.Destination) {
				for _, d := range s.Deliveries() {
					all = append(all, service.Destination{Kind: "kinesis", Name: d.Stream, Table: d.Table, Lag: d.Lag, Failing: d.Failing})
				}
				return all
			},
			Metrics:  new(metrics.Set).Adopt(observed.Unregister, err),
			CatchUp:  s.CatchUp,
			HandOver: s.HandOver,
			Close:    s.Close,
			Exports:  []any{s},
		}, nil
	}
}
