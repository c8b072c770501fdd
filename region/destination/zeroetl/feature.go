package zeroetl

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage"
)

var codeLoading = problem.Define("integration_loading", "develop/zero-etl.md#failures", "Wait for the load.")

// Driver returns the driver of zero-ETL integrations. Its feature exports the *Service.
func (c *Config) Driver() destination.Driver {
	return destination.Driver{
		Name: "integration", Feature: feature(*c), Flags: c.flags(), Check: c.Check, Space: space, Detach: Detach,
		Settings: func() map[string][]string { return map[string][]string{"warehouse": c.Names()} },
		Alert: func(d status.Destination, a *destination.Alert) {
			if a.Subject.Integration = d.Name; d.Loading {
				a.Behind = codeLoading
			} else {
				a.MaxLag = d.ExpectedLag + 2*time.Minute
			}
		},
		State: func(d status.Destination) string {
			if !d.Failing && d.RefreshInterval > 0 {
				return "ok, refreshed " + RefreshSchedule(d.RefreshInterval)
			}
			return ""
		},
	}
}

// RefreshSchedule says how often an integration with a refresh interval applies changes.
func RefreshSchedule(interval time.Duration) string {
	if interval == 0 {
		return "continuously"
	}
	return fmt.Sprintf("every %d min", interval/time.Minute)
}

func feature(c Config) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		s, err := New(*env, service.Use[*archiver.Service](env), c)
		if err != nil {
			return service.Service{}, err
		}
		return service.Service{
			Routes: s.routes(),
			Run:    s.Run,
			Destinations: func() (all []status.Destination) {
				for _, i := range s.Stats() {
					lag := time.Duration(i.LagSeconds * float64(time.Second))
					loading := i.State == Loading || i.State == Reloading
					all = append(all, status.Destination{
						Kind: "integration", Name: i.Name, Table: i.Table, Lag: lag, Failing: i.Failing, Loading: loading,
						RefreshInterval: i.RefreshInterval(), ExpectedLag: lag - time.Duration(i.OverdueSeconds*float64(time.Second)),
					})
				}
				return all
			},
			Exports: []any{s, restoreKind(s)},
		}, nil
	}
}

// routes returns the routes of a region's integrations. Their arguments are query parameters, which
// the audit log records.
func (s *Service) routes() []opsguard.Route {
	prefix := arn.Format(opsguard.Service, s.env.Region, s.env.Account, "")
	all := func(*http.Request) string { return prefix + "cluster" }
	one := func(r *http.Request) string { return prefix + "integration/" + r.PathValue("name") }
	declare := func(pattern, action string, resource func(*http.Request) string, serve opsguard.Func) opsguard.Route {
		return opsguard.Route{Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: resource, Handler: opsguard.JSON(0, http.StatusBadRequest, serve)}
	}
	return []opsguard.Route{
		declare("GET /integrations", "ListIntegrations", all, func(ctx context.Context, r *http.Request) (any, error) {
			return s.List(ctx)
		}),
		declare("GET /integrations/{name}", "DescribeIntegration", one, func(ctx context.Context, r *http.Request) (any, error) {
			return s.Describe(ctx, r.PathValue("name"))
		}),
		declare("POST /integrations/{name}/create", "CreateIntegration", one, func(ctx context.Context, r *http.Request) (any, error) {
			q := r.URL.Query()
			interval, err := refreshInterval(q)
			if err != nil {
				return nil, err
			}
			return s.Create(ctx, Request{
				Name: r.PathValue("name"), Table: q.Get("source"), Warehouse: q.Get("warehouse"), RefreshInterval: interval,
				TargetSchema: q.Get("target-schema"), TargetTable: q.Get("target-table"), ReuseTarget: q.Get("reuse-target") == "true",
			}, func(t *catalog.Table) error { return destination.AuthorizeRead(ctx, s.env.Region, t, readHint) })
		}),
		declare("POST /integrations/{name}/update", "UpdateIntegration", one, func(ctx context.Context, r *http.Request) (any, error) {
			interval, err := refreshInterval(r.URL.Query())
			if interval == nil {
				return nil, cmp.Or(err, error(storage.Validationf("refresh-interval is required")))
			}
			return s.SetRefreshInterval(ctx, r.PathValue("name"), *interval)
		}),
		declare("POST /integrations/{name}/enable", "CreateIntegration", one, func(ctx context.Context, r *http.Request) (any, error) {
			return s.Enable(ctx, r.PathValue("name"), func(t *catalog.Table) error { return destination.AuthorizeRead(ctx, s.env.Region, t, readHint) })
		}),
		declare("POST /integrations/{name}/delete", "DeleteIntegration", one, func(ctx context.Context, r *http.Request) (any, error) {
			q := r.URL.Query()
			o := DeleteOptions{DropTable: q.Get("drop-table") == "true", Force: q.Get("force") == "true"}
			return struct{}{}, s.Delete(ctx, r.PathValue("name"), o)
		}),
	}
}

// refreshInterval returns nil if the query has none.
func refreshInterval(q url.Values) (*time.Duration, error) {
	if !q.Has("refresh-interval") {
		return nil, nil
	}
	d, err := time.ParseDuration(q.Get("refresh-interval"))
	if err != nil {
		return nil, storage.Validationf("refresh-interval must be a duration, such as 15m")
	}
	return &d, nil
}

// readHint explains why an integration needs the right to read its whole table.
const readHint = " (an integration copies all items of the table)"
