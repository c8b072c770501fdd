package function

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

type transport func(*http.Request) (*http.Response, error)

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func respond(status int, body string, headers ...string) *http.Response {
	r := &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return r
}

// newClient has the functions "web" and "emulated", and any other at its endpoint.
func newClient(t *testing.T, f transport, change ...func(*Config)) *Client {
	t.Helper()
	config := Config{Endpoint: "http://lambda.test/", Transport: f, URLs: []string{
		"web=https://user:secret@secret.test/secret?token=secret, emulated=http://emulator.test" + emulatorPath,
	}}
	for _, apply := range change {
		apply(&config)
	}
	c, err := NewClient(config)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOutcomes(t *testing.T) {
	objstoretest.UseDummyCredentials(t)
	const ok, failed, version = "", "failed", "X-Amz-Executed-Version"
	const document = `{"errorMessage":"boom","errorType":"errorString"}`
	for i, test := range []struct {
		function string
		response *http.Response
		want     string // ok, failed or the text of an error
	}{
		{"aws", respond(200, "null", version, "3"), ok},
		{"aws", respond(200, document, version, "3"), ok},
		{"aws", respond(200, "null", version, "3", "X-Amz-Function-Error", "Handled"), failed},
		{"aws", respond(202, ""), "HTTP 202"},
		{"aws", respond(429, "secret", "X-Amzn-ErrorType", "TooManyRequestsException:http://secret"), "HTTP 429 TooManyRequestsException"},
		{"aws", respond(500, ""), "HTTP 500"},
		{"function", respond(200, document), failed},
		{"emulated", respond(200, `{"batchItemFailures":[]}`), ok},
		{"emulated", respond(200, `"Task timed out after the last order"`), ok},
		{"emulated", respond(200, `{"errorMessage":"","errorType":"Exception"}`), failed},
		{"emulated", respond(200, "Task timed out after 3.00 seconds"), failed},
		{"emulated", respond(502, `{"errorType":"Runtime.ExitError"}`), failed},
		{"emulated", respond(400, ""), "HTTP 400"},
		{"web", respond(204, ""), ok},
		{"web", respond(200, `{"errorMessage":null}`), ok},
		{"web", respond(200, strings.Repeat(" ", maxResponseBytes+1)), failed},
		{"web", respond(422, ""), failed},
		{"web", respond(500, ""), failed},
		{"web", respond(401, "secret"), "HTTP 401"},
		{"web", respond(502, "Bad Gateway"), "HTTP 502"},
		{"web", respond(307, "", "Location", "http://secret.test/"), "HTTP 307"},
	} {
		calls := 0
		c := newClient(t, func(*http.Request) (*http.Response, error) { calls++; return test.response, nil })
		result, err := c.Invoke(t.Context(), test.function, []byte("{}"))
		got := ok
		if err != nil {
			got = err.Error()
		} else if result.FunctionError != "" {
			got = failed
		}
		if calls != 1 || !strings.Contains(got, test.want) || (got == ok) != (test.want == ok) || strings.Contains(got, "secret") || len(result.Payload) > maxResponseBytes {
			t.Errorf("case %d: got %q after %d requests, want %q", i, got, calls, test.want)
		}
	}
}

func TestInvokeAPIRequest(t *testing.T) {
	objstoretest.UseDummyCredentials(t)
	keys := writeFile(t, filepath.Join(t.TempDir(), "keys"), "[a]\naws_access_key_id=test\naws_secret_access_key=test-secret\n")
	verifier, err := auth.New(auth.Options{File: keys, Region: "eu-west-3"})
	if err != nil {
		t.Fatal(err)
	}
	var sent *http.Request
	record := func(r *http.Request) (*http.Response, error) {
		sent = r
		return respond(200, "null", "X-Amzn-RequestId", "id-1", "X-Amz-Executed-Version", "7"), nil
	}
	c := newClient(t, record, func(c *Config) { c.Endpoint = "https://lambda.eu-west-3.amazonaws.com" })
	result, err := c.Invoke(t.Context(), "arn:aws:lambda:eu:000000000000:function:orders:$LATEST", []byte("{}"))
	if err != nil || result.RequestID != "id-1" || result.ExecutedVersion != "7" || string(result.Payload) != "null" {
		t.Fatalf("%+v, %v", result, err)
	}
	if got := sent.URL.String(); got != "https://lambda.eu-west-3.amazonaws.com/2015-03-31/functions/orders/invocations?Qualifier=%24LATEST" {
		t.Error(got)
	}
	if _, err := verifier.VerifyFor("lambda", sent, []byte("{}")); err != nil {
		t.Error(err)
	}

	// Instance metadata is disabled here, so an attempt to use it would fail the invocation.
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	if _, err := newClient(t, record).Invoke(t.Context(), "orders", nil); err != nil || sent.Header.Get("Authorization") != "" {
		t.Errorf("without credentials: %v, %v", sent.Header, err)
	}
}

func TestURLRequest(t *testing.T) {
	objstoretest.UseDummyCredentials(t)
	file := writeFile(t, filepath.Join(t.TempDir(), "headers"), "# token\r\nx-api-key: one\r\n")
	var sent *http.Request
	c := newClient(t, func(r *http.Request) (*http.Response, error) { sent = r; return respond(200, ""), nil },
		func(c *Config) { c.HeaderFiles = []string{"web=" + file} })
	for _, key := range []string{"one", "two"} {
		if _, err := c.Invoke(t.Context(), "web", nil); err != nil {
			t.Fatal(err)
		}
		if user, _, _ := sent.BasicAuth(); sent.Header.Get("X-Api-Key") != key || user != "user" || sent.URL.RawQuery != "token=secret" {
			t.Errorf("%s with %v", sent.URL, sent.Header)
		}
		writeFile(t, file, "X-Api-Key: two")
	}
	if _, err := c.Invoke(t.Context(), "emulated", nil); err != nil || sent.Header.Get("X-Api-Key")+sent.Header.Get("Authorization") != "" {
		t.Errorf("another function got %v: %v", sent.Header, err)
	}
}

func TestCredentialsNeedTLS(t *testing.T) {
	headers := []string{"web=" + writeFile(t, filepath.Join(t.TempDir(), "headers"), "Authorization: secret")}
	for _, c := range []Config{
		{URLs: []string{"web=http://web.test"}, HeaderFiles: headers},
		{URLs: []string{"web=HTTP://user:secret@web.test"}}, {URLs: []string{"web=http://web.test/?token=secret"}},
	} {
		if _, err := NewClient(c); err == nil || !strings.Contains(err.Error(), plaintextScheme) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", c.URLs, err)
		}
	}
	for url, want := range map[string]string{"http://[::1]:1/": "http://[::1]:1/", "http+plaintext://web.test/?a": "http://web.test/?a"} {
		var sent *http.Request
		c := newClient(t, func(r *http.Request) (*http.Response, error) { sent = r; return respond(200, ""), nil },
			func(c *Config) { c.URLs, c.HeaderFiles = []string{"web=" + url}, headers })
		if _, err := c.Invoke(t.Context(), "web", nil); err != nil || sent.URL.String() != want || sent.Header.Get("Authorization") != "secret" {
			t.Errorf("%s: sent %v: %v", url, sent, err)
		}
	}
}

func TestNames(t *testing.T) {
	unused := func(*http.Request) (*http.Response, error) { t.Error("a request was sent"); return nil, io.EOF }
	c := newClient(t, unused)
	for _, name := range []string{"", "..", "a/b", "a?b", "a:b/c", "a%2fb", "a\n", "http://other.test", "web:live", strings.Repeat("a", 65)} {
		if _, err := c.Invoke(t.Context(), name, nil); err == nil || c.Has(name) {
			t.Errorf("%q was accepted", name)
		}
	}
	c = newClient(t, unused, func(c *Config) { c.Endpoint = "" })
	if _, err := c.Invoke(t.Context(), "other", nil); !errors.Is(err, ErrNotConfigured) || c.Has("other") || !c.Has("000000000000:function:web") {
		t.Errorf("without an endpoint: %v", err)
	}
}

func TestErrorsHideSecrets(t *testing.T) {
	bare := writeFile(t, filepath.Join(t.TempDir(), "token"), "secret")
	web := []string{"web=https://web.test"}
	for i, config := range []Config{
		{Endpoint: "http://user:secret@lambda.test"}, {Endpoint: "secret.test"}, {Timeout: -1},
		{URLs: []string{"http://web.test/?token=secret"}}, {URLs: []string{"web=ftp://secret"}}, {URLs: []string{"web=http://a/,secret"}},
		{URLs: []string{"web=http://secret", "web=http://secret"}}, {HeaderFiles: []string{"web=secret"}},
		{URLs: web, HeaderFiles: []string{"web=Bearer secret"}}, {URLs: web, HeaderFiles: []string{"web=" + bare}},
		{URLs: web, HeaderFiles: []string{"web=" + os.DevNull}},
	} {
		if _, err := NewClient(config); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("configuration %d: %v", i, err)
		}
	}
	for want, cause := range map[string]error{
		"connection refused": &net.OpError{Op: "dial secret", Err: syscall.ECONNREFUSED},
		"cannot resolve":     &net.DNSError{Name: "secret.test"},
		"connection failed":  errors.New("malformed response: secret"),
	} {
		_, err := newClient(t, func(*http.Request) (*http.Response, error) { return nil, cause }).Invoke(t.Context(), "web", nil)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestConcurrencyAndTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int32
		c := newClient(t, func(r *http.Request) (*http.Response, error) {
			running.Add(1)
			defer running.Add(-1)
			<-r.Context().Done()
			return nil, r.Context().Err()
		}, func(c *Config) { c.Timeout = time.Second })
		for name, want := range map[string]int32{"web": 3, "emulated": 1} {
			var calls sync.WaitGroup
			for range 3 {
				calls.Go(func() {
					if _, err := c.Invoke(t.Context(), name, nil); err == nil || !strings.Contains(err.Error(), "no response within 1s") {
						t.Errorf("%s: %v", name, err)
					}
				})
			}
			synctest.Wait()
			if got := running.Load(); got != want {
				t.Errorf("%s has %d concurrent invocations, want %d", name, got, want)
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			if _, err := c.Invoke(ctx, name, nil); !errors.Is(err, context.Canceled) {
				t.Errorf("%s, canceled: %v", name, err)
			}
			calls.Wait()
		}
	})
}

func TestFailuresQuoteNoResponse(t *testing.T) {
	const reported = "X-Amz-Function-Error"
	for want, response := range map[string]*http.Response{
		"Unhandled it reported an error":                   respond(200, "secret", reported, "secret", "X-Amzn-RequestId", "secret"),
		"Handled it reported an error (Runtime.ExitError)": respond(200, `{"errorType":"Runtime.ExitError"}`, reported, "Handled"),
		"Unhandled it returned an error":                   respond(200, `{"errorType":"secret"}`),
		"Unhandled HTTP 409 Conflict":                      respond(409, "secret"),
		"HTTP 403 Forbidden":                               respond(403, "", "X-Amzn-ErrorType", "secretException"),
	} {
		result, err := newClient(t, func(*http.Request) (*http.Response, error) { return response, nil }).Invoke(t.Context(), "web", nil)
		if got := fmt.Sprintln(result.FunctionError, result.Cause, result.LambdaRequestID, err); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
