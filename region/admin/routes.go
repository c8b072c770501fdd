package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/pprof"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// operationsHandler builds the only handler through which operator routes are served.
func (s *Server) operationsHandler(o Options) (*opsguard.Guard, error) {
	if i := slices.IndexFunc(o.Routes, func(r opsguard.Route) bool { return r.Class == opsguard.Public || r.IsPublic != nil }); i >= 0 {
		return nil, fmt.Errorf("server: route %q is public, which only health checks may be", o.Routes[i].Pattern)
	}
	o.Account = cmp.Or(o.Account, cluster.DefaultAccount)
	policies := &access.Guard{Region: o.Region, Account: o.Account, AccountAliases: o.AccountAliases, Tables: o.Tables, Now: o.Now}
	guard := opsguard.Options{Region: o.Region, Authorize: policies.Operate, ChecksCredentials: o.ChecksCredentials()}
	guard.RemoteOperators, guard.LocalKey, guard.MetricsToken, guard.Logger = o.RemoteOperators, o.LocalKey, o.MetricsToken, s.log
	if o.Sessions != nil {
		guard.Authenticate = o.verifyOperator
	}
	if o.Audit != nil {
		guard.Audit = func(e audit.Event) {
			e.Time, e.Region, e.Node = o.Now().UTC(), o.Region, o.Node
			o.Audit.Write(e)
		}
	}
	return opsguard.New(guard, s.routes(o))
}

// ChecksCredentials reports whether a signature proves who calls.
func (o *Options) ChecksCredentials() bool { return o.Sessions != nil && !o.Sessions.AcceptsAny() }

// verifyOperator checks the signature of a request to the operations port, after AwaitAccess. Where anybody
// can create a key, a signature only selects a member account.
func (o *Options) verifyOperator(service string, r *http.Request, body []byte) (*policy.Principal, error) {
	if !o.ChecksCredentials() {
		if caller, err := o.Sessions.VerifyFor(service, r, body); err == nil && caller != nil && caller.Member != "" {
			return caller, nil
		}
		return nil, nil
	}
	if o.AwaitAccess != nil {
		if err := o.AwaitAccess(r.Context()); err != nil {
			return nil, err
		}
	}
	return o.Sessions.VerifyFor(service, r, body)
}

// routes is the route table of the operations port.
func (s *Server) routes(o Options) []opsguard.Route {
	return slices.Concat(s.healthRoutes(o), s.monitoringRoutes(o), s.verifyRoutes(o), s.operatorRoutes(o), withCallers(o))
}

// withCallers returns o.Routes with handlers that can check more permissions of a signed caller, as
// operations of the API do.
func withCallers(o Options) []opsguard.Route {
	guard := &access.Guard{Region: o.Region, Account: o.Account, AccountAliases: o.AccountAliases, Tables: o.Tables, PastTables: o.PastTables, Now: o.Now}
	routes := slices.Clone(o.Routes)
	for i, route := range o.Routes {
		routes[i].Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			route.Handler.ServeHTTP(w, r.WithContext(guard.WithCaller(r.Context(), opsguard.Caller(r))))
		})
	}
	return routes
}

func (s *Server) healthRoutes(o Options) (routes []opsguard.Route) {
	add := func(pattern string, h http.HandlerFunc) {
		routes = append(routes, opsguard.Route{Pattern: pattern, Class: opsguard.Public, Handler: h})
	}
	add("GET /healthz", serveLiveness)
	add("GET /readyz", s.serveReadiness)
	// The response for a table reveals whether it exists, as the metrics do.
	return append(routes, opsguard.Route{
		Pattern: "GET " + trafficPath, Class: opsguard.Metrics, Action: "GetMetrics", Handler: http.HandlerFunc(s.serveTrafficReadiness),
		Resource: func(*http.Request) string { return arn.Format(opsguard.Service, o.Region, o.Account, "cluster") },
		IsPublic: func(r *http.Request) bool { return !o.ChecksCredentials() || !r.URL.Query().Has("table") },
	})
}

func (s *Server) verifyRoutes(o Options) (routes []opsguard.Route) {
	if o.VerifyIndexes != nil {
		routes = append(routes, opsguard.Route{
			Pattern: "POST " + verifyPath, Class: opsguard.Redacted, Action: "VerifyIndexes", Handler: s.verifyIndexes(o),
			Resource: func(r *http.Request) string { return o.tableARN(o.Region, r.URL.Query().Get("table")) },
		})
	}
	if o.VerifyReplicas != nil {
		routes = append(routes, opsguard.Route{
			Pattern: "POST " + pausePath + "{table}/verify", Class: opsguard.Redacted, Action: "VerifyReplicas", Handler: s.verifyReplicas(o),
			Resource: func(r *http.Request) string { return o.tableARN(o.Region, r.PathValue("table")) },
		})
	}
	return routes
}

func (s *Server) operatorRoutes(o Options) (routes []opsguard.Route) {
	add := func(enabled bool, pattern, action string, resource func(*http.Request) string, h http.Handler) {
		if enabled {
			routes = append(routes, opsguard.Route{Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: resource, Handler: h})
		}
	}
	prefix := arn.Format(opsguard.Service, o.Region, o.Account, "")
	cluster := func(*http.Request) string { return prefix + "cluster" }
	node := func(r *http.Request) string { return prefix + "node/" + cmp.Or(r.PathValue("id"), o.Node) }
	table := func(r *http.Request) string { return o.tableARN(o.Region, r.PathValue("table")) }
	replica := func(r *http.Request) string {
		return o.tableARN(cmp.Or(r.URL.Query().Get("region"), o.Region), r.PathValue("table"))
	}

	add(o.Profile, "GET /debug/pprof/", "Profile", node, http.HandlerFunc(pprof.Index))
	add(o.Profile, "GET /debug/pprof/profile", "Profile", node, http.HandlerFunc(pprof.Profile))
	add(o.Profile, "GET /debug/pprof/trace", "Profile", node, http.HandlerFunc(pprof.Trace))

	add(o.Jobs != nil, "GET /jobs", "ListJobs", cluster, listJobs(o.Jobs))
	add(o.Jobs != nil, "POST /jobs/{job}/cancel", "CancelJob", cluster, cancelJob(o.Jobs))
	for pattern, h := range s.restoreHandlers(o.Restore) {
		add(o.Restore != nil, pattern, "RestoreRegion", cluster, h)
	}

	verify := s.verifyData(o)
	add(o.Verify != nil, "POST "+integrityPath, "VerifyData", cluster, verify)
	add(o.Verify != nil, "POST "+integrityPath+"/{table}", "VerifyData", table, verify)
	add(o.VerifyKeeping != nil, "POST "+keepPath, "KeepCopy", cluster, verify)
	add(o.VerifyKeeping != nil, "POST "+keepPath+"/{table}", "KeepCopy", table, verify)

	diagnostic := len(routes)
	add(o.Conflicts != nil, "GET /conflicts/{table}", "ReadConflicts", replica, readConflicts(o))
	add(o.HotKeys != nil, "GET /hot-keys/{table}", "ReadHotKeys", table, readHotKeys(o))
	add(o.HotKeys != nil, "GET /advice/{table}", "GetAdvice", table, newAdvisor(o, s.inProcess))
	add(o.Partitions != nil, "GET "+partitionsPath+"{table}", "ListPartitions", table, listPartitions(o.Partitions))
	for i := diagnostic; i < len(routes); i++ {
		routes[i].ForMembers = true
	}
	add(o.Purge != nil, "POST "+purgePath+"{table}/{kind}", "PurgeRecords", table, s.purge(o.Purge))
	add(o.Partitions != nil, "POST "+partitionsPath+"{table}/{group}/split", "SplitPartition", table, splitPartition(o.Partitions))
	for _, pattern := range []string{"POST /policies/{table}/remove", "POST /policies/{table}/stream/{label}/remove"} {
		add(o.RemovePolicy != nil, pattern, "RemoveResourcePolicy", table, removePolicy(o.RemovePolicy))
	}

	for verb, action := range map[string]string{"drain": "DrainNode", "remove": "RemoveNode", "keep": "KeepNode"} {
		add(o.Nodes != nil, "POST /nodes/{id}/"+verb, action, node, changeNodes(o.Nodes, verb))
	}
	add(o.CheckStop != nil, "GET /nodes/{id}/safe-to-stop", "CheckNodeStop", node, checkStop(o.CheckStop))
	for verb, action := range map[string]string{"report": "DescribeRecovery", "confirm": "RecoverStrongTables", "accept-missing": "RecoverStrongTables"} {
		add(o.Recover != nil, "POST "+recoverPath+"{regions}/"+verb, action, cluster, recoverStrong(o.Recover, verb))
	}

	link := func(r *http.Request) string { return prefix + "link/" + r.PathValue("region") }
	add(o.Links != nil, "GET "+linksPath, "ListRegions", cluster, listLinks(o.Links))
	add(o.Links != nil, "POST "+linksPath+"/{region}/link", "LinkRegion", link, linkRegion(o.Links))
	add(o.Links != nil, "POST "+linksPath+"/{region}/unlink", "UnlinkRegion", link, unlinkRegion(o.Links))

	add(o.ResetVersions != nil, "POST "+pausePath+"{table}/reset-versions", "ResetVersions", table, s.resetVersions(o.ResetVersions))

	const replication = "POST " + pausePath + "{table}/{region}/"
	add(true, replication+"pause", "PauseReplication", table, pauseReplication(o.Region, o.Tables, o.RemoteRefusal, "pause"))
	add(true, replication+"resume", "ResumeReplication", table, pauseReplication(o.Region, o.Tables, o.RemoteRefusal, "resume"))
	if o.Drains != nil {
		add(true, replication+"force-delete", "ForceDeleteReplica", table, endDrain(o.Drains.ForceDelete))
		add(true, replication+"cancel-delete", "CancelDeleteReplica", table, endDrain(o.Drains.CancelDelete))
	}
	add(o.AcceptIncomplete != nil, replication+"accept-incomplete", "AcceptIncompleteReplica", table, endDrain(o.AcceptIncomplete))
	return routes
}

func (o *Options) tableARN(region, table string) string { return arn.Table(region, o.Account, table) }
