package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/engine"
)

const (
	// spaceToRetry is the free space at which a node starts again if it does not know what it needs.
	// It holds a segment of the Raft log.
	spaceToRetry = 80 << 20
	// spacePollInterval also limits the rate of restarts if the disk has space but refuses writes.
	spacePollInterval = 2 * time.Second
	spaceLogInterval  = time.Minute

	stoppingOnFullDisk = "stopping on a full disk; acknowledged writes are safe, and the next start replays more of the Raft log"
)

// restartWhenSpaceIsFree keeps a process alive whose node has failed to start on a full disk, and
// restarts it once there is space. The node has been closed. It returns nil when ctx ends.
func (s *serveSettings) restartWhenSpaceIsFree(ctx context.Context, c process.Config, cause error) error {
	w := newSpaceWait(s.dataDir, cause, c.Logger)
	for address, isAPI := range map[string]bool{s.opsListen: false, s.apiListen: true} {
		if address == "" {
			continue
		}
		l, err := net.Listen("tcp", address)
		if err != nil {
			return errors.Join(cause, err)
		}
		l = likeNodeListener(l, c, isAPI)
		server := &http.Server{Handler: w, ReadHeaderTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(c.Logger.Handler(), slog.LevelDebug)}
		server.SetKeepAlivesEnabled(false)
		defer server.Close()
		go func() { _ = server.Serve(l) }() // until Close
	}
	notifySystemd(c.Logger, notifyDiskFull)
	if !w.wait(ctx) {
		c.Logger.Info("stopped")
		return nil
	}
	c.Logger.Info("the disk has space again; restarting")
	return fmt.Errorf("restart: %w", execSelf())
}

// likeNodeListener makes a listener accept what the node's API or operations port does.
func likeNodeListener(l net.Listener, c process.Config, isAPI bool) net.Listener {
	if isAPI {
		l = c.Proxies.Listener(l)
	}
	if config := c.Certificate.Clients(); (isAPI || c.OperationsTLS) && config != nil {
		l = tls.NewListener(l, config)
	}
	return l
}

// spaceWait waits for disk space, and reports that to HTTP clients.
type spaceWait struct {
	dir     string
	need    uint64
	cause   error
	logger  *slog.Logger
	measure func(dir string) (engine.Space, error)
	free    atomic.Uint64
}

func newSpaceWait(dir string, cause error, logger *slog.Logger) *spaceWait {
	w := &spaceWait{dir: dir, need: spaceToRetry, cause: cause, logger: logger, measure: engine.FreeSpace}
	if full, ok := errors.AsType[*engine.DiskFullError](cause); ok {
		w.dir, w.need = cmp.Or(full.Dir, dir), full.Need
	}
	return w
}

// wait returns true once there is enough space, and false when ctx ends.
func (w *spaceWait) wait(ctx context.Context) bool {
	var logged time.Time
	for {
		space, err := w.measure(w.dir)
		w.free.Store(space.Free)
		if !logged.IsZero() && (err != nil || space.Free >= w.need) { // the next start reports an error
			return true
		}
		if time.Since(logged) >= spaceLogInterval {
			w.logger.Error(w.reason(), "cause", w.cause)
			logged = time.Now()
		}
		if !loop.Sleep(ctx, spacePollInterval) {
			return false
		}
	}
}

func (w *spaceWait) reason() string {
	return fmt.Sprintf("the disk is full: the node starts by itself once %d MiB are free in %s, which has %d MiB; enlarge the disk, or delete files that are not the node's",
		(w.need+1<<20-1)>>20, w.dir, w.free.Load()>>20)
}

// ServeHTTP reports the process as alive, because a restart would not help, and refuses all else.
func (w *spaceWait) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/healthz" {
		_, _ = io.WriteString(rw, "ok\n")
		return
	}
	http.Error(rw, w.reason(), http.StatusServiceUnavailable)
}

// ignoreFullDisk drops the error of a shutdown that had no space for its last checkpoint.
func ignoreFullDisk(err error, logger *slog.Logger) error {
	if !node.IsDiskFull(err) {
		return err
	}
	logger.Warn(stoppingOnFullDisk, "error", err)
	return nil
}
