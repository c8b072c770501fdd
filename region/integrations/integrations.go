// Package integrations serves the operations port's routes for zero-ETL integrations.
package integrations

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/access"
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/internal/arn"
	"github.com/roundtabledb/roundtable/region/internal/service"
	"github.com/roundtabledb/roundtable/region/opsguard"
	"github.com/roundtabledb/roundtable/region/pipeline/backup"
	"github.com/roundtabledb/roundtable/region/pipeline/warehouse"
	"github.com/roundtabledb/roundtable/storage"
)

// Feature is zero-ETL integrations. It exports the *warehouse.Service.
func Feature(c warehouse.Config) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		s, err := warehouse.New(env.Env, service.Use[*backup.Service](env), c)
		if err != nil {
			return service.Service{}, err
		}
		return service.Service{
			Routes: Routes(s, env.Region, env.Account),
			Run:    s.Run,
			Destinations: func() (all []service.Destination) {
				for _, i := range s.Stats() {
					lag := time.Duration(i.LagSeconds * float64(time.Second))
					all = append(all, service.Destination{Kind: "integration", Name: i.Name, Table: i.Table, Lag: lag, Failing: i.Failing})
				}
				return all
			},
			Exports: []any{s},
		}, nil
	}
}

// Routes returns the routes of a region's integrations. Their arguments are query parameters, which
// the audit log records.
func Routes(s *warehouse.Service, region, account string) []opsguard.Route {
	prefix := arn.Format(opsguard.Service, region, account, "")
	all := func(*http.Request) string { return prefix + "cluster" }
	one := func(r *http.Request) string { return prefix + "integration/" + r.PathValue("name") }
	route := func(pattern, action string, resource func(*http.Request) string, h handler) opsguard.Route {
		return opsguard.Route{Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: resource, Handler: h}
	}
	return []opsguard.Route{
		route("GET /integrations", "ListIntegrations", all, func(r *http.Request) (any, error) {
			return s.List(r.Context())
		}),
		route("GET /integrations/{name}", "DescribeIntegration", one, func(r *http.Request) (any, error) {
			return s.Describe(r.Context(), r.PathValue("name"))
		}),
		route("POST /integrations/{name}/create", "CreateIntegration", one, func(r *http.Request) (any, error) {
			q := r.URL.Query()
			return s.Create(r.Context(), warehouse.Request{
				Name: r.PathValue("name"), Table: q.Get("source"), Warehouse: q.Get("warehouse"),
				TargetSchema: q.Get("target-schema"), TargetTable: q.Get("target-table"),
			}, func(t *catalog.Table) error { return authorizeRead(r.Context(), t) })
		}),
		route("POST /integrations/{name}/delete", "DeleteIntegration", one, func(r *http.Request) (any, error) {
			q := r.URL.Query()
			o := warehouse.DeleteOptions{DropTable: q.Get("drop-table") == "true", Force: q.Get("force") == "true"}
			return struct{}{}, s.Delete(r.Context(), r.PathValue("name"), o)
		}),
	}
}

// authorizeRead requires the right to scan all items and attributes, and no Deny of any read.
func authorizeRead(ctx context.Context, t *catalog.Table) error {
	scan := access.FullScan(t.Name, " (an integration copies all items of the table)")
	if err := access.Require(ctx, scan); err != nil {
		return err
	}
	return access.CheckCopy(ctx, access.Source{Table: t.Name, Policy: t.Policies[""].Text})
}

// handler responds with its result as JSON.
type handler func(*http.Request) (any, error)

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	result, err := h(r)
	switch kind := storage.KindOf(err); {
	case err == nil:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(result) // fails only if the caller has left
	case awsjson.ExceptionOf(err).Name == "AccessDeniedException":
		http.Error(w, err.Error(), http.StatusForbidden)
	case kind == storage.Validation || kind == storage.ResourceNotFound: // 404 would mean an unknown route
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}
