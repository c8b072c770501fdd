// Package certificates checks a node's TLS certificates against the other nodes, and reports their problems
// in the status and as a metric.
package certificates

import (
	"context"
	"maps"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Feature takes the certificates for other nodes and for clients, of which either may be nil.
func Feature(peers *certs.Peers, api *certs.Reloader, targets func() []certs.Target, dial certs.Dialer) service.Feature {
	problems := func() []certs.Problem {
		if peers.Uses(api) {
			return peers.Problems()
		}
		return append(peers.Problems(), api.Problems()...)
	}
	return func(env *service.Env) (service.Service, error) {
		return service.Service{
			Run:     func(ctx context.Context) { peers.Watch(ctx, targets, dial) },
			Status:  service.NewSection("certificateProblems", problems, merge),
			Metrics: observe(env.Meters, problems),
		}, nil
	}
}

func merge(reports map[cluster.NodeID][]certs.Problem) (all []status.CertificateProblem) {
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		for _, p := range reports[id] {
			all = append(all, status.CertificateProblem{Node: id, Problem: p})
		}
	}
	return all
}

func observe(meters metric.MeterProvider, problems func() []certs.Problem) *metrics.Set {
	m := metrics.NewSet(meters, "certificates")
	gauge := m.IntGauge("roundtable.certificate.problems", "{problem}",
		"Problems with this node's certificates, by kind: expiring, expired, not-loaded, rejected, untrusted or unconfirmed.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		counts := map[certs.Kind]int64{certs.Expiring: 0, certs.Expired: 0, certs.NotLoaded: 0, certs.Rejected: 0, certs.Untrusted: 0, certs.Unconfirmed: 0}
		for _, p := range problems() {
			counts[p.Kind]++
		}
		for kind, n := range counts {
			o.ObserveInt64(gauge, n, metric.WithAttributes(attribute.String("kind", string(kind))))
		}
	})
}

// FindProblems adds the problems of certificates that a region's status shows.
func FindProblems(l *problem.List, s *status.Status) {
	for _, c := range s.CertificateProblems {
		code := problem.CertificateInvalid
		if c.Warning {
			code = problem.CertificateWarning
		}
		l.Add(code, problem.Subject{Node: c.Node, Kind: string(c.Kind)}, "%s", c)
	}
}
