package service

import (
	"fmt"
	"log/slog"
	"math/rand/v2"

	"go.opentelemetry.io/otel/metric"

	"net/http"

	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/strong"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// Env is what a process gives to its features. The first features set Feed, Jobs, TableDebt, Stores, ScratchDir
// and MemoryBudget.
type Env struct {
	// Region is the region's name.
	Region string
	// Account is the ID of the management account, and AccountAliases are its other IDs. Empty means 000000000000.
	Account        string
	AccountAliases []string
	// Accounts knows the member accounts.
	Accounts *auth.Verifier
	// Remotes are the names of the other regions in the configuration.
	Remotes []string
	// LinkedRegions returns the regions that are linked now, in order.
	LinkedRegions func() []string
	// Clusters lists the clusters that the process hosts at this moment.
	Clusters func() hosted.List
	// Store carries out the operations on items.
	Store      *strong.Store
	Replicator *replication.Replicator
	// Feed delivers the change journal to consumers.
	Feed *feed.Runner
	// Jobs runs resumable jobs.
	Jobs *job.Manager
	// TableDebt returns the storage debt of the nodes that hold a table, from 0 to 1. It may be nil.
	TableDebt func(tableID string) float64
	// System is the region's hidden system table.
	System *systable.Table
	// Stores is nil if no object store is configured.
	Stores *objstore.Stores
	// Keys are the operator's encryption keys, newest first; empty if disks are not encrypted.
	Keys []seal.Key
	// Dir is the data directory, or "" for an in-memory node.
	Dir string
	// ScratchDir holds temporary files and is emptied at start. It is not encrypted. It is ""
	// for an in-memory node.
	ScratchDir string
	// NodeMemory is the memory budget of the storage engine, from which features derive theirs.
	NodeMemory int64
	// MemoryBudget is how many bytes one task may buffer.
	MemoryBudget int64
	Meters       metric.MeterProvider
	// Tracer is nil if tracing is off.
	Tracer *trace.Tracer
	Logger *slog.Logger

	exports []any
}

// Node is the process's member of the region's own cluster.
func (e *Env) Node() *node.Node { return e.Clusters()[0].Node() }

// LeadsCatalog reports whether the process leads the region's catalog.
func (e *Env) LeadsCatalog() bool { return e.Node().LeadsCatalog() }

// RegionID distinguishes the region from others of its name. It is known once the node has joined.
func (e *Env) RegionID() string { return e.Node().Catalog().State().Region.ID }

// NewID returns an ID as in DynamoDB's backup, export and import ARNs. IDs sort by time.
func (e *Env) NewID() string {
	return fmt.Sprintf("%014d-%08x", e.Node().Now().UnixMilli(), rand.Uint32())
}

// ClusterResource is the Resource of an operator route that concerns the whole region.
func (e *Env) ClusterResource(*http.Request) string {
	return arn.Format(opsguard.Service, e.Region, e.Account, "cluster")
}

// Export makes values available to Use. The process calls it for what is not a feature.
func (e *Env) Export(values ...any) { e.exports = append(e.exports, values...) }

// Use returns the export of type T. It panics if the list of features is in the wrong order.
func Use[T any](env *Env) T {
	for _, export := range env.exports {
		if found, ok := export.(T); ok {
			return found
		}
	}
	panic(fmt.Sprintf("service: no earlier feature exports %T", *new(T)))
}

// UseAll returns the exports of type T, in the order of the features.
func UseAll[T any](env *Env) (all []T) {
	for _, export := range env.exports {
		if found, ok := export.(T); ok {
			all = append(all, found)
		}
	}
	return all
}
