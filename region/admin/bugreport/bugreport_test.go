package bugreport

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestRedactionKeepsOrdinaryErrors(t *testing.T) {
	r := newRedactor(nil, nil, []string{"ROUNDTABLE_TLS_KEY=/etc/key.pem"})
	for _, text := range []string{
		"dial tcp 127.0.0.1:7000: connect: connection refused",
		"open /etc/key.pem: permission denied",
		"partition 1798772360617039 has no leader; the nodes' clocks differ, and this node's is ahead",
		`table "orders" has no index "by-date": run "roundtable region link"`,
		`rpc error: code = Unavailable desc = "transport: authentication handshake failed: EOF"`,
		"read s3://backups/eu/manifest: HTTP 403 AccessDenied",
		"/data/000123.sst: checksum mismatch at offset 4096",
	} {
		if got := r.text(text); got != text {
			t.Errorf("%s\nbecame\n%s", text, got)
		}
	}
}

func TestRedactionRemovesOnlyTheData(t *testing.T) {
	r := newRedactor(
		map[string][]string{"endpoint": {"http://u:first%2Fone@localhost"}},
		map[string][]string{"gossip-key": {"second-one"}, "function": {"f=https://localhost/hook/third-one-in-a-path"}},
		[]string{"OTEL_EXPORTER_OTLP_HEADERS=a=fourth-one,b=Bearer%20fifth-one", "PGPASSWORD=sixth-one"})
	key := []byte("customer-4711")
	for _, c := range [][2]string{
		{"got first/one second-one third-one-in-a-path fourth-one fifth-one sixth-one back", "got _ _ _ _ _ _ back"},
		{"connect to postgres://u:p/w@d@db/reports?password=x failed", "connect to postgres://_@db/reports?_ failed"},
		{"connect to u:pw@db failed", "connect to _@db failed"},
		{`Post "https://localhost/hook?sig=x": EOF`, `Post "https://localhost/_": EOF`},
		{"host=db password=a b: connection refused", "host=db password=_: connection refused"},
		{"sent Bearer abc for AKIAIOSFODNN7EXAMPLE and eyJa.b.c", "sent Bearer _ for _ and _"},
		{fmt.Sprintf("line 3: found %q in the header", `http://a/b" c`), `line 3: found "_" in the header`},
		{`found "a 'b" and "c' d" twice`, `found "_" and "_" twice`},
		{`found "cut off`, `found "_"`},
		{`desc = "no item \"a\" here"`, `desc = "no item \"_\" here"`},
		{`Value 'O'Brien' is invalid`, `Value '_' is invalid`},
		{`cannot apply {"pk":{"N":1}}: disk full`, "cannot apply _: disk full"},
		{`cannot apply {"pk":4711`, "cannot apply _"},
		{`Input collection ["a"b", "a"b"] contains duplicates.`, "Input collection _ contains duplicates."},
		{"cannot be converted to a numeric value: a: b\nc", "cannot be converted to a numeric value: _"},
		{"Key (pk)=(a) exists", "Key (pk)=(_"},
		{fmt.Sprintf("cannot drop the keys from %x to %v: EOF", key, key), "cannot drop the keys from _ to _: EOF"},
		{"too large\n" + hex.Dump(key), "too large\n_"},
		{"the key with hash 0123456789abcdef is hot", "the key with hash _ is hot"},
	} {
		if got := strings.ReplaceAll(r.text(c[0]), redacted, "_"); got != c[1] {
			t.Errorf("%s\n got: %s\nwant: %s", c[0], got, c[1])
		}
	}
}

func TestStatusLosesHotKeysButNoDigits(t *testing.T) {
	var out strings.Builder
	status := map[string]any{"hotKeys": []map[string]any{{"hash": "ab12", "group": uint64(1<<63 + 1), "why": `found "x"`}}}
	must.Succeed(t, newRedactor(nil, nil, nil).writeJSON(&out, status))
	const want = `{"hotKeys":[{"group":9223372036854775809,"hash":"[redacted]","why":"found\"[redacted]\""}]}`
	if got := strings.Join(strings.Fields(out.String()), ""); got != want {
		t.Error(got)
	}
}

func TestLogIsBoundedAndKeepsWarnings(t *testing.T) {
	var original, report strings.Builder
	logger, log := Record(slog.New(slog.NewTextHandler(&original, nil)))
	logger, _ = Record(logger)
	logger.With("table", "orders").WithGroup("g").Warn("failed", "key_hash", "planted", "from", []byte("planted"), "panic", "planted",
		"stack", "main.f({0x41, 0x2})", "long", "a "+strings.Repeat("planted", fieldBytes))
	for i := range 5000 {
		logger.Info("routine", "n", i)
	}
	must.Succeed(t, log.write(&report, newRedactor(nil, nil, nil)))
	for text, want := range map[string]bool{
		"of the 5001 lines": true, "msg=failed table=orders g.key_hash=[redacted] g.from=[redacted]": true, "main.f(...)": true,
		"a [truncated]": true, "n=4999\n": true, "n=0\n": false, "planted": false,
	} {
		if strings.Contains(report.String(), text) != want {
			t.Errorf("%q is in the report: %t\n%.500s", text, !want, &report)
		}
	}
	if !strings.Contains(original.String(), "table=orders g.key_hash=planted") {
		t.Errorf("the node's own log has changed: %.200s", &original)
	}
}

func TestCollectorIsolatesFiles(t *testing.T) {
	c := newCollector(func(ctx context.Context, r request, w io.Writer) error {
		switch r.File {
		case "hangs", settingsFile:
			<-ctx.Done()
		case "panics":
			panic("planted")
		case "large":
			_, _ = io.CopyN(w, rand.Reader, maxFileBytes+1) // the CPU profiler ignores errors too
		}
		return nil
	})
	expect := func(file, want string) {
		t.Helper()
		result := make(chan error, 1)
		method.Bind(c.handle)("a", 0, fmt.Appendf(nil, `{"file":%q}`, file), func(_ []byte, err error) { result <- err })
		if err := <-result; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", file, err, want)
		}
	}
	must.Succeed(t, c.start(request{"hangs", maxProfile}, func([]byte, error) {}))
	expect("hangs", "another report")
	for range 2 { // or concurrent reports would leave out the whole node
		must.Succeed(t, c.start(request{settingsFile, maxProfile}, func([]byte, error) {}))
	}
	expect("panics", "panic: [redacted]")
	expect("large", "exceeds 4 MiB")
	expect("small", "<nil>")
	expect("small", "<nil>")
	must.Succeed(t, c.close())
	expect("small", "shutting down")
}

func TestRunningCPUProfileIsLeftAlone(t *testing.T) {
	var out limitedBuffer
	profile := func() error { return files{}.write(t.Context(), request{cpuFile, time.Millisecond}, &out) }
	must.Succeed(t, pprof.StartCPUProfile(io.Discard))
	for range 2 {
		if err := profile(); !strings.Contains(fmt.Sprint(err), "another CPU profile") {
			t.Errorf("got %v", err)
		}
	}
	pprof.StopCPUProfile()
	if err := profile(); err != nil || len(out) == 0 {
		t.Errorf("%d bytes, %v", len(out), err)
	}
}
