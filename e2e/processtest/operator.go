package processtest

import (
	"bytes"
	"io"
	"net/http"
	"net/url"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// operatorTransport gives requests the rights of the account that runs the nodes.
type operatorTransport struct {
	*http.Transport
	d *Deployment
}

// RoundTrip adds the node's local key where the roundtable command would: to a request with a local Host.
// It treats unsigned requests for the status and the metrics likewise.
func (t operatorTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	monitors := r.Header.Get("Authorization") == "" && (r.URL.Path == "/status" || r.URL.Path == "/metrics")
	local := r.Host != "" && opsguard.IsLocalHost((&url.URL{Host: r.Host}).Hostname())
	found, _ := t.d.localKeys.Load("http://" + r.URL.Host)
	key, _ := found.(*opsguard.LocalKey)
	if key == nil || !local && !monitors || r.Header.Get(awsjson.ClientHeader) != "" || r.Header.Get("X-Amz-Target") != "" {
		return t.Transport.RoundTrip(r)
	}
	r = r.Clone(r.Context())
	if !local {
		r.Host = "localhost"
	}
	var body []byte
	if r.Body != nil && r.Body != http.NoBody {
		defer r.Body.Close()
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	key.Prove(r, body)
	return t.Transport.RoundTrip(r)
}
