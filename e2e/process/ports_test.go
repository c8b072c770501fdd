package process

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/proto/peer"
	"github.com/roundtabledb/roundtable/proto/replication"
)

// How each port of a node with certificates treats each kind of client.
func TestPortsWithCertificates(t *testing.T) {
	t.Parallel()
	dir := harness.Dir(t)
	d := harness.New(t, local.Options{Regions: 3, Nodes: 1}) // the others are known, and do not run
	n, other, third := d.Nodes()[0], d.Regions[1].Name, d.Regions[2].Name
	own := harness.Certify(t, dir, n.Region, time.Hour)
	n.Args = append(append(n.Args, own.Args()...), "--ops-tls")
	must(t, n.Start())
	ctx := within(t, time.Minute)
	must(t, local.Until(ctx, "the node to be ready", func(ctx context.Context) (bool, error) {
		code, err := fetch(ctx, own.Trust, "https://"+n.Operations+"/readyz")
		return code == http.StatusOK, err
	}))
	foreign := harness.Certify(t, t.TempDir(), other, time.Hour)

	for _, at := range []string{n.API + "/", n.Operations + "/status"} {
		if code, err := fetch(ctx, own.Trust, "https://"+at); code != http.StatusOK {
			t.Errorf("%s by TLS: %d, %v", at, code, err)
		}
		if code, err := fetch(ctx, nil, "http://"+at); err == nil && code != http.StatusBadRequest {
			t.Errorf("%s in plain text: %d", at, code)
		}
		if _, err := fetch(ctx, foreign.Trust, "https://"+at); err == nil || !strings.Contains(err.Error(), "unknown authority") {
			t.Errorf("%s, for who trusts another authority: %v", at, err)
		}
	}

	showing := func(c harness.Certificate) *tls.Config {
		pair, err := tls.LoadX509KeyPair(c.Certificate, c.Key)
		must(t, err)
		return &tls.Config{
			RootCAs:              own.Trust.RootCAs,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
		}
	}
	for _, c := range []struct {
		name string
		tls  *tls.Config
		// asRegion is the response to a client that claims to be the other region, and asNode the response to a
		// call that only the region's own nodes may make.
		asRegion, asNode codes.Code
	}{
		{"plain text", nil, codes.Unavailable, codes.Unavailable},
		{"no certificate", own.Trust, codes.Unavailable, codes.Unavailable},
		{"another authority's", showing(foreign), codes.Unavailable, codes.Unavailable},
		{"an expired one", showing(harness.Certify(t, dir, other, -time.Minute)), codes.Unavailable, codes.Unavailable},
		{"a third region's", showing(harness.Certify(t, dir, third, time.Hour)), codes.PermissionDenied, codes.Unimplemented},
		{"the other region's", showing(harness.Certify(t, dir, other, time.Hour)), codes.OK, codes.Unimplemented},
	} {
		conn := connect(t, n.Peer, c.tls)
		hello := &replication.Hello{Region: other, Cluster: "roundtable", Protocol: 1, Process: "unknown"}
		if _, err := replication.NewIdentityClient(conn).Lookup(ctx, &replication.LookupRequest{Hello: hello}); status.Code(err) != c.asRegion {
			t.Errorf("%s, for a lookup: %v, want %v", c.name, err, c.asRegion)
		}
		_, err := replication.NewReplicationClient(conn).Inquire(ctx, &replication.InquireRequest{Hello: hello, TableName: "orders"})
		if c.asRegion == codes.OK { // anything more needs the region's addresses too
			if !strings.Contains(status.Convert(err).Message(), "cannot confirm") {
				t.Errorf("%s, as a region that does not run: %v", c.name, err)
			}
		} else if status.Code(err) != c.asRegion {
			t.Errorf("%s, as a region: %v, want %v", c.name, err, c.asRegion)
		}
		if _, err := peer.NewPeerClient(conn).Greet(ctx, &peer.Hello{}); status.Code(err) != c.asNode {
			t.Errorf("%s, as a node: %v, want %v", c.name, err, c.asNode)
		}
	}
	_, err := peer.NewPeerClient(connect(t, n.Peer, showing(own))).Greet(ctx, &peer.Hello{})
	if code := status.Code(err); code == codes.Unimplemented || code == codes.Unavailable {
		t.Errorf("the region's own certificate does not reach the service for its nodes: %v", err)
	}
}

// fetch returns the status of a page.
func fetch(ctx context.Context, trust *tls.Config, url string) (int, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err
	}
	answer, err := (&http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return 0, err
	}
	return answer.StatusCode, answer.Body.Close()
}

// connect connects as nodes do, with TLS below gRPC, or without any.
func connect(t *testing.T, address string, secure *tls.Config) *grpc.ClientConn {
	t.Helper()
	dial := new(net.Dialer).DialContext
	if secure != nil {
		dial = (&tls.Dialer{Config: secure}).DialContext
	}
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return dial(ctx, "tcp", address) }))
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}
