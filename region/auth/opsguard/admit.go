package opsguard

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// maxBody bounds what is read to verify a signature.
const maxBody = 64 << 10

const runLocally = "run the command on the node's own machine with localhost or 127.0.0.1 as the endpoint"

var (
	errCrossSite      = errors.New("cross-site requests are not allowed")
	errAnyCredentials = errors.New("this node accepts any credentials, so a signature grants nothing: " + runLocally)
)

// standing is what an admitted caller may do.
type standing int

const (
	// limited callers get only what the route's class shows to others than operators.
	limited standing = iota
	// authorized callers are allowed the route's action. Their policies still apply to all else.
	authorized
	// privileged callers are operators whatever their signature.
	privileged
)

// admit decides whether a request is served, and whether as an operator's. It sets call.Caller.
//
// A bad signature never takes away what an unsigned request would get, so unrelated AWS
// credentials in the caller's environment do no harm.
func (g *Guard) admit(route Route, r *http.Request, call *awsjson.Request) (standing, error) {
	// The check exempts GET, but these reads show items or start a profile.
	if g.origins.Check(&http.Request{Method: http.MethodPost, Host: r.Host, URL: r.URL, Header: r.Header}) != nil {
		return limited, errCrossSite
	}
	if route.Class == Metrics && g.o.MetricsToken.matches(r) {
		return limited, nil
	}
	var err error
	known := false
	if _, bearer := bearerToken(r); bearer || r.Header.Get("Authorization") == "" && !r.URL.Query().Has("X-Amz-Signature") {
		err = g.explainUnsigned(route, r)
	} else if call.Caller, err = g.authenticate(route, r); err == nil {
		known, err = true, g.authorize(route, r, call)
	}
	switch {
	case g.isPrivileged(r) && (!known || call.Caller.Member == ""): // a team's key keeps to its account
		if !known && g.o.ChecksCredentials {
			call.Caller = &policy.Principal{ARN: LocalPrincipal}
		}
		return privileged, nil
	case err == nil:
		return authorized, nil
	case route.Class == Filtered && known:
		return limited, nil
	case route.Class != Redacted || g.o.ChecksCredentials:
		return limited, err
	case r.Header.Get("Origin") != "":
		// After DNS rebinding, a foreign page passes for same-origin.
		return limited, errCrossSite
	}
	return limited, nil
}

// authorize checks the policies of a signed caller. For a member account, it qualifies the route's table.
func (g *Guard) authorize(route Route, r *http.Request, call *awsjson.Request) error {
	action, member := Service+":"+route.Action, call.Caller.Member
	if member == "" {
		return g.o.Authorize(call, action, route.Resource(r))
	}
	if !route.ForMembers {
		return awsjson.NewException("AccessDeniedException", "User: %s is not authorized to perform: %s, because only the management account has operators", call.Caller.ARN, action)
	}
	if table := r.PathValue("table"); table != "" {
		r.SetPathValue("table", schema.QualifiedName(member, strings.TrimPrefix(table, member+":")))
	}
	resource, _ := arn.Parse(route.Resource(r))
	return g.o.Authorize(call, action, arn.Format(resource.Service, resource.Region, member, resource.Resource))
}

// explainUnsigned tells a caller without a signature how to get access.
func (g *Guard) explainUnsigned(route Route, r *http.Request) error {
	keys := "credentials that allow " + Service + ":" + route.Action
	if route.Class == Filtered {
		keys = "any valid credentials"
	}
	switch {
	case route.Class == Metrics && g.o.MetricsToken == nil:
		return fmt.Errorf("the request needs a token: set metrics-token-file on the node, and send its content as a bearer token; or sign the request with %s", keys)
	case route.Class == Metrics:
		return fmt.Errorf("the token is missing or wrong: send the content of the node's metrics-token-file as a bearer token, or sign the request with %s", keys)
	case !g.o.ChecksCredentials:
		return fmt.Errorf("%s, or sign the request with %s", runLocally, keys)
	case awsjson.FromConsole(r):
		return fmt.Errorf("sign in with %s", keys)
	}
	return fmt.Errorf("sign the request with %s, such as the admin profile from roundtable init; "+
		"or, as root or the node's user, %s (roundtable 1.1.0 or later)", keys, runLocally)
}

func (g *Guard) authenticate(route Route, r *http.Request) (*policy.Principal, error) {
	if g.o.Authenticate == nil {
		return nil, errAnyCredentials
	}
	// A signature covers neither malformed parameters nor the order of repeated ones.
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("invalid query: %w", err)
	}
	for name, values := range query {
		if len(values) > 1 && !slices.Contains(route.Sets, name) {
			return nil, fmt.Errorf("parameter %q is given more than once", name)
		}
	}
	body, err := peekBody(r, maxBody)
	if err != nil {
		return nil, err
	}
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

func (g *Guard) isPrivileged(r *http.Request) bool {
	if g.o.ChecksCredentials {
		return IsLocal(r) && g.o.LocalKey.proves(r)
	}
	return IsLocal(r) || g.o.RemoteOperators && !MayBeRebound(r)
}

// MayBeRebound reports whether a browser sends the request to a DNS name. After DNS rebinding, that
// name belongs to a foreign page, which passes for same-origin.
func MayBeRebound(r *http.Request) bool {
	host := (&url.URL{Host: r.Host}).Hostname()
	browser := r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != ""
	return browser && net.ParseIP(host) == nil && !IsLocalHost(host)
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
