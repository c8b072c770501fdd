package operations

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// Preference says what a command does when both dev and serve run.
type Preference int

const (
	// Unambiguous refuses to choose. It is for commands that change something.
	Unambiguous Preference = iota
	// PreferServe and PreferDev are for commands that only read.
	PreferServe
	PreferDev
)

// Local is the host:port addresses on which serve and dev listen for operators.
type Local struct{ Serve, Dev string }

const probeTimeout = 2 * time.Second

// Discover returns the endpoint of the node that runs, or serve's if none does.
func (l Local) Discover(ctx context.Context, prefer Preference) (string, error) {
	serve, dev := "http://"+l.Serve, "http://"+l.Dev
	serving, err := probe(ctx, serve)
	switch {
	case serving, errors.Is(err, context.DeadlineExceeded):
		serving = true // a node that hangs must not divert a command to the other one
	case speaksTLS(ctx, l.Serve):
		serve, serving = "https://"+l.Serve, true
	}
	if serving && prefer == PreferServe {
		return serve, nil
	}
	developing, err := probe(ctx, dev)
	switch {
	case serving && prefer == Unambiguous && (developing || errors.Is(err, context.DeadlineExceeded)):
		return "", fmt.Errorf("both %s (serve) and %s (dev) may be a node: choose one with --endpoint", serve, dev)
	case developing:
		return dev, nil
	}
	return serve, nil
}

// probe distinguishes an operations port from serve's API port and from other programs.
func probe(ctx context.Context, endpoint string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	node, err := get(ctx, endpoint+"/healthz")
	return node.region != "", err
}

func speaksTLS(ctx context.Context, address string) bool {
	secure, _ := DetectTLS(ctx, address)
	return secure
}

// DetectTLS reports whether the server at host:port uses TLS, trusted or not. It returns an error unless
// the server has responded, with or without TLS.
func DetectTLS(ctx context.Context, address string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := new(tls.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		return false, nil
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return true, nil
	}
	return err == nil, err
}

// LacksAPI reports whether endpoint is an operations port without the DynamoDB API. That of dev has both.
func LacksAPI(ctx context.Context, endpoint string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	endpoint = strings.TrimSuffix(endpoint, "/")
	if node, _ := get(ctx, endpoint+"/healthz"); node.region == "" {
		return false
	}
	root, err := get(ctx, endpoint+"/") // 400 is the response of dev in place of DynamoDB Local
	return err == nil && root.code != http.StatusOK && root.code != http.StatusBadRequest
}

// portInfo is what an operations port says about itself in every response.
type portInfo struct {
	code            int
	region, keyFile string
	// address is the other end of the connection.
	address netip.AddrPort
}

func get(ctx context.Context, target string) (g portInfo, err error) {
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		g.address, _ = netip.ParseAddrPort(info.Conn.RemoteAddr().String()) // no key fits the zero value
	}})
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return g, err
	}
	resp, err := send(req)
	if err != nil {
		return g, err
	}
	defer resp.Body.Close()
	g.code, g.region = resp.StatusCode, resp.Header.Get(opsguard.RegionHeader)
	g.keyFile, _ = url.PathUnescape(resp.Header.Get(opsguard.KeyFileHeader)) // empty after an error
	return g, nil
}
