// Package routing sends a client's request to the region that it is signed for, or to the one that package
// globalendpoint names.
//
// A Forwarder passes the request on unchanged and verifies nothing. The Target in the other region
// hands it to that region's API handler, which authenticates, authorizes, throttles and audits it.
// A request is delivered at most once, and is never executed locally instead.
package routing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// Concurrent requests to one region. Those whose body is streamed have their own slots, so
	// that slow uploads cannot block other requests.
	smallSlots = 256
	largeSlots = 32
	slotWait   = 5 * time.Second
	// timeout bounds a whole exchange. It covers the target's limits for the body and the operation.
	timeout = 100 * time.Second
	// maxResponse fits a full BatchGetItem in which every byte is escaped.
	maxResponse = 128 << 20
)

// Link leads to another region. *link.Link implements it.
type Link interface {
	Forward(ctx context.Context, r *link.Request) (*link.Response, error)
}

// Forwarder is the handler of requests that are signed for a linked region.
type Forwarder struct {
	link     func(region string) Link
	regions  perRegion[remote]
	requests metric.Int64Counter
	log      *slog.Logger
}

// remote is the limits of one region.
type remote struct {
	small, large chan struct{}
	warnings     logLimiter
}

// NewForwarder returns a Forwarder whose regions can change. current returns the link to a
// region, or nil if there is none.
func NewForwarder(current func(region string) Link, meters metric.MeterProvider, log *slog.Logger) (*Forwarder, error) {
	f := &Forwarder{link: current, log: log}
	f.regions.linked = func(region string) bool { return current(region) != nil }
	f.regions.create = func() *remote {
		return &remote{small: make(chan struct{}, smallSlots), large: make(chan struct{}, largeSlots)}
	}
	meter := meters.Meter("github.com/roundtabledb/roundtable/routing")
	var err error
	f.requests, err = meter.Int64Counter("roundtable.forwarded.requests", metric.WithUnit("{request}"),
		metric.WithDescription("Requests of the global endpoint that were sent to another region. The outcome is answered, unreachable, interrupted, throttled or client_error."))
	if err != nil {
		return nil, fmt.Errorf("routing: %w", err)
	}
	return f, nil
}

// Handles reports whether a request is signed for a linked region.
func (f *Forwarder) Handles(r *http.Request) bool { return f.Linked(auth.SignedRegion(r)) }

// Linked reports whether requests can be forwarded to a region.
func (f *Forwarder) Linked(region string) bool { return f.link(region) != nil }

// ServeHTTP forwards a request for which Handles is true, or that has passed Direct.
func (f *Forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x, exception, err := f.forward(w, r, true)
	switch {
	case err == nil:
	case errors.Is(err, link.ErrUnreachable) && x.serveInstead():
	case x.responded:
		panic(http.ErrAbortHandler) // the client must not take a partial response for a whole one
	default:
		x.beginResponse()
		WriteException(w, r, exception)
	}
	x.finish()
}

// forward returns the exception for an error, and does not write it.
func (f *Forwarder) forward(w http.ResponseWriter, r *http.Request, limited bool) (*exchange, *awsjson.Exception, error) {
	delete(w.Header(), RegionHeader)
	region := destinationOf(r).Region
	to := f.regions.get(region)
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	x := &exchange{w: w, r: r, limited: limited, finish: func() {}}
	err := x.run(ctx, to, func() Link { return f.link(region) })
	outcome, exception := classify(region, err)
	describeSpan(r, region, outcome, err != nil)
	f.requests.Add(ctx, 1, metric.WithAttributes(attribute.String("remote_region", region), attribute.String("outcome", outcome)))
	if err != nil && outcome != outcomeClientError && r.Context().Err() == nil && to.warnings.allow() {
		f.log.Warn("failed to forward a request", "remote_region", region, "outcome", outcome, awsjson.TraceID(r), "error", err)
	}
	return x, exception, err
}

// exchange is one request and its response.
type exchange struct {
	w http.ResponseWriter
	r *http.Request
	// limited says that it needs a slot.
	limited bool
	// body records how reading the request's body has ended.
	body errorReader
	// start is the part of it that was read before the search for a node.
	start     []byte
	responded bool
	finish    func()
}

func (x *exchange) run(ctx context.Context, to *remote, current func() Link) error {
	request, err := x.request()
	if err != nil {
		return err
	}
	if x.limited {
		slots := to.small
		if request.Rest != nil {
			slots = to.large
		}
		wait := time.NewTimer(slotWait)
		defer wait.Stop()
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-wait.C:
			return errBusy
		case <-ctx.Done():
			return errBusy
		}
	}
	l := current()
	if l == nil {
		return fmt.Errorf("%w: the region was unlinked", link.ErrUnreachable)
	}
	response, err := l.Forward(ctx, request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return x.respond(response)
}

// request reads a small body whole, so that a slow client holds no slot.
func (x *exchange) request() (*link.Request, error) {
	r, to := x.r, destinationOf(x.r)
	request := &link.Request{
		Method: r.Method, URI: r.URL.RequestURI(), Host: r.Host, Header: tracedHeader(r), ContentLength: r.ContentLength,
		ClientAddress: r.RemoteAddr, ClientTLS: r.TLS != nil, Route: to.Route, Obsolete: to.Obsolete,
	}
	x.body.Reader = r.Body
	var err error
	if request.Body, err = io.ReadAll(io.LimitReader(&x.body, fairshare.SmallBody+1)); err != nil {
		return nil, fmt.Errorf("%w: %w", link.ErrRequestBody, err)
	}
	if x.start = request.Body; len(request.Body) > fairshare.SmallBody {
		x.body.Reader = awsjson.TimedBody(x.w, r)
		// One byte over the limit makes the target refuse the request in its usual way.
		rest := limits.MaxRequestBytes + 1 - int64(len(request.Body))
		request.Rest = io.LimitReader(&x.body, rest)
	}
	return request, nil
}

func (x *exchange) serveInstead() bool {
	instead := destinationOf(x.r).Instead
	if instead == nil {
		return false
	}
	again := x.r.WithContext(context.WithValue(x.r.Context(), destinationKey{}, nil))
	again.Body = io.NopCloser(io.MultiReader(bytes.NewReader(x.start), x.r.Body))
	return instead(x.w, again)
}

func (x *exchange) beginResponse() {
	x.responded = true
	if x.body.err != io.EOF {
		x.finish = awsjson.SkipBody(x.w, x.r)
	}
}

func (x *exchange) respond(response *link.Response) error {
	header := x.w.Header()
	maps.Copy(header, response.Header)
	header.Del("Connection") // it is about the client's connection, which ends here
	x.beginResponse()
	length, err := strconv.ParseInt(header.Get("Content-Length"), 10, 64)
	if err != nil {
		length = -1
	}
	x.w.WriteHeader(response.Status)
	body := &errorReader{Reader: response.Body}
	n, err := io.Copy(x.w, io.LimitReader(body, maxResponse+1))
	switch {
	case n > maxResponse:
		return fmt.Errorf("%w: the response exceeds %d bytes", link.ErrInterrupted, maxResponse)
	case err == nil || n == length:
		return nil
	case body.err == nil || body.err == io.EOF:
		return errors.Join(errClientGone, err)
	}
	return fmt.Errorf("%w: %w", link.ErrInterrupted, err)
}

// errorReader records the error of the last Read.
type errorReader struct {
	io.Reader
	err error
}

func (r *errorReader) Read(p []byte) (n int, err error) {
	n, r.err = r.Reader.Read(p)
	return n, r.err
}
