package failover

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
)

const outageTimeout = 30 * time.Second

type outageReporter struct {
	env      *service.Env
	failover *Service
	guard    *access.Guard
}

// OutageFeature serves the report of `roundtable replication outage`: which periods to examine, and which of
// this replica's items another region wrote in them. It stores nothing.
func OutageFeature(env *service.Env) (service.Service, error) {
	guard := &access.Guard{Region: env.Region, Account: env.Account, AccountAliases: env.AccountAliases, Tables: env.Node(), Now: env.Node().Now}
	s := &outageReporter{env, service.Use[*Service](env), guard}
	return service.Service{Routes: []opsguard.Route{
		s.route("GET /outage/{table}", s.plan),
		s.route("GET /outage/{table}/writes", s.writes),
	}}, nil
}

// route requires the permissions of the conflict log, because a late write may also be of any item.
func (s *outageReporter) route(pattern string, serve func(context.Context, *catalog.Table, url.Values) (any, error)) opsguard.Route {
	return opsguard.Route{
		Pattern: pattern, Class: opsguard.Operator, Action: "ReadConflicts", ForMembers: true,
		Resource: func(r *http.Request) string { return arn.Table(s.env.Region, s.env.Account, r.PathValue("table")) },
		Handler: opsguard.JSON(outageTimeout, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
			if err := access.CheckKeys(s.guard.WithCaller(ctx, opsguard.Caller(r)), r.PathValue("table"), ""); err != nil {
				return nil, err
			}
			t, err := s.env.Node().Lookup(r.PathValue("table"))
			if err != nil {
				return nil, err
			}
			if t.Global == nil {
				return nil, storage.Validationf("table %s is not replicated asynchronously, so it has no late writes", t.Name)
			}
			return serve(ctx, t, r.URL.Query())
		}),
	}
}
