package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/storage"
)

const backgroundTimeout = 20 * time.Second

// BackgroundFeature serves `roundtable background`, which bounds the share of the CPUs that background work
// gets. Each route responds with the share after its change. See docs/design/background-work.md.
func BackgroundFeature(env *service.Env) (service.Service, error) {
	n := env.Node()
	after := func(pattern, action string, change func(*catalog.Txn, *http.Request) error) opsguard.Route {
		return opsguard.Route{
			Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: env.ClusterResource,
			Handler: opsguard.JSON(backgroundTimeout, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
				if err := n.Catalog().Refresh(ctx); err != nil {
					return nil, fmt.Errorf("node %s cannot reach a quorum of its region; see roundtable status (%w)", n.ID(), err)
				}
				if change != nil {
					if err := n.Catalog().Update(ctx, func(t *catalog.Txn) error { return change(t, r) }); err != nil {
						return nil, err
					}
				}
				return n.BackgroundShare(), nil
			}),
		}
	}
	m := metrics.NewSet(env.Meters, "background")
	share := m.FloatGauge("roundtable.background.share", "", "Fraction of the node's CPUs that background work gets at least and at most, by bound: min or max. roundtable background sets them.")
	return service.Service{
		Routes: []opsguard.Route{
			after("GET /background", "DescribeBackgroundShare", nil),
			after("POST /background/set", "UpdateBackgroundShare", setBackgroundShare),
			after("POST /background/reset", "UpdateBackgroundShare", func(t *catalog.Txn, _ *http.Request) error { return t.SetBackgroundShare(nil) }),
		},
		Metrics: m.OnScrape(func(_ context.Context, o metric.Observer) {
			s := n.BackgroundShare()
			o.ObserveFloat64(share, s.Min/100, metric.WithAttributes(attribute.String("bound", "min")))
			o.ObserveFloat64(share, s.Max/100, metric.WithAttributes(attribute.String("bound", "max")))
		}),
	}, nil
}

func setBackgroundShare(t *catalog.Txn, r *http.Request) error {
	s, err := parseShare(r.URL.Query())
	if err != nil {
		return err
	}
	return t.SetBackgroundShare(&s)
}

// parseShare gives an omitted bound its default. A maximum below the default minimum lowers that too.
func parseShare(query url.Values) (catalog.BackgroundShare, error) {
	s := node.DefaultBackgroundShare()
	if len(query) == 0 {
		return s, storage.Validationf("specify min, max or both")
	}
	for name, values := range query {
		bound := map[string]*float64{"min": &s.Min, "max": &s.Max}[name]
		if bound == nil || len(values) > 1 {
			return s, storage.Validationf("unknown or repeated parameter %q: specify min, max or both", name)
		}
		var err error
		if *bound, err = strconv.ParseFloat(strings.TrimSuffix(values[0], "%"), 64); err != nil {
			return s, storage.Validationf("%s must be a percentage such as 25%%, not %q", name, values[0])
		}
	}
	if !query.Has("min") {
		s.Min = min(s.Min, s.Max)
	}
	return s, nil
}
