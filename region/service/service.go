// Package service is the contract between a process and its features. A feature is a function that
// returns a Service, and region/process lists the features.
package service

import (
	"context"
	"net/http"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/region/service/usage"
)

// Feature constructs a service. The node has not joined its region yet, so it must neither use the
// cluster nor start goroutines.
type Feature func(*Env) (Service, error)

// Service is all that one feature adds to a node. Every field is optional.
type Service struct {
	// Operations are served on the API port, and Routes on the operations port. Both are authorized
	// and audited, except for public routes.
	Operations access.Operations
	Routes     []opsguard.Route
	// Observer is notified of what item operations consume.
	Observer usage.Observer

	// AdmitWrite returns an error to refuse a client's write to a table. It is called for every
	// written item, so it must be cheap when it admits.
	AdmitWrite func(ctx context.Context, t *catalog.Table) error
	// TrafficReady returns an error if a request for /readyz/traffic should send clients to another
	// region. It does not affect /readyz.
	TrafficReady func(*http.Request) error

	// Prepare is called once the node has joined, before it serves clients. It must return within seconds.
	Prepare func(ctx context.Context)
	// Run is the background work. It starts once the node has joined, and returns when ctx ends.
	Run func(ctx context.Context)

	// Status is the feature's section of /status.
	Status Section
	// Problems adds what this node finds wrong and the status does not otherwise show. It is called for
	// every report and scrape, so it must read only memory.
	Problems func(*problem.List)
	// Destinations returns this node's share of the deliveries to external systems.
	Destinations func() []status.Destination
	Metrics      *metrics.Set

	// CatchUp and HandOver are those of strong.Archiver, for consumers of the change journal. An
	// error of CatchUp refuses or delays the conversion of a table, and a strong.ErrBacklog of HandOver ends its cut-over.
	CatchUp  func(ctx context.Context, t *catalog.Table) error
	HandOver func(ctx context.Context, t *catalog.Table, from, to hosted.Located) error

	// Flush stores what is only in memory. A graceful shutdown calls it before the node gives up its
	// leaderships, and with final set after the last request.
	Flush func(ctx context.Context, final bool)
	// Close releases resources, after every Run has returned.
	Close func() error

	// Exports are for later features and the process, which find them with Use.
	Exports []any
}
