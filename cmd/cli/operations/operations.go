// Package operations is the client of a node's operations port, for the operator commands. It finds the local node,
// verifies its certificate, and signs requests with the caller's AWS credentials and the node's local key.
package operations

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Refusal is an error response of the operations port.
type Refusal struct {
	Code int
	Text string
}

func (r *Refusal) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("%d %s: %s", r.Code, http.StatusText(r.Code), r.Text), ": ")
}

// Denied reports whether the caller lacks a permission.
func (r *Refusal) Denied() bool { return r.Code == http.StatusForbidden }

// mostBytes is the size limit of a response.
const mostBytes = 64 << 20

// maxMisdirected bounds the retries to reach, through a load balancer, the node that issued a cursor.
const maxMisdirected = 50

// Call sends a request to a node, and returns the response body or a Refusal. The endpoint may lack its http://.
// For a response in JSON, use a Request.
func Call(ctx context.Context, method, endpoint, path string) ([]byte, error) {
	return exchange(ctx, method, endpoint, path, nil)
}

func exchange(ctx context.Context, method, endpoint, path string, content []byte) ([]byte, error) {
	body, err := open(ctx, method, endpoint, path, content)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, mostBytes))
}

// Stream is Call for a response that is read while it is being sent. The caller closes it.
func Stream(ctx context.Context, method, endpoint, path string) (io.ReadCloser, error) {
	return open(ctx, method, endpoint, path, nil)
}

// baseURL returns an endpoint with a scheme and without a final slash. It needs a host or a port,
// because a path that is appended to "http:/" would name the host.
func baseURL(endpoint string) (string, error) {
	base := endpoint
	if !strings.Contains(base, "://") {
		base = "http://" + base
	}
	u, err := url.Parse(base)
	if err != nil {
		return "", fmt.Errorf("invalid endpoint: %w", err)
	}
	if u.Hostname() == "" && u.Port() == "" {
		return "", fmt.Errorf("the endpoint %q has no host: use a form such as http://127.0.0.1:8080", endpoint)
	}
	return strings.TrimSuffix(base, "/"), nil
}

func open(ctx context.Context, method, endpoint, path string, content []byte) (io.ReadCloser, error) {
	// A node would redirect such a path to another route.
	switch route, _, _ := strings.Cut(path, "?"); {
	case strings.Contains(route, "//"):
		return nil, errors.New("a name is empty")
	case strings.Contains(route+"/", "/./"), strings.Contains(route+"/", "/../"):
		return nil, errors.New(`"." and ".." are not valid names`)
	}
	endpoint, err := baseURL(endpoint)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, endpoint+path, bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	// A node may need neither a key nor a signature, so their absence matters only if it refuses.
	unsigned := sign(req, endpoint, content)
	resp, err := send(req)
	for try := 0; err == nil && resp.StatusCode == http.StatusMisdirectedRequest && try < maxMisdirected; try++ {
		_ = resp.Body.Close()
		req.Body, _ = req.GetBody() // it cannot fail for a bytes.Reader
		resp, err = send(req)
	}
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusNoContent {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, mostBytes))
	if err != nil {
		return nil, err
	}
	text := strings.TrimSpace(string(body))
	// An API port lacks the route, but responds to a POST as DynamoDB does, with status 400.
	if resp.Header.Get("X-Amzn-Requestid") != "" && strings.Contains(text, "#UnknownOperationException") {
		return nil, &Refusal{http.StatusNotFound, text}
	}
	if resp.StatusCode == http.StatusForbidden && unsigned != nil {
		text += "\n" + unsigned.Error()
	}
	return nil, errcode.Code(resp.Header.Get(errcode.Header)).Wrap(&Refusal{resp.StatusCode, text})
}

// Status returns a node's status report for its region.
func Status(ctx context.Context, endpoint string) (s status.Status, err error) {
	body, err := Call(ctx, http.MethodGet, endpoint, "/status")
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(body, &s); err != nil || s.Region == "" {
		return s, errors.Join(errors.New("the response is not a status: check that this is the operations port of a node"), err)
	}
	return s, nil
}
