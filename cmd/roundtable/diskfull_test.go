package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/engine"
)

func TestWaitForDiskSpace(t *testing.T) {
	for need, cause := range map[uint64]error{
		200 << 20:    fmt.Errorf("open state: %w", &engine.DiskFullError{Dir: "/data/state", Need: 200 << 20}),
		spaceToRetry: syscall.ENOSPC,
	} {
		synctest.Test(t, func(t *testing.T) {
			var free atomic.Uint64
			free.Store(need - 1)
			w := newSpaceWait("/data", cause, slog.New(slog.DiscardHandler))
			w.measure = func(string) (engine.Space, error) { return engine.Space{Free: free.Load()}, nil }
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			if w.wait(ctx) {
				t.Error("the wait ended without enough space")
			}
			for path, want := range map[string]int{"/healthz": http.StatusOK, "/readyz": http.StatusServiceUnavailable} {
				got := httptest.NewRecorder()
				w.ServeHTTP(got, httptest.NewRequest(http.MethodGet, path, nil))
				if got.Code != want || want != http.StatusOK && !strings.Contains(got.Body.String(), fmt.Sprintf("once %d MiB are free", need>>20)) {
					t.Errorf("%s: %d %s", path, got.Code, got.Body)
				}
			}
			time.AfterFunc(time.Hour, func() { free.Store(need) })
			if !w.wait(t.Context()) || free.Load() != need {
				t.Error("the wait did not end with the space")
			}
		})
	}
}

func TestClientsOfABalancerHearOfAFullDisk(t *testing.T) {
	for isAPI, header := range map[bool]string{true: "PROXY TCP4 192.0.2.7 127.0.0.1 1 2\r\n", false: ""} {
		l := likeNodeListener(must.Get(net.Listen("tcp", "127.0.0.1:0")), process.Config{Proxies: []string{"127.0.0.1"}}, isAPI)
		server := &http.Server{Handler: newSpaceWait("/data", syscall.ENOSPC, nil)}
		defer server.Close()
		go server.Serve(l)
		conn := must.Get(net.Dial("tcp", l.Addr().String()))
		defer conn.Close()
		must.Get(io.WriteString(conn, header+"GET / HTTP/1.0\r\n\r\n"))
		if got := string(must.Get(io.ReadAll(conn))); !strings.Contains(got, "the disk is full") {
			t.Errorf("after %q: %s", header, got)
		}
	}
}
