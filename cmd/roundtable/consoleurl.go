package main

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/region/admin/console"
)

// consoleURLs reads region=URL settings into origins by region. A variable cannot be repeated, so
// a setting may be a list. Errors do not quote a URL, which might hold a password.
func consoleURLs(settings []string) (map[string]string, error) {
	origins := map[string]string{}
	for _, setting := range splitList(settings...) {
		region, address, ok := strings.Cut(setting, "=")
		if !ok || region == "" || strings.Contains(region, "/") {
			return nil, errors.New("--console-url: expected region=URL, such as eu-west-1=https://eu.example.com:8080")
		}
		origin, ok := consoleOrigin(address)
		if !ok {
			return nil, fmt.Errorf("--console-url of %s: expected http://host:port or https://host:port, without credentials, a path or a query", region)
		}
		if earlier, ok := origins[region]; ok && earlier != origin {
			return nil, fmt.Errorf("--console-url has two addresses for %s: give one, such as a load balancer's", region)
		}
		origins[region] = origin
	}
	return origins, nil
}

// consoleOrigin accepts an origin, or the console's address on it. The console does not work below another path.
func consoleOrigin(address string) (string, bool) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.RawQuery != "" {
		return "", false
	}
	if _, err := strconv.ParseUint(u.Port(), 10, 16); err != nil && u.Port() != "" {
		return "", false
	}
	return u.Scheme + "://" + u.Host, slices.Contains([]string{"/", console.Path}, strings.TrimSuffix(u.Path, "/")+"/")
}
