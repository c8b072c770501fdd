package process

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Origins lists the web pages that may call the API. An entry is an origin such as https://app.example:8443, a
// host with any scheme, and with any port unless it names one, or * for all pages.
//
// The empty list allows all pages if the node checks credentials, as DynamoDB does, because a page needs a key.
// Otherwise it allows those on loopback.
type Origins []string

// Validate rejects an entry that no origin could match.
func (o Origins) Validate() error {
	for _, entry := range o {
		if u, err := parseOrigin(entry); entry != "*" && (err != nil || u.Hostname() == "" || strings.Contains(entry, "*") || u.User != nil || strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "") {
			return fmt.Errorf("%q is not an origin such as https://app.example:8443, a host name, or *", entry)
		}
	}
	return nil
}

func parseOrigin(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "//" + text
	}
	return url.Parse(strings.ToLower(text))
}

func (o Origins) allow(origin string) bool {
	page, err := url.Parse(strings.ToLower(origin))
	if err != nil {
		return false
	}
	host := page.Hostname()
	if len(o) == 0 {
		// Browsers resolve these names themselves, so DNS cannot point them elsewhere.
		return net.ParseIP(host).IsLoopback() || strings.HasSuffix("."+host, ".localhost")
	}
	return slices.ContainsFunc(o, func(entry string) bool {
		want, err := parseOrigin(entry)
		if err != nil || want.Hostname() != host {
			return entry == "*" || entry == origin // "null" is the origin of a local file
		}
		if want.Scheme == "" {
			return want.Port() == "" || want.Port() == portOf(page)
		}
		return want.Scheme == page.Scheme && portOf(want) == portOf(page)
	})
}

func portOf(u *url.URL) string {
	if u.Port() != "" {
		return u.Port()
	}
	return map[string]string{"http": "80", "https": "443"}[u.Scheme]
}

// withOrigins refuses the requests of other pages. Leaving out the CORS headers would only hide the response, and
// not even that from a page whose DNS name has been pointed at this node.
func withOrigins(h http.Handler, o ServerOptions) http.Handler {
	if o.ChecksCredentials() && len(o.Origins) == 0 || slices.Contains(o.Origins, "*") {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := r.Header.Get("Origin")
		if origin == "" || o.Origins.allow(origin) {
			h.ServeHTTP(w, r)
			return
		}
		defer awsjson.SkipBody(w, r)()
		r = r.Clone(r.Context())
		r.Header.Del("Origin")
		routing.WriteException(w, r, &awsjson.Exception{
			Status: http.StatusForbidden, Name: "AccessDeniedException",
			Message: fmt.Sprintf("Web pages of %.200q may not call this node. To allow them, add that origin to --cors.", origin),
		})
	})
}
