package process

import (
	"context"
	"net/http"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"fmt"
	"net"

	"github.com/roundtabledb/roundtable/region/multiregion/globalendpoint"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/replication/link"
)

// Regions carries client requests between this node and the linked regions.
type Regions interface {
	Links() map[string]*link.Link
	ServeRequests(link.RequestHandler)
}

// linkTo returns the current link to a region, or nil.
func (o *ServerOptions) linkTo(region string) routing.Link {
	if region == o.Region { // most requests, which need no copy of the links
		return nil
	}
	if l := o.Regions.Links()[region]; l != nil {
		return l
	}
	return nil
}

// routes sends requests to other regions. All ports share one set of limits.
type routes struct {
	// forwarder is nil in a server of one region, and endpoint in one without the failover feature.
	forwarder *routing.Forwarder
	endpoint  *globalendpoint.Endpoint
	// forwards says that this node forwards the requests of its own ports.
	forwards bool
}

func newRoutes(o *ServerOptions) (r routes, err error) {
	if o.Regions == nil {
		return r, nil
	}
	var meters metric.MeterProvider = noop.NewMeterProvider()
	if o.Telemetry != nil {
		meters = o.Telemetry.Meters()
	}
	if r.forwarder, err = routing.NewForwarder(o.linkTo, meters, o.Logger); err == nil && o.Env != nil {
		r.endpoint = globalendpoint.New(o.Env, r.forwarder)
	}
	r.forwards = o.forwards()
	return r, err
}

// bySignature sends a request to the region that it is signed for.
func (rs routes) bySignature(local, forward http.Handler) http.Handler {
	if !rs.forwards {
		return local
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rs.forwarder.Handles(r) {
			forward.ServeHTTP(w, r)
		} else {
			local.ServeHTTP(w, r)
		}
	})
}

// entry returns the handler of the global endpoint.
func (rs routes) entry(local, forward http.Handler) http.Handler {
	if rs.endpoint == nil {
		return rs.bySignature(local, forward)
	}
	return rs.endpoint.Entry(local, forward, rs.bySignature(local, forward))
}

// forwarded returns the handler of the requests that other regions send here.
func (rs routes) forwarded(local http.Handler) http.Handler {
	if rs.endpoint == nil {
		return local
	}
	return rs.endpoint.Forwarded(local)
}

// warnOfMisdirectedChanges logs control-plane changes that are signed for a linked region, whether
// they are executed or refused. It wraps only those operations, so others parse no credential scope.
func warnOfMisdirectedChanges(o ServerOptions, wire *awsjson.Options, controlPlane map[string]bool) {
	if o.Regions == nil {
		return
	}
	warner := routing.NewWarner(func(region string) bool { return o.linkTo(region) != nil }, o.Logger)
	changes := map[string]bool{}
	for target := range controlPlane {
		if !controlPlane[target] || !routing.IsChange(target) {
			continue
		}
		changes[target] = true
		operation := wire.Targets[target]
		wire.Targets[target] = func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
			warner.Check(r.HTTP)
			return operation(ctx, r, dst)
		}
	}
	if o.Authenticate == nil {
		return
	}
	wire.Authenticate = func(r *http.Request, body []byte) (*policy.Principal, error) {
		caller, err := o.Authenticate(r, body)
		if err != nil && changes[awsjson.Target(r)] {
			warner.Check(r)
		}
		return caller, err
	}
}

// listenRouting opens the global endpoint's listener, if the configuration has only its address.
func (p *Process) listenRouting() (err error) {
	if p.config.Routing != nil || p.config.RoutingListen == "" {
		return nil
	}
	if p.config.Routing, err = net.Listen("tcp", p.config.RoutingListen); err != nil {
		return fmt.Errorf("global endpoint: %w", err)
	}
	return nil
}
