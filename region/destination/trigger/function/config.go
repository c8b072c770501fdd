// Package function invokes the functions that the operator has configured, through Lambda's Invoke
// API or by a POST to a URL.
//
// Callers select a function by name and never supply an address. Redirects are not followed.
// Errors never contain a URL or a header, because either may be secret.
package function

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/roundtabledb/roundtable/storage/textfile"
)

// DefaultTimeout is slightly more than the 15 minutes that a Lambda function may run.
const DefaultTimeout = 16 * time.Minute

// Config says where functions are invoked. The zero value has no functions.
type Config struct {
	// Endpoint is the URL of Lambda's API. It serves every name that is not in URLs.
	Endpoint string
	// Region signs requests to Endpoint. The default is the region in Endpoint's host name, then
	// that of the AWS configuration, then us-east-1.
	Region string
	// URLs lists functions that are invoked by a POST, as NAME=URL.
	URLs []string
	// HeaderFiles lists files of "Name: value" lines to send to functions of URLs, as NAME=FILE.
	// A file is read for each invocation, so a token can be rotated without a restart.
	HeaderFiles []string
	// Timeout limits one invocation. Zero means DefaultTimeout.
	Timeout time.Duration
	// Transport replaces the network in tests.
	Transport http.RoundTripper
}

// Names lists the functions of a valid configuration that have a URL, in no order.
func (c Config) Names() []string {
	urls, _ := parseSettings("--function", "URL", c.URLs)
	return slices.Collect(maps.Keys(urls))
}

// parseSettings reads the NAME=VALUE settings of a flag. An environment variable cannot be
// repeated, so each setting may be a list.
func parseSettings(flag, form string, settings []string) (map[string]string, error) {
	values := map[string]string{}
	for _, setting := range strings.FieldsFunc(strings.Join(settings, ","), func(r rune) bool { return r == ',' || r == '\n' }) {
		name, value, _ := strings.Cut(strings.TrimSpace(setting), "=")
		if !plainName.MatchString(name) || value == "" {
			return nil, fmt.Errorf("%s takes NAME=%s, where NAME has 1 to 64 letters, digits, hyphens or underscores; commas separate entries", flag, form)
		}
		if _, ok := values[name]; ok {
			return nil, fmt.Errorf("%s names %s twice", flag, name)
		}
		values[name] = value
	}
	return values, nil
}

func parseURL(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	return u, err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && !strings.ContainsFunc(text, unicode.IsSpace)
}

func parseEndpoint(text string) (*url.URL, error) {
	u, ok := parseURL(text)
	if !ok || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("--lambda-endpoint must be an http:// or https:// URL without credentials or a query")
	}
	return u, nil
}

var headerName = regexp.MustCompile("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$")

func readHeaders(path string) (http.Header, error) {
	text, err := os.ReadFile(path)
	if e, ok := errors.AsType[*os.PathError](err); ok {
		err = e.Err // the "path" may be a token that was given by mistake
	}
	if err == nil {
		text, err = textfile.Decode(text)
	}
	if err != nil {
		return nil, fmt.Errorf("read the file of --function-headers: %w", err)
	}
	headers := http.Header{}
	for i, line := range strings.Split(string(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, value, _ := strings.Cut(line, ":")
		if value = strings.TrimSpace(value); !headerName.MatchString(name) || value == "" || strings.ContainsFunc(value, unicode.IsControl) {
			return nil, fmt.Errorf(`line %d of the file of --function-headers is not "Name: value"`, i+1)
		}
		headers.Add(name, value)
	}
	if len(headers) == 0 {
		return nil, errors.New("the file of --function-headers has no headers")
	}
	return headers, nil
}
