package admin

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

type principalKey struct{}

// NewInProcessHandler returns the API's handler for callers whom the operations port has already
// authenticated. Policies, limits and the audit log apply as usual. It must not be served on a port.
func NewInProcessHandler(wire awsjson.Options) http.Handler {
	wire.Plausible, wire.Observe, wire.RecordStages = nil, nil, false
	wire.Authenticate = func(r *http.Request, _ []byte) (*policy.Principal, error) {
		return r.Context().Value(principalKey{}).(*policy.Principal), nil
	}
	return awsjson.NewHandler(wire)
}

// inProcessConfig makes SDK clients call api on behalf of the caller of an operator route.
func inProcessConfig(api http.Handler, region string, origin *http.Request) aws.Config {
	return aws.Config{
		Region: region, BaseEndpoint: aws.String("http://in-process.invalid"), Credentials: aws.AnonymousCredentials{},
		HTTPClient: inProcessClient{api, origin}, Retryer: func() aws.Retryer { return aws.NopRetryer{} },
	}
}

type inProcessClient struct {
	api    http.Handler
	origin *http.Request
}

// Do implements aws.HTTPClient.
func (c inProcessClient) Do(r *http.Request) (*http.Response, error) {
	var principal *policy.Principal // nil for a privileged local caller
	if caller := opsguard.Caller(c.origin); caller != nil {
		principal = caller.Caller
	}
	r = r.Clone(context.WithValue(r.Context(), principalKey{}, principal))
	r.RemoteAddr, r.TLS = c.origin.RemoteAddr, c.origin.TLS
	if r.Body == nil {
		r.Body = http.NoBody
	}
	defer r.Body.Close()
	w := &bufferedResponse{header: http.Header{}, status: http.StatusOK}
	c.api.ServeHTTP(w, r)
	return &http.Response{StatusCode: w.status, Header: w.header, ContentLength: int64(w.Len()), Body: io.NopCloser(w)}, nil
}

type bufferedResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

func (w *bufferedResponse) Header() http.Header    { return w.header }
func (w *bufferedResponse) WriteHeader(status int) { w.status = status }
