package admin

import (
	"encoding/json"
	"net/http"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func (s *Server) monitoringRoutes(o Options) (routes []opsguard.Route) {
	cluster := func(*http.Request) string { return arn.Format(opsguard.Service, o.Region, o.Account, "cluster") }
	if o.Telemetry != nil {
		routes = append(routes, opsguard.Route{Pattern: "GET /metrics", Class: opsguard.Metrics, Action: "GetMetrics", Resource: cluster, Handler: o.Telemetry.Handler()})
	}
	if o.Status != nil {
		routes = append(routes, opsguard.Route{Pattern: "GET /status", Class: opsguard.Filtered, Action: "GetStatus", Resource: cluster, Handler: s.serveStatus(o)})
	}
	return routes
}

func (s *Server) serveStatus(o Options) http.HandlerFunc {
	guard := &access.Guard{Region: o.Region, Account: o.Account, AccountAliases: o.AccountAliases, Tables: o.Tables, Now: o.Now}
	return func(w http.ResponseWriter, r *http.Request) {
		var status any
		member := opsguard.Member(r)
		switch caller := opsguard.Caller(r); {
		case caller == nil || opsguard.IsOperator(r):
			status = o.Status(r.Context())
		case o.RestrictedStatus == nil:
			http.Error(w, "the status needs credentials that allow roundtable:GetStatus", http.StatusForbidden)
			return
		default:
			status = o.RestrictedStatus(r.Context(), member, func(table string) bool {
				owner, _ := schema.SplitName(table)
				return owner == member && guard.Authorize(caller, access.Need{Action: "DescribeTable", Resource: "table/" + table}) == nil
			})
		}
		text, err := json.MarshalIndent(status, "", "  ")
		if member != "" {
			text = []byte(access.ShortNames(string(text), member))
		}
		if w.Header().Set("Content-Type", "application/json"); err == nil {
			_, err = w.Write(append(text, '\n'))
		}
		if err != nil {
			s.log.Debug("failed to send the status", "err", err)
		}
	}
}
