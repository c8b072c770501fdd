package routing

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// testNode is a node of the region "eu".
type testNode struct {
	*Target
	grpc     *grpc.Server
	listener *bufconn.Listener
	served   atomic.Int64
	unready  atomic.Bool
}

// startNode starts a node that serves h. If h is nil, the node does not know the Forward RPC.
func startNode(t *testing.T, h http.HandlerFunc) *testNode {
	n := &testNode{grpc: grpc.NewServer(link.GRPCServerOptions()...), listener: bufconn.Listen(1 << 18)}
	n.Target = NewTarget(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.served.Add(1)
		h(w, r)
	}), func() bool { return !n.unready.Load() })
	n.Open()
	server, err := link.NewServer(link.ServerOptions{Self: link.Identity{Region: "eu"}, Known: func(r string) bool { return r == "us" }})
	if err != nil {
		t.Fatal(err)
	}
	server.ServeRequests(n.Target)
	if h != nil {
		server.Register(n.grpc)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = n.grpc.Serve(n.listener) })
	t.Cleanup(func() {
		n.grpc.Stop()
		server.Close()
		serving.Wait()
	})
	return n
}

func forwarderTo(t *testing.T, nodes ...*testNode) *Forwarder {
	l, err := link.Open(link.Options{
		Self: link.Identity{Region: "us"}, Remote: "eu", Addresses: []string{"0", "1", "2"}[:len(nodes)],
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return nodes[address[0]-'0'].listener.DialContext(ctx)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	l.Pause() // forwarding does not depend on replication
	f, err := NewForwarder(onlyLink("eu", l), noop.NewMeterProvider(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func signed(method, uri string, body io.Reader) *http.Request {
	r := httptest.NewRequest(method, uri, body)
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=a/b/20000101/eu/dynamodb/aws4_request, SignedHeaders=host, Signature=0")
	return r
}

func send(f *Forwarder, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	f.ServeHTTP(w, r)
	return w
}

func post(f *Forwarder) *httptest.ResponseRecorder {
	return send(f, signed(http.MethodPost, "/", strings.NewReader("{}")))
}

func expect(t *testing.T, w *httptest.ResponseRecorder, status int, text string) {
	t.Helper()
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Errorf("got %d %.200s, want %d with %q", w.Code, w.Body, status, text)
	}
}

func ok(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") }

func TestHandles(t *testing.T) {
	f, err := NewForwarder(onlyLink("eu", &link.Link{}), noop.NewMeterProvider(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		uri, authorization string
		want               bool
	}{
		{"/", "AWS4-HMAC-SHA256 Credential=k/20000101/eu/kms/aws4_request", true},
		{"/?X-Amz-Credential=k%2F20000101%2Feu%2Fsts%2Faws4_request", "", true},
		{"/", "AWS4-HMAC-SHA256 Credential=eu/20000101/us/dynamodb/aws4_request", false},
		{"/", "AWS4-HMAC-SHA256 Credential=eu", false},
		{"/healthz", "", false},
	} {
		r := httptest.NewRequest(http.MethodGet, c.uri, nil)
		r.Header.Set("Authorization", c.authorization)
		if got := f.Handles(r); got != c.want {
			t.Errorf("%s %s: got %v", c.uri, c.authorization, got)
		}
	}
}

func TestRequestAndResponseAreUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := make(chan *http.Request, 1)
		f := forwarderTo(t, startNode(t, func(w http.ResponseWriter, r *http.Request) {
			seen <- r
			body := bytes.NewBuffer(make([]byte, 0, max(r.ContentLength, 0)+bytes.MinRead))
			if _, err := body.ReadFrom(r.Body); err != nil {
				t.Error(err)
			}
			w.Header()["X-Reply"] = []string{"b", "a"}
			w.WriteHeader(http.StatusAccepted)
			_, _ = w.Write(body.Bytes())
		}))
		data := bytes.Repeat([]byte("0123456789\xff"), limits.MaxRequestBytes/11+1)
		const uri = "/tags/a%2Fb//c?z=%20&a=1+2&a"
		for _, size := range []int{0, 16 << 10, 16<<10 + 1, 80<<10 + 1, limits.MaxRequestBytes} {
			r := signed(http.MethodPut, "https://db.test:8001"+uri, bytes.NewReader(data[:size]))
			r.Header["X-Custom"] = []string{"2", "", "\xff"}
			if size == 80<<10+1 {
				r.ContentLength = -1
			}
			w, got := send(f, r), <-seen
			if got.Method != r.Method || got.URL.RequestURI() != uri || got.Host != r.Host || got.ContentLength != r.ContentLength ||
				!reflect.DeepEqual(got.Header, r.Header) || got.RemoteAddr != r.RemoteAddr || got.TLS == nil {
				t.Errorf("sent %+v, received %+v", r.Header, got.Header)
			}
			if w.Code != http.StatusAccepted || !reflect.DeepEqual(w.Header()["X-Reply"], []string{"b", "a"}) || !bytes.Equal(w.Body.Bytes(), data[:size]) {
				t.Errorf("%d bytes: got %d %v with %d bytes", size, w.Code, w.Header(), w.Body.Len())
			}
		}
	})
}

func TestLargeBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := make(chan error, 1)
		f := forwarderTo(t, startNode(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/read" {
				_, err := io.Copy(io.Discard, r.Body)
				read <- err
			}
			w.WriteHeader(http.StatusForbidden)
		}))
		body := bytes.NewReader(make([]byte, 100<<10))
		expect(t, send(f, signed(http.MethodPost, "/", body)), http.StatusForbidden, "")
		if body.Len() < 80<<10 {
			t.Errorf("a refused body was transferred: %d bytes are left", body.Len())
		}
		truncated := io.MultiReader(body, iotest.ErrReader(io.ErrUnexpectedEOF))
		expect(t, send(f, signed(http.MethodPost, "/read", truncated)), http.StatusBadRequest, "truncated")
		if err := <-read; err == nil {
			t.Error("the target took a truncated body for a whole one")
		}
	})
}

func TestChoiceOfNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := startNode(t, ok), startNode(t, ok)
		f := forwarderTo(t, a, b)
		a.unready.Store(true)
		expect(t, post(f), http.StatusOK, "ok")
		b.grpc.Stop()
		expect(t, post(f), http.StatusOK, "ok")
		if a.served.Load() != 1 || b.served.Load() != 1 {
			t.Errorf("the nodes served %d and %d requests, want one each", a.served.Load(), b.served.Load())
		}
		if err := a.Close(t.Context()); err != nil {
			t.Error(err)
		}
		expect(t, post(f), http.StatusServiceUnavailable, "Region eu is unavailable")
	})
}

func TestDeliveredRequestIsNotRetried(t *testing.T) {
	for _, failure := range []string{"crash", "shutdown", "panic"} {
		synctest.Test(t, func(t *testing.T) {
			started := make(chan struct{})
			a, b := startNode(t, func(_ http.ResponseWriter, r *http.Request) {
				close(started)
				if failure == "panic" {
					panic("broken")
				}
				<-r.Context().Done()
			}), startNode(t, ok)
			f := forwarderTo(t, a, b)
			var sending sync.WaitGroup
			sending.Go(func() { expect(t, post(f), http.StatusInternalServerError, "Region eu did not respond") })
			<-started
			switch failure {
			case "crash":
				a.grpc.Stop()
			case "shutdown":
				ended, cancel := context.WithCancel(t.Context())
				cancel()
				if err := a.Close(ended); !errors.Is(err, context.Canceled) {
					t.Errorf("Close: %v", err)
				}
			}
			sending.Wait()
			if b.served.Load() != 0 {
				t.Errorf("%s: the request was sent again", failure)
			}
		})
	}
}

func TestSlotsAndGracefulClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{})
		n := startNode(t, func(w http.ResponseWriter, r *http.Request) {
			if r.ContentLength > 2 {
				<-proceed
			}
			ok(w, r)
		})
		f := forwarderTo(t, n)
		upload := func() *httptest.ResponseRecorder {
			return send(f, signed(http.MethodPost, "/", bytes.NewReader(make([]byte, 20<<10))))
		}
		var running sync.WaitGroup
		for range largeSlots {
			running.Go(func() { expect(t, upload(), http.StatusOK, "ok") })
		}
		synctest.Wait()
		expect(t, upload(), http.StatusBadRequest, "ThrottlingException")
		expect(t, post(f), http.StatusOK, "ok")

		var closed atomic.Bool
		running.Go(func() { closed.Store(n.Close(t.Context()) == nil) })
		synctest.Wait()
		if closed.Load() {
			t.Error("Close did not wait for the requests")
		}
		close(proceed)
		running.Wait()
		if !closed.Load() {
			t.Error("Close failed")
		}
	})
}

// onlyLink returns the lookup function of a region that is linked to one other.
func onlyLink(linked string, l Link) func(region string) Link {
	return func(region string) Link {
		if region == linked {
			return l
		}
		return nil
	}
}
