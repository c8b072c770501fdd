// Package console serves the web console: its files, its settings, and the API on the same origin.
//
// The console has no rights of its own. The browser signs each request, and the API's handler or
// the operations port's guard decides on it.
package console

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/admin/console/manual"
)

const (
	// Path is where the console is served.
	Path       = "/console/"
	apiPath    = Path + "api"
	manualPath = Path + "manual/"
)

// contentSecurityPolicy ends with the directive form-action, whose value depends on the page.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"frame-ancestors 'none'; base-uri 'none'; require-trusted-types-for 'script'; trusted-types 'none'; form-action "

// Config is what the browser learns about the node before anyone signs in.
type Config struct {
	Region  string `json:"region"`
	Node    string `json:"node"`
	Account string `json:"account"`
	Version string `json:"version"`
	// SignIn is whether the node checks credentials.
	SignIn bool `json:"signIn"`
	// Regions are this region and the linked ones.
	Regions []string `json:"regions"`
	// URLs are the origins at which browsers reach the consoles of regions, as far as they are known.
	URLs map[string]string `json:"urls,omitempty"`
	// Routing is whether API requests that are signed for a linked region are forwarded.
	Routing bool `json:"routing"`
	// APIRefusal is why this caller may not use the API here, or empty. It is set for each request.
	APIRefusal string `json:"apiRefusal"`
}

// Options configure the console on one port.
type Options struct {
	Config Config
	// LinkedRegions, if set, returns the regions to add to Config.Regions for each request.
	LinkedRegions func() []string
	// API is the API port's handler, or the global endpoint's if Config.Routing is set.
	API http.Handler
	// OperationsPort is set if the port does not otherwise serve the API.
	OperationsPort bool
	// APIHasTLS is whether the API port requires TLS.
	APIHasTLS bool
}

type handler struct {
	o       Options
	origins http.CrossOriginProtection
	manual  http.Handler
	// slots bounds the API requests in progress on the operations port.
	slots chan struct{}
}

// Mount returns a handler that serves the console and passes all other requests to next.
func Mount(o Options, next http.Handler) http.Handler {
	h := &handler{o: o, manual: http.StripPrefix(manualPath, manual.Handler()), slots: make(chan struct{}, maxRequests)}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if matches(r) {
			h.serve(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

// matches leaves other POST requests alone, because API clients may use any path.
func matches(r *http.Request) bool {
	path := r.URL.Path
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return path == apiPath
	}
	return strings.HasPrefix(path, Path) || path == "/console"
}

func (h *handler) serve(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", contentSecurityPolicy+"'none'")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
	header.Set("Cache-Control", "no-cache")
	switch path := r.URL.Path; {
	case path == "/console":
		http.Redirect(w, r, Path, http.StatusFound)
	case path == apiPath:
		h.serveAPI(w, r)
	case path == Path+"config":
		h.serveConfig(w, r)
	case strings.HasPrefix(path, manualPath):
		// The manual submits its search form. The console submits none, so a secret cannot end up in a URL.
		header.Set("Content-Security-Policy", contentSecurityPolicy+"'self'")
		h.manual.ServeHTTP(w, r)
	default:
		serveFile(w, r, strings.TrimPrefix(path, Path))
	}
}

// config returns the configuration with the regions that are linked now.
func (h *handler) config() Config {
	config := h.o.Config
	if h.o.LinkedRegions != nil {
		config.Regions = slices.Concat(config.Regions, h.o.LinkedRegions())
	}
	return config
}

func (h *handler) serveConfig(w http.ResponseWriter, r *http.Request) {
	if h.crossSite(r) {
		http.Error(w, crossSiteRefusal, http.StatusForbidden)
		return
	}
	config := h.config()
	config.APIRefusal = h.refusal(r)
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(config) // the client may have gone
}

// crossSite checks r as a POST, because the standard check exempts GET.
func (h *handler) crossSite(r *http.Request) bool {
	return h.origins.Check(&http.Request{Method: http.MethodPost, Host: r.Host, URL: r.URL, Header: r.Header}) != nil
}
