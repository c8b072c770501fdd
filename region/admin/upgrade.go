package admin

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

const upgradeTimeout = 20 * time.Second

// UpgradeFeature serves `roundtable upgrade`, which holds the cluster version so that a release can be rolled
// back. Each route responds with the state of the upgrade after its change. See docs/design/formats.md.
func UpgradeFeature(env *service.Env) (service.Service, error) {
	after := func(pattern, action string, change func(*node.Node, context.Context) error) opsguard.Route {
		return opsguard.Route{
			Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: env.ClusterResource,
			Handler: opsguard.JSON(upgradeTimeout, http.StatusConflict, func(ctx context.Context, _ *http.Request) (any, error) {
				if err := env.Node().Catalog().Refresh(ctx); err != nil {
					return nil, fmt.Errorf("node %s cannot reach a quorum of its region, so nothing was changed; see roundtable status (%w)", env.Node().ID(), err)
				}
				if change != nil {
					if err := change(env.Node(), ctx); err != nil {
						return nil, err
					}
				}
				return env.Clusters().Upgrade(ctx)
			}),
		}
	}
	m := metrics.NewSet(env.Meters, "upgrade")
	held := m.IntGauge("roundtable.cluster.version.held", "", "1 while the cluster version is held, otherwise 0.")
	return service.Service{
		Routes: []opsguard.Route{
			after("GET /upgrade", "DescribeUpgrade", nil),
			after("POST /upgrade/hold", "HoldUpgrade", (*node.Node).HoldVersion),
			after("POST /upgrade/finalize", "FinalizeUpgrade", (*node.Node).FinalizeVersion),
		},
		Metrics: m.OnScrape(func(_ context.Context, o metric.Observer) {
			o.ObserveInt64(held, metrics.Bool(env.Node().Catalog().State().VersionHeld))
		}),
	}, nil
}
