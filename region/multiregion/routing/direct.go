package routing

import (
	"bytes"
	"context"
	"maps"
	"net/http"

	"github.com/roundtabledb/roundtable/region/auth"
)

// RegionHeader names the region that has answered a request to the global endpoint.
const RegionHeader = "Roundtable-Region"

type (
	destinationKey struct{}
	routeKey       struct{}
)

// Destination is where a request goes. Route and Obsolete are those of link.Request.
type Destination struct {
	Region   string
	Route    []byte
	Obsolete func() bool
	// Instead, if set, may serve a request that no node has accepted. It reports whether it has.
	Instead func(http.ResponseWriter, *http.Request) bool
}

// Direct makes a Forwarder send a request to a region other than the signed one.
func Direct(r *http.Request, to Destination) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), destinationKey{}, to))
}

func destinationOf(r *http.Request) Destination {
	if d, ok := r.Context().Value(destinationKey{}).(Destination); ok {
		return d
	}
	return Destination{Region: auth.SignedRegion(r)}
}

// Route returns what the sender of a forwarded request has passed to Direct, or nil.
func Route(r *http.Request) []byte {
	route, _ := r.Context().Value(routeKey{}).([]byte)
	return route
}

// Response is a whole response of another region.
type Response struct {
	Status int
	Body   []byte
	header http.Header
}

// recorder writes a Response.
type recorder struct {
	Response
	body bytes.Buffer
}

func (r *recorder) Header() http.Header         { return r.header }
func (r *recorder) WriteHeader(status int)      { r.Status = status }
func (r *recorder) Write(p []byte) (int, error) { return r.body.Write(p) }

// Ask forwards a request whose response is small, and returns that. It takes no slot, because the request may hold one
// already, on its way through this node. The caller has the body in memory, which bounds such requests.
func (f *Forwarder) Ask(r *http.Request) (*Response, error) {
	w := &recorder{Response: Response{header: http.Header{}}}
	_, _, err := f.forward(w, r, false)
	w.Body = w.body.Bytes()
	return &w.Response, err
}

// ServeHTTP sends the response to a client.
func (r *Response) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	maps.Copy(w.Header(), r.header)
	w.WriteHeader(r.Status)
	_, _ = w.Write(r.Body) // the client may have gone
}
