// Package recovery connects the restore of a lost region with the features whose resources it restores.
// Whatever sends data elsewhere is restored disabled, because the new region may be a rehearsal.
package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/internal/arn"
	"github.com/roundtabledb/roundtable/region/internal/metrics"
	"github.com/roundtabledb/roundtable/region/internal/problem"
	"github.com/roundtabledb/roundtable/region/internal/route"
	"github.com/roundtabledb/roundtable/region/internal/service"
	"github.com/roundtabledb/roundtable/region/opsguard"
	"github.com/roundtabledb/roundtable/region/pipeline/archive"
	"github.com/roundtabledb/roundtable/region/pipeline/backup"
	"github.com/roundtabledb/roundtable/region/pipeline/regionrestore"
	"github.com/roundtabledb/roundtable/region/pipeline/restore"
)

// Feature is the restore of a lost region, and the confirmation of a moved one. It exports the *regionrestore.Service.
func Feature(env *service.Env) (service.Service, error) {
	backups := service.Use[*backup.Service](env)
	s := regionrestore.New(*env, backups, service.Use[*restore.Service](env))
	s.Handle(triggers(env), kinesisDestinations(env), kafkaDestinations(env), integrations(env), scalingTargets(env), contributorInsights(env), throttlingModes())
	cluster := func(*http.Request) string { return arn.Format(opsguard.Service, env.Region, env.Account, "cluster") }
	confirm := route.JSON(45*time.Second, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
		return backups.ConfirmMove(ctx, r.Method != http.MethodPost)
	})
	return service.Service{
		Run: s.Record,
		Routes: []opsguard.Route{{
			Pattern: "POST " + regionrestore.ResourcesPath, Class: opsguard.Operator, Action: "RestoreRegion",
			Resource: cluster,
			Handler: route.JSON(5*time.Minute, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
				q := r.URL.Query()
				return s.RestoreResources(ctx, archive.Dir{Region: q.Get("source-region"), RegionID: q.Get("source-region-id")}, q["table-id"])
			}),
		}, {
			Pattern: "GET /backups/move", Class: opsguard.Operator, Action: "DescribeMove", Resource: cluster, Handler: confirm,
		}, {
			Pattern: "POST /backups/move/confirm", Class: opsguard.Operator, Action: "ConfirmMove", Resource: cluster, Handler: confirm,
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

type tables = map[string]*catalog.Table

// kind returns a kind whose specs have type T. The name and T's JSON are a stored format.
func kind[T any](
	name string,
	list func(context.Context, tables, func(*catalog.Table, string, T)) error,
	attach func(context.Context, *catalog.Table, T) (regionrestore.State, string, error),
) regionrestore.Kind {
	return regionrestore.Kind{
		Name: name,
		List: func(ctx context.Context, all tables, add func(*catalog.Table, string, any)) error {
			return list(ctx, all, func(t *catalog.Table, name string, spec T) { add(t, name, spec) })
		},
		Restore: func(ctx context.Context, t *catalog.Table, data []byte) (regionrestore.State, string, error) {
			var spec T
			if err := json.Unmarshal(data, &spec); err != nil {
				return regionrestore.Failed, "", err
			}
			return attach(ctx, t, spec)
		},
	}
}

// updateTable changes a table's record in this region only.
func updateTable(ctx context.Context, env *service.Env, t *catalog.Table, change func(*catalog.Table)) error {
	return env.Node().Catalog().Update(ctx, func(txn *catalog.Txn) error {
		current, ok := txn.Table(t.Name)
		if !ok || current.ID != t.ID {
			return errors.New("its table was deleted")
		}
		change(current)
		txn.PutTable(current)
		return nil
	})
}
