package console

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// The operations port has no connection limit, so that health checks always get through. API
// requests there are limited instead. A request that waits has not had its body read.
const (
	maxRequests = 64
	slotWait    = 5 * time.Second
)

const (
	crossSiteRefusal      = "Cross-site requests are not allowed."
	anyCredentialsRefusal = "This node accepts any credentials, so its operations port serves the API only to its own machine. " +
		"Open the console there or through a tunnel, with localhost as the host, or set --credentials."
	plainTextRefusal = "The API port requires TLS and the operations port does not use it. " +
		"Set --ops-tls, or open the console on the node's own machine or through a tunnel, with localhost as the host."
	insecureRefusal = "Over plain HTTP, anyone on the network could alter this page and steal the key that is typed into it. " +
		"Set --ops-tls, or open the console on the node's own machine or through a tunnel, with localhost as the host."
)

// refusal says why the caller may not use the API on this port, or is empty. The operations port
// may be reachable where the API port is not, so it must not offer the API on weaker terms.
//
// This also stops DNS rebinding: a foreign page has neither a local Host nor a valid signature.
func (h *handler) refusal(r *http.Request) string {
	switch {
	case h.o.Config.SignIn && !isSecureContext(r):
		return insecureRefusal
	case !h.o.OperationsPort || opsguard.IsLocal(r):
		return ""
	case !h.o.Config.SignIn:
		return anyCredentialsRefusal
	case h.o.APIHasTLS && r.TLS == nil:
		return plainTextRefusal
	}
	return ""
}

// isSecureContext reports whether the browser's own connection has TLS or stays on its machine. The node's
// connection may not show that, behind a proxy or a container's published port. Browsers send Sec-Fetch-Site
// only over such connections.
func isSecureContext(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("Sec-Fetch-Site") != "" || opsguard.IsLocalHost((&url.URL{Host: r.Host}).Hostname())
}

func (h *handler) serveAPI(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	// Without an Origin the API sends no CORS headers, here or in another region.
	call := r.Clone(r.Context())
	call.Header.Del("Origin")
	x := h.check(r)
	if x == nil && h.o.OperationsPort {
		if x = h.acquire(r); x == nil {
			defer func() { <-h.slots }()
		}
	}
	if x == nil {
		h.o.API.ServeHTTP(w, call)
		return
	}
	if x.Status == http.StatusMethodNotAllowed {
		w.Header().Set("Allow", http.MethodPost)
	}
	defer awsjson.SkipBody(w, r)()
	routing.WriteException(w, call, x)
}

func (h *handler) check(r *http.Request) *awsjson.Exception {
	if h.crossSite(r) {
		return &awsjson.Exception{Status: http.StatusForbidden, Name: "AccessDeniedException", Message: crossSiteRefusal}
	}
	if r.Method != http.MethodPost {
		return &awsjson.Exception{Status: http.StatusMethodNotAllowed, Name: "UnknownOperationException", Message: "API requests use POST."}
	}
	if refusal := h.refusal(r); refusal != "" {
		return &awsjson.Exception{Status: http.StatusForbidden, Name: "AccessDeniedException", Message: refusal}
	}
	// A node that accepts any credentials would run such a request in the wrong region.
	config := h.config()
	if region := auth.SignedRegion(r); !config.Routing && region != config.Region && slices.Contains(config.Regions, region) {
		return &awsjson.Exception{Status: http.StatusBadRequest, Name: "ValidationException", Message: fmt.Sprintf(
			"This node does not forward requests to region %s. Open that region's console, or set --routing-listen.", region)}
	}
	return nil
}

func (h *handler) acquire(r *http.Request) *awsjson.Exception {
	wait := time.NewTimer(slotWait)
	defer wait.Stop()
	select {
	case h.slots <- struct{}{}:
		return nil
	case <-wait.C:
	case <-r.Context().Done():
	}
	return &awsjson.Exception{Status: http.StatusBadRequest, Name: "ThrottlingException", Message: "Too many console requests are in progress. Try again."}
}
