package function

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/destination"
)

// ErrNotConfigured means that this node has no address for a function.
var ErrNotConfigured = errors.New("not configured on this node: set --function or --lambda-endpoint")

// emulatorPath is the only path of AWS's runtime interface emulator.
const emulatorPath = "/2015-03-31/functions/function/invocations"

// Client invokes functions. It is safe for concurrent use.
type Client struct {
	transport http.RoundTripper
	timeout   time.Duration
	urls      map[string]target
	endpoint  *url.URL // nil without Lambda's API
	signer    *signer
	// emulators has a semaphore for each host that may be an emulator, which fails or crashes when
	// invocations overlap. The map is not modified after NewClient.
	emulators map[string]chan struct{}
}

// target is where one function is invoked.
type target struct {
	url        *url.URL
	headerFile string
	signed     bool
}

// NewClient validates c. It does not use the network.
func NewClient(c Config) (*Client, error) {
	if c.Timeout < 0 {
		return nil, errors.New("--function-timeout must not be negative")
	}
	client := &Client{transport: c.Transport, timeout: cmp.Or(c.Timeout, DefaultTimeout), urls: map[string]target{}, emulators: map[string]chan struct{}{}}
	if client.transport == nil {
		client.transport = &http.Transport{
			Proxy:               http.ProxyFromEnvironment,
			DialContext:         (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
			TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 30 * time.Second,
			MaxIdleConnsPerHost: 64, MaxResponseHeaderBytes: 64 << 10,
		}
	}
	if c.Endpoint != "" {
		var err error
		if client.endpoint, err = parseEndpoint(c.Endpoint); err != nil {
			return nil, err
		}
		client.signer = newSigner(client.endpoint.Hostname(), c.Region)
		if !client.signer.onAWS {
			client.emulators[client.endpoint.Host] = make(chan struct{}, 1)
		}
	}
	if err := client.addURLs(c); err != nil {
		return nil, err
	}
	return client, nil
}

// plaintextScheme is http:// with the operator's consent to send credentials over it.
const plaintextScheme = "http+plaintext://"

func (c *Client) addURLs(config Config) error {
	urls, err := parseSettings("--function", "URL", config.URLs)
	if err != nil {
		return err
	}
	files, err := parseSettings("--function-headers", "FILE", config.HeaderFiles)
	if err != nil {
		return err
	}
	for name, text := range urls {
		rest, allowsPlaintext := strings.CutPrefix(text, plaintextScheme)
		if allowsPlaintext {
			text = "http://" + rest
		}
		u, ok := parseURL(text)
		if !ok {
			return fmt.Errorf("--function %s: expected an http:// or https:// URL", name)
		}
		hasSecrets := files[name] != "" || u.User != nil || u.RawQuery != "" // a query often has a token
		if hasSecrets && u.Scheme == "http" && !allowsPlaintext && !destination.IsLoopback(u.Hostname()) {
			return fmt.Errorf("--function %s: headers, a password or a query for another machine need TLS: use https://, or %s to send them without it", name, plaintextScheme)
		}
		c.urls[name] = target{url: u, headerFile: files[name]}
		c.emulators[u.Host] = make(chan struct{}, 1)
	}
	for name, file := range files {
		if _, ok := urls[name]; !ok {
			return fmt.Errorf("--function-headers names %s, which has no --function", name)
		}
		if _, err := readHeaders(file); err != nil {
			return fmt.Errorf("function %s: %w", name, err)
		}
	}
	return nil
}

// Close closes idle connections.
func (c *Client) Close() {
	if t, ok := c.transport.(*http.Transport); ok {
		t.CloseIdleConnections()
	}
}

// Has reports whether this node has an address for the function. It does not ask Lambda whether the
// function exists.
func (c *Client) Has(nameOrARN string) bool {
	name, err := ParseName(nameOrARN)
	if err == nil {
		_, err = c.resolve(name)
	}
	return err == nil
}

func (c *Client) resolve(name Name) (target, error) {
	t, hasURL := c.urls[name.Function]
	switch {
	case hasURL && name.Qualifier != "":
		// Ignoring the qualifier would give the function ARNs that a policy's Deny does not cover.
		return target{}, errors.New("a function with a URL has no versions or aliases")
	case hasURL:
		return t, nil
	case c.endpoint == nil:
		return target{}, ErrNotConfigured
	}
	u := *c.endpoint
	u.Path, u.RawPath = strings.TrimRight(u.Path, "/")+"/2015-03-31/functions/"+name.Function+"/invocations", ""
	if name.Qualifier != "" {
		u.RawQuery = "Qualifier=" + url.QueryEscape(name.Qualifier)
	}
	return target{url: &u, signed: true}, nil
}

// Invoke runs a function and waits for its result. It does not retry. An error means that the
// function did not run or that the outcome is unknown; Result.FunctionError means that it failed.
func (c *Client) Invoke(ctx context.Context, nameOrARN string, payload []byte) (Result, error) {
	name, err := ParseName(nameOrARN)
	if err != nil {
		return Result{}, err
	}
	result, err := c.invoke(ctx, name, payload)
	if err != nil {
		return Result{}, fmt.Errorf("invoke function %s: %w", name, err)
	}
	return result, nil
}

func (c *Client) invoke(parent context.Context, name Name, payload []byte) (Result, error) {
	t, err := c.resolve(name)
	if err != nil {
		return Result{}, err
	}
	emulated := t.url.Path == emulatorPath
	if slot := c.emulators[t.url.Host]; emulated && slot != nil {
		select {
		case slot <- struct{}{}:
			defer func() { <-slot }()
		case <-parent.Done():
			return Result{}, parent.Err()
		}
	}
	ctx, cancel := context.WithTimeout(parent, c.timeout)
	defer cancel()
	request, err := c.newRequest(ctx, t, payload)
	if err != nil {
		return Result{}, err
	}
	response, body, err := c.send(request)
	switch {
	case err == nil:
		result, err := readResult(response, body, t.signed || emulated)
		if t.signed {
			result.LambdaRequestID = result.RequestID
		}
		return result, err
	case parent.Err() != nil:
		return Result{}, parent.Err()
	case ctx.Err() != nil:
		return Result{}, fmt.Errorf("no response within %s (--function-timeout)", c.timeout)
	}
	return Result{}, destination.RedactNetwork(err)
}

func (c *Client) newRequest(ctx context.Context, t target, payload []byte) (*http.Request, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, t.url.String(), bytes.NewReader(payload))
	if err != nil {
		return nil, errors.New("invalid URL")
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "roundtable")
	if user := t.url.User; user != nil {
		password, _ := user.Password()
		r.SetBasicAuth(user.Username(), password)
	}
	if t.headerFile != "" {
		headers, err := readHeaders(t.headerFile)
		if err != nil {
			return nil, err
		}
		for name, values := range headers {
			r.Header[name] = values
		}
		r.Host = cmp.Or(headers.Get("Host"), r.Host)
	}
	if t.signed {
		r.Header.Set("X-Amz-Invocation-Type", "RequestResponse")
		return r, c.signer.sign(r, payload)
	}
	return r, nil
}

// send uses the transport directly, which never follows a redirect.
func (c *Client) send(r *http.Request) (*http.Response, []byte, error) {
	response, err := c.transport.RoundTrip(r)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes+1))
	return response, body, err
}
