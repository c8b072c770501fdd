// Package recovery serves the routes that restore the resources of a lost region and confirm a moved one. It
// connects package regionrestore with the features whose resources it restores.
package recovery

import (
	"context"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/plans"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

// Feature is the restore of a lost region, and the confirmation of a moved one. It exports the *regionrestore.Service.
// Earlier features add their resources by exporting a regionrestore.Kind.
func Feature(env *service.Env) (service.Service, error) {
	backups := service.Use[*archiver.Service](env)
	s := regionrestore.New(*env, backups, service.Use[*restore.Service](env))
	s.Handle(service.UseAll[regionrestore.Kind](env)...)
	s.Handle(scalingTargets(env), contributorInsights(env), throttlingModes())
	s.HandleBackupPlans(service.Use[*plans.Service](env))
	confirm := opsguard.JSON(45*time.Second, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
		return backups.ConfirmMove(ctx, r.Method != http.MethodPost)
	})
	return service.Service{
		Run: s.Record,
		Routes: []opsguard.Route{{
			Pattern: "POST " + regionrestore.ResourcesPath, Class: opsguard.Operator, Action: "RestoreRegion", Resource: env.ClusterResource,
			Handler: opsguard.JSON(5*time.Minute, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
				q := r.URL.Query()
				return s.RestoreResources(ctx, archive.Dir{Region: q.Get("source-region"), RegionID: q.Get("source-region-id")}, q["table-id"])
			}),
		}, {
			Pattern: "GET /backups/move", Class: opsguard.Operator, Action: "DescribeMove", Resource: env.ClusterResource, Handler: confirm,
		}, {
			Pattern: "POST /backups/move/confirm", Class: opsguard.Operator, Action: "ConfirmMove", Resource: env.ClusterResource, Handler: confirm,
		}},
		Problems: func(l *problem.List) {
			if s.RecordFailing() {
				l.Add(problem.ResourceBackupFailing, problem.Subject{}, "triggers and other resources are not being backed up")
			}
		},
		Metrics: observe(env.Meters, s),
		Exports: []any{s},
	}, nil
}

func observe(meters metric.MeterProvider, s *regionrestore.Service) *metrics.Set {
	m := metrics.NewSet(meters, "recovery")
	failing := m.IntGauge("roundtable.backup.resources.failing", "", "1 if this node failed to update the object store's list of tables, triggers and other resources.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		o.ObserveInt64(failing, metrics.Bool(s.RecordFailing()))
	})
}
