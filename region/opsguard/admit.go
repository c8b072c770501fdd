package opsguard

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/policy"
)

// maxBody bounds what is read to verify a signature.
const maxBody = 64 << 10

const runLocally = "run the command on the node's own machine with localhost or 127.0.0.1 as the endpoint"

var (
	errCrossSite      = errors.New("cross-site requests are not allowed")
	errAnyCredentials = errors.New("this node accepts any credentials, so a signature grants nothing: " + runLocally)
)

// admit decides whether a request is served, and whether as an operator's. It sets call.Caller.
//
// A bad signature never takes away what an unsigned request would get, so unrelated AWS
// credentials in the caller's environment do no harm.
func (g *Guard) admit(route Route, r *http.Request, call *awsjson.Request) (operator bool, err error) {
	// The check exempts GET, but these reads show items or start a profile.
	if g.origins.Check(&http.Request{Method: http.MethodPost, Host: r.Host, URL: r.URL, Header: r.Header}) != nil {
		return false, errCrossSite
	}
	action := Service + ":" + route.Action
	if r.Header.Get("Authorization") == "" && !r.URL.Query().Has("X-Amz-Signature") {
		err = fmt.Errorf("%s, or sign the request with credentials that allow %s", runLocally, action)
		if g.consoleUser(r) {
			err = fmt.Errorf("sign in with credentials that allow %s", action)
		}
	} else if call.Caller, err = g.authenticate(r); err == nil {
		err = g.o.Authorize(call, action, route.Resource(r))
	}
	switch {
	case err == nil || g.privileged(r):
		return true, nil
	case route.Class == Operator || g.consoleUser(r):
		return false, err
	case r.Header.Get("Origin") != "":
		// After DNS rebinding, a foreign page passes for same-origin.
		return false, errCrossSite
	}
	return false, nil
}

func (g *Guard) authenticate(r *http.Request) (*policy.Principal, error) {
	if g.o.Authenticate == nil {
		return nil, errAnyCredentials
	}
	// A signature covers neither malformed parameters nor the order of repeated ones.
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("invalid query: %w", err)
	}
	for name, values := range query {
		if len(values) > 1 {
			return nil, fmt.Errorf("parameter %q is given more than once", name)
		}
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxBody))
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	service := Service
	if strings.Contains(r.Header.Get("Authorization")+query.Get("X-Amz-Credential"), "/"+auth.Service+"/aws4_request") {
		service = auth.Service // a signer that is set up for the API works too
	}
	caller, err := g.o.Authenticate(service, r, body)
	if caller == nil && err == nil {
		return nil, errAnyCredentials
	}
	return caller, err
}

// privileged reports whether the caller is an operator whatever its signature.
func (g *Guard) privileged(r *http.Request) bool {
	if g.o.RemoteOperators && !g.o.ChecksCredentials && !MayBeRebound(r) {
		return true
	}
	return IsLocal(r) && !g.consoleUser(r)
}

// MayBeRebound reports whether a browser sends the request to a DNS name. After DNS rebinding, that
// name belongs to a foreign page, which passes for same-origin.
func MayBeRebound(r *http.Request) bool {
	host := (&url.URL{Host: r.Host}).Hostname()
	browser := r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != ""
	return browser && net.ParseIP(host) == nil && !IsLocalHost(host)
}

func (g *Guard) consoleUser(r *http.Request) bool {
	return g.o.ChecksCredentials && r.Header.Get(ClientHeader) == "console"
}

// IsLocal reports whether the caller is on this machine. It checks Host because a browser on this
// machine connects from loopback on behalf of any site whose name resolves to it. So does a reverse
// proxy, on behalf of its clients.
func IsLocal(r *http.Request) bool {
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Real-Ip"} {
		if r.Header.Get(name) != "" {
			return false
		}
	}
	peer, _, _ := net.SplitHostPort(r.RemoteAddr)
	return net.ParseIP(peer).IsLoopback() && IsLocalHost((&url.URL{Host: r.Host}).Hostname())
}

// IsLocalHost reports whether a host, without a port, means this machine regardless of DNS.
func IsLocalHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip.IsLoopback() || ip.IsUnspecified() || strings.EqualFold(strings.TrimSuffix(host, "."), "localhost")
}
