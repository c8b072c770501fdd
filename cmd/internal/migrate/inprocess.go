package migrate

import (
	"net/http"
	"net/http/httptest"

	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
)

// InProcess returns a client of a node in this process that accepts any credentials. It needs no port, so it
// works before others can reach the node. Its requests are not throttled, and use no table's capacity.
func InProcess(region string, api http.Handler) *Client {
	return &Client{
		credentials: credentials.NewStaticCredentialsProvider("load", "load", ""),
		endpoint:    dynamo.Endpoint{URL: "http://localhost", Region: region, Client: &http.Client{Transport: handlerTransport{api}}},
		inProcess:   true,
	}
}

type handlerTransport struct{ http.Handler }

func (t handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	r, w := r.Clone(throttle.Exempt(r.Context())), httptest.NewRecorder()
	r.RemoteAddr, r.RequestURI, r.URL.Path = "127.0.0.1:0", "/", "/"
	t.ServeHTTP(w, r)
	return w.Result(), nil
}
