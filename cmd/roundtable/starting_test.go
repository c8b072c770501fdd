package main

import (
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/process"
)

func openingConfig(t *testing.T) (c process.Config, address string) {
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	return process.Config{Operations: l, Logger: slog.New(slog.DiscardHandler)}, l.Addr().String()
}

func TestSlowStartAnswersLiveness(t *testing.T) {
	dir := t.TempDir()
	certificate, key, err := must.Get(certs.OpenCA(dir, "test")).Issue(dir, "eu", "test", []string{"127.0.0.1"}, time.Hour)
	must.Succeed(t, err)
	ctx := operations.WithTrust(t.Context(), operations.Trust{CAFile: filepath.Join(dir, "ca.pem")})
	for _, scheme := range []string{"http://", "https://"} {
		c, address := openingConfig(t)
		c.Certificate, c.OperationsTLS = must.Get(certs.Open(certs.Files{Certificate: certificate, Key: key}, c.Logger)), scheme == "https://"
		handOver := serveWhileOpening(c, time.Millisecond)
		defer must.Get(net.Dial("tcp", address)).Close() // a silent client must not block the start
		must.Get(operations.Call(ctx, http.MethodGet, scheme+address, "/healthz"))
		for _, path := range []string{"/readyz", "/readyz?strong=ignore", "/status"} {
			if _, err := operations.Call(ctx, http.MethodGet, scheme+address, path); err == nil || !strings.Contains(err.Error(), "503 Service Unavailable: starting") {
				t.Errorf("%s%s: %v", scheme, path, err)
			}
		}
		handOver()
		defer must.Get(net.Dial("tcp", address)).Close()
		must.Get(c.Operations.Accept()).Close()
	}
}

func TestQuickStartLeavesConnectionsToTheNode(t *testing.T) {
	c, address := openingConfig(t)
	handOver := serveWhileOpening(c, time.Hour)
	defer must.Get(net.Dial("tcp", address)).Close()
	handOver()
	must.Get(c.Operations.Accept()).Close()
}

func TestSlowStartThatFails(t *testing.T) {
	c, address := openingConfig(t)
	handOver := serveWhileOpening(c, time.Millisecond)
	must.Get(operations.Call(t.Context(), http.MethodGet, address, "/healthz"))
	must.Succeed(t, c.Operations.Close())
	handOver()
	serveWhileOpening(process.Config{}, 0)() // no operations port
}
