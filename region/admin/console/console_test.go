package console

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

func respond(status int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
}

// These statuses tell which handler got a request.
const (
	byAPI  = http.StatusAccepted
	byNext = http.StatusTeapot
)

func send(h http.Handler, method, path string, edit func(*http.Request)) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, path, nil), httptest.NewRecorder()
	if edit != nil {
		edit(r)
	}
	h.ServeHTTP(w, r)
	return w
}

func TestPathsAndHeaders(t *testing.T) {
	h := Mount(Options{API: respond(byAPI)}, respond(byNext))
	for request, want := range map[string]struct {
		status      int
		contentType string
	}{
		"GET /console":                            {302, "text/html"},
		"GET /console/":                           {200, "text/html"},
		"GET /console/app.js":                     {200, "text/javascript"},
		"HEAD /console/app.css":                   {200, "text/css"},
		"GET /console/config":                     {200, "application/json"},
		"GET /console/manual/operate/security.md": {200, "text/html"},
		"GET /console/lib":                        {status: 404},
		"GET /console/lib/":                       {status: 404},
		"GET /console/../console.go":              {status: 404},
		"GET /console/lib/../app.js":              {status: 404},
		"GET /console/api":                        {status: 405},
		"OPTIONS /console/api":                    {status: 405},
		"POST /console/api":                       {status: byAPI},
		"POST /console":                           {status: byNext},
		"POST /console/config":                    {status: byNext},
		"GET /consoles":                           {status: byNext},
	} {
		method, path, _ := strings.Cut(request, " ")
		w := send(h, method, path, nil)
		if w.Code != want.status || !strings.HasPrefix(w.Header().Get("Content-Type"), want.contentType) {
			t.Errorf("%s: %d %v", request, w.Code, w.Header())
		}
		for name, value := range map[string]string{
			"Content-Security-Policy": "default-src 'none';", "X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer",
			"Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Resource-Policy": "same-origin",
		} {
			if got := w.Header().Get(name); strings.HasPrefix(got, value) != (want.status != byNext) || strings.Contains(got, "unsafe") {
				t.Errorf("%s: %s is %q", request, name, got)
			}
		}
	}

	first := send(h, "GET", "/console/app.js", nil).Header()
	if first.Get("Cache-Control") != "no-cache" {
		t.Errorf("browsers need not revalidate: %v", first)
	}
	for path, want := range map[string]int{"/console/app.js": 304, "/console/app.css": 200} {
		if w := send(h, "GET", path, func(r *http.Request) { r.Header.Set("If-None-Match", first.Get("ETag")) }); w.Code != want {
			t.Errorf("%s with the ETag of app.js: %d", path, w.Code)
		}
	}
}

func TestAPIRefusals(t *testing.T) {
	loopback := func(host string) func(*http.Request) {
		return func(r *http.Request) { r.RemoteAddr, r.Host = "127.0.0.1:1", host }
	}
	open, checked := Options{OperationsPort: true}, Options{OperationsPort: true, Config: Config{SignIn: true}}
	secured := checked
	secured.APIHasTLS = true
	for name, tt := range map[string]struct {
		o       Options
		edit    func(*http.Request)
		refusal string
	}{
		"any credentials, API port":      {},
		"any credentials, local":         {o: open, edit: loopback("localhost:8080")},
		"any credentials, remote":        {o: open, refusal: "any credentials"},
		"any credentials, DNS rebinding": {o: open, edit: loopback("other.example:8080"), refusal: "any credentials"},
		"credentials, remote":            {o: checked, refusal: "plain HTTP"},
		"credentials, API port":          {o: Options{Config: checked.Config}, refusal: "plain HTTP"},
		"credentials, local proxy":       {o: checked, edit: loopback("db.example:8080"), refusal: "plain HTTP"},
		"credentials, TLS":               {o: checked, edit: func(r *http.Request) { r.TLS = &tls.ConnectionState{} }},
		"credentials, proxy with TLS":    {o: checked, edit: func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "same-origin") }},
		"credentials, published port":    {o: checked, edit: func(r *http.Request) { r.Host = "127.0.0.1:9101" }},
		"API TLS, proxy with TLS":        {o: secured, edit: func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "same-origin") }, refusal: "requires TLS"},
		"API TLS, remote":                {o: secured, refusal: "ops-tls"},
		"API TLS, local":                 {o: secured, edit: loopback("127.0.0.1")},
		"API TLS, remote with TLS":       {o: secured, edit: func(r *http.Request) { r.TLS = &tls.ConnectionState{} }},
	} {
		tt.o.API = respond(byAPI)
		h := Mount(tt.o, nil)
		var config Config
		if err := json.Unmarshal(send(h, "GET", "/console/config", tt.edit).Body.Bytes(), &config); err != nil {
			t.Fatal(err)
		}
		w := send(h, "POST", apiPath, tt.edit)
		if tt.refusal == "" && (w.Code != byAPI || config.APIRefusal != "") ||
			tt.refusal != "" && (w.Code != 403 || !strings.Contains(w.Body.String(), tt.refusal) || !strings.Contains(config.APIRefusal, tt.refusal)) {
			t.Errorf("%s: %d %s, apiRefusal %q", name, w.Code, w.Body, config.APIRefusal)
		}
	}
}

func TestCrossSiteRequests(t *testing.T) {
	h := Mount(Options{API: respond(byAPI)}, nil)
	for _, header := range [][2]string{{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Origin", "http://other.example"}, {"Origin", "null"}} {
		// A link from another site may open the console.
		for request, want := range map[[2]string]int{{"POST", apiPath}: 403, {"OPTIONS", apiPath}: 403, {"GET", Path + "config"}: 403, {"GET", Path}: 200} {
			w := send(h, request[0], request[1], func(r *http.Request) { r.Header.Set(header[0], header[1]) })
			if w.Code != want || w.Header().Get("Access-Control-Allow-Origin") != "" {
				t.Errorf("%s with %s: %d %v", request, header, w.Code, w.Header())
			}
		}
	}
}

func TestAPIRequestsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		api := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release })
		h := Mount(Options{API: api, OperationsPort: true, Config: Config{SignIn: true}}, respond(byNext))
		var requests sync.WaitGroup
		for range maxRequests {
			requests.Go(func() { send(h, "POST", "http://localhost"+apiPath, nil) })
		}
		synctest.Wait()
		if w := send(h, "POST", "http://localhost"+apiPath, nil); !strings.Contains(w.Body.String(), "ThrottlingException") {
			t.Errorf("over the limit: %d %s", w.Code, w.Body)
		}
		if w := send(h, "GET", "/healthz", nil); w.Code != byNext {
			t.Errorf("health check: %d", w.Code)
		}
		close(release)
		requests.Wait()
		if w := send(h, "POST", "http://localhost"+apiPath, nil); w.Code != 200 {
			t.Errorf("afterwards: %d %s", w.Code, w.Body)
		}
	})
}
