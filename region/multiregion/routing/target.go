package routing

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"

	"github.com/roundtabledb/roundtable/replication/link"
)

// targetSlots bounds the forwarded requests that a node serves at once.
const targetSlots = 1024

// Target serves the requests that other regions forward. It implements link.RequestHandler.
type Target struct {
	handler http.Handler
	ready   func() bool
	abort   chan struct{}

	mu           sync.Mutex
	open, closed bool
	active       int
	// idle is closed when the Target is closed and has no requests.
	idle    chan struct{}
	aborted sync.Once
}

// NewTarget returns a Target that passes requests to handler after Open. ready reports whether a
// load balancer would use this node.
func NewTarget(handler http.Handler, ready func() bool) *Target {
	return &Target{handler: handler, ready: ready, abort: make(chan struct{}), idle: make(chan struct{})}
}

// Open begins to admit requests.
func (t *Target) Open() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open = true
}

// Close refuses new requests and waits for the others. It aborts them when ctx ends.
func (t *Target) Close(ctx context.Context) error {
	t.mu.Lock()
	active := t.active
	if !t.closed && active == 0 {
		close(t.idle)
	}
	t.closed = true
	t.mu.Unlock()
	if active == 0 {
		return nil
	}
	select {
	case <-t.idle:
		return nil
	case <-ctx.Done():
	}
	t.aborted.Do(func() { close(t.abort) })
	<-t.idle
	return fmt.Errorf("routing: shutdown aborted forwarded requests: %w", ctx.Err())
}

// Admit implements link.RequestHandler.
func (t *Target) Admit() (link.Admission, error) {
	if err := t.acquire(); err != nil {
		return link.Admission{}, err
	}
	return link.Admission{Ready: t.ready(), Abort: t.abort, Release: t.release}, nil
}

func (t *Target) acquire() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return errors.New("the node is shutting down")
	case !t.open:
		return errors.New("the node is starting")
	case t.active == targetSlots:
		return errBusy
	}
	t.active++
	return nil
}

func (t *Target) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.active--; t.closed && t.active == 0 {
		close(t.idle)
	}
}

// Serve implements link.RequestHandler.
func (t *Target) Serve(ctx context.Context, in *link.Request, out *link.ResponseWriter) (err error) {
	address, err := url.ParseRequestURI(in.URI)
	if err != nil {
		return errors.New("invalid request URI") // err quotes the query, which may hold a signature
	}
	var body io.Reader = bytes.NewReader(in.Body)
	if in.Rest != nil {
		body = io.MultiReader(body, in.Rest)
	}
	r := &http.Request{
		Method: in.Method, URL: address, RequestURI: in.URI, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Host: in.Host, Header: in.Header, ContentLength: in.ContentLength, Body: io.NopCloser(body), RemoteAddr: in.ClientAddress,
	}
	if in.ClientTLS {
		r.TLS = &tls.ConnectionState{HandshakeComplete: true}
	}
	// As in an HTTP server, a panic ends only the request.
	defer func() {
		if recover() != nil {
			err = errors.New("the request handler panicked")
		}
	}()
	w := &responseWriter{out: out, header: http.Header{}}
	t.handler.ServeHTTP(w, r.WithContext(context.WithValue(ctx, routeKey{}, in.Route)))
	w.WriteHeader(http.StatusOK)
	return nil
}

type responseWriter struct {
	out    *link.ResponseWriter
	header http.Header
	begun  bool
}

func (w *responseWriter) Header() http.Header { return w.header }

func (w *responseWriter) WriteHeader(status int) {
	if !w.begun {
		w.begun = true
		w.out.WriteHead(status, w.header)
	}
}

func (w *responseWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.out.Write(p)
}
