package main

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/process"
)

const (
	// slowStart is how long connections to the operations port wait for a node to open its files.
	// It must stay well below the time after which a liveness probe gives up.
	slowStart = 15 * time.Second
	// handoverTimeout is how long open connections may delay the rest of the start.
	handoverTimeout = time.Second
)

// openProcess is newProcess for a supervised node. Opening takes hours if it verifies a large store.
func openProcess(c process.Config) (*process.Process, error) {
	defer notifyWhileOpening(c.Logger, slowStart)()
	defer serveWhileOpening(c, slowStart)()
	return newProcess(c)
}

// serveWhileOpening serves the operations port after a delay, until handOver is called. The socket
// stays open, so no connection is refused and no other program can take the port.
func serveWhileOpening(c process.Config, delay time.Duration) (handOver func()) {
	socket, ok := c.Operations.(*net.TCPListener)
	if !ok {
		return func() {}
	}
	var l net.Listener = borrowedListener{socket}
	if config := c.Certificate.Clients(); c.OperationsTLS && config != nil {
		l = tls.NewListener(l, config)
	}
	var running sync.WaitGroup
	server := &http.Server{
		Handler:     startingHandler(c.Node.Region),
		ReadTimeout: 10 * time.Second,
		ErrorLog:    slog.NewLogLogger(c.Logger.Handler(), slog.LevelDebug),
		// Shutdown would drop the requests that have not been read yet.
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				running.Add(1)
			case http.StateClosed:
				running.Done()
			}
		},
	}
	server.SetKeepAlivesEnabled(false)
	opening, opened := context.WithCancel(context.Background())
	running.Go(func() {
		if !loop.Sleep(opening, delay) {
			return
		}
		c.Logger.Info("still opening the data directory; the operations port answers only /healthz")
		if err := server.Serve(l); opening.Err() == nil && !errors.Is(err, net.ErrClosed) {
			c.Logger.Warn("failed to answer /healthz during the start", "error", err)
		}
	})
	return func() {
		opened()
		// SetDeadline fails only if a failed start has closed the socket.
		_ = socket.SetDeadline(time.Unix(1, 0))
		defer time.AfterFunc(handoverTimeout, func() { _ = server.Close() }).Stop()
		running.Wait()
		_ = socket.SetDeadline(time.Time{})
	}
}

func startingHandler(region string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(opsguard.RegionHeader, region) // commands recognize an operations port by it
		if r.URL.Path == "/healthz" {
			_, _ = io.WriteString(w, "ok\n")
			return
		}
		http.Error(w, "starting: the node is opening or verifying its files; see its log", http.StatusServiceUnavailable)
	}
}

// borrowedListener ends at the socket's deadline, and leaves the socket open.
type borrowedListener struct{ net.Listener }

func (l borrowedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, net.ErrClosed
	}
	return conn, err
}

func (borrowedListener) Close() error { return nil }
