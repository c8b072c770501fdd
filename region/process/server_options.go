package process

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/status"
)

func (p *Process) serverOptions() ServerOptions {
	return ServerOptions{
		Options:           p.adminOptions(),
		Home:              p.home(),
		API:               p.config.API,
		Routing:           p.config.Routing,
		Regions:           p.replicator,
		Env:               &p.env,
		Operations:        p.config.Operations,
		TLS:               p.config.Certificate.Clients(),
		OperationsTLS:     p.config.OperationsTLS,
		OperationsOnAPI:   p.config.OperationsOnAPI,
		Console:           p.console(),
		ConsoleURLs:       p.config.ConsoleURLs,
		Origins:           p.config.Origins,
		Proxies:           p.config.Proxies,
		InPlaceOfLocal:    p.config.InPlaceOfLocal,
		Store:             p.store,
		Interceptor:       p.config.Interceptor,
		WrapAPI:           p.config.WrapAPI,
		StreamReads:       p.collector.ObserveStreamRead,
		Observers:         p.services.Observers,
		CachedTable:       func(name string) *catalog.Table { return p.node.Catalog().State().Tables[name] },
		Admission:         p.admission,
		Throttle:          service.Use[*throttle.Limiter](&p.env),
		Control:           p.control,
		Features:          p.services.Operations,
		TableSize:         p.store.TableSize,
		Authenticate:      p.verifier.Verify,
		Plausible:         p.verifier.Plausible,
		Identities:        &p.principals,
		Shares:            p.shares,
		Connections:       &p.connections,
		MaxConns:          p.config.MaxConns,
		IdleTimeout:       p.config.IdleTimeout,
		RefreshPartitions: p.refreshPartitions,
	}
}

func (p *Process) console() *Console {
	if !p.config.Console {
		return nil
	}
	return &Console{Version: p.config.Node.Version, Routing: p.config.ConsoleRouting}
}

// adminOptions connects the operator routes to the components.
func (p *Process) adminOptions() admin.Options {
	return admin.Options{
		Region:          p.node.Region(),
		Account:         p.config.Account,
		AccountAliases:  p.config.AccountAliases,
		Node:            string(p.node.ID()),
		RemoteOperators: p.config.RemoteOperators,
		LocalKey:        p.operators.key,
		MetricsToken:    p.operators.token,
		Tables:          allTables{p.node, p.unions},
		PastTables:      p.store.Past,
		AwaitAccess:     p.startCheck.AwaitAccess,
		Sessions:        p.verifier,
		Audit:           p.audit,
		Now:             p.now,
		Telemetry:       p.telemetry,
		Profile:         p.config.Profile,
		Ready:           p.ready,
		RegionReady:     p.regionReady,
		Serving:         p.Serving,
		Drained:         p.traffic().Drained,
		PodReady:        p.traffic().CheckPod,
		TrafficReady:    p.services.TrafficReady,
		Nodes:           operator{p},
		CheckStop:       operator{p}.CheckStop,
		Links:           operator{p},
		Status:          func(ctx context.Context) any { return p.Status(ctx) },
		VerifyIndexes:   operator{p}.VerifyIndexes,
		Verify:          operator{p}.Verify,
		VerifyResuming:  operator{p}.VerifyResuming,
		VerifyKeeping:   operator{p}.VerifyKeeping,
		Jobs:            p.env.Jobs,
		Routes:          p.services.Routes,
		Restore:         service.Use[*regionrestore.Service](&p.env),
		HotKeys:         service.Use[*insights.Service](&p.env).HotKeys,
		Purge:           operator{p}.Purge,
		ResetVersions:   p.resetVersions,
		Partitions:      operator{p},
		RemovePolicy:    operator{p}.RemovePolicy,
		Logger:          p.config.Logger,
		RestrictedStatus: func(ctx context.Context, member string, mayDescribe func(string) bool) any {
			s := p.Status(ctx)
			if p.verifier.HasMembers() {
				s = status.OfAccount(s, member)
			}
			return status.Restrict(s, mayDescribe)
		},
		Recover:          p.unions.Recover,
		Conflicts:        p.replicator.Conflicts,
		VerifyReplicas:   p.replicator.Verify,
		Drains:           p.replicator.Tables(),
		AcceptIncomplete: p.replicator.Tables().AcceptIncomplete,
		RemoteRefusal:    p.replicator.Refusal,
	}
}
