package operations

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

// Request is a call of an operator route that responds with a T in JSON.
type Request[T any] struct {
	Method, Path string
	// Body is sent as JSON, unless it is nil.
	Body any
	// OmitEndpoint keeps the endpoint out of the text of the errors of Do.
	OmitEndpoint bool
}

// Get returns a GET request. Its arguments are those of Path.
func Get[T any](route string, names ...string) Request[T] {
	return Request[T]{Method: http.MethodGet, Path: Path(route, names...)}
}

// Post returns a POST request. Its arguments are those of Path.
func Post[T any](route string, names ...string) Request[T] {
	return Request[T]{Method: http.MethodPost, Path: Path(route, names...)}
}

// Path replaces each %s in route with a name, escaped as one segment.
func Path(route string, names ...string) string {
	segments := make([]any, len(names))
	for i, name := range names {
		segments[i] = url.PathEscape(name)
	}
	return fmt.Sprintf(route, segments...)
}

// WithQuery adds the query string to a request that has none.
func (r Request[T]) WithQuery(query url.Values) Request[T] {
	if encoded := query.Encode(); encoded != "" {
		r.Path += "?" + encoded
	}
	return r
}

// WithoutEndpoint sets OmitEndpoint.
func (r Request[T]) WithoutEndpoint() Request[T] {
	r.OmitEndpoint = true
	return r
}

// Send sends the request to a node, and decodes the response. It sets no timeout, and its errors are those of Call.
func (r Request[T]) Send(ctx context.Context, endpoint string) (response T, err error) {
	var content []byte
	if r.Body != nil {
		if content, err = json.Marshal(r.Body); err != nil {
			return response, err
		}
	}
	body, err := exchange(ctx, r.Method, endpoint, r.Path, content)
	if err != nil {
		return response, err
	}
	if err := json.Unmarshal(body, &response); err != nil {
		return response, fmt.Errorf("unexpected response: %w", err)
	}
	return response, nil
}

// Do is Send with a timeout of a minute. Errors are those of Explain, after the endpoint.
func (r Request[T]) Do(ctx context.Context, endpoint string) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	response, err := r.Send(ctx, endpoint)
	if err = Explain(err); err != nil && !r.OmitEndpoint {
		err = fmt.Errorf("%s: %w", endpoint, err)
	}
	return response, err
}

// Change posts to a route that has no response body, and waits without a timeout. Errors are those of
// Explain. They name the endpoint if it has not responded.
func Change(ctx context.Context, endpoint, path string) error {
	_, err := Call(ctx, http.MethodPost, endpoint, path)
	if _, refused := errors.AsType[*Refusal](err); err == nil || refused {
		return Explain(err)
	}
	return fmt.Errorf("%s: %w", endpoint, Explain(err))
}
