//go:build unix

package roundtabletest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

const us, eu = "us-east-1", "eu-west-1"

// TestMain builds the binary of the checkout, unless ROUNDTABLE_BINARY names one.
func TestMain(m *testing.M) {
	if os.Getenv("ROUNDTABLE_BINARY") != "" {
		os.Exit(m.Run())
	}
	status, err := buildAndRun(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(status)
}

func buildAndRun(m *testing.M) (int, error) {
	dir, err := os.MkdirTemp("", "roundtabletest-")
	if err != nil {
		return 1, err
	}
	defer os.RemoveAll(dir)
	binary := filepath.Join(dir, "roundtable")
	if out, err := exec.Command("go", "-C", "../../..", "build", "-o", binary, "./cmd/roundtable").CombinedOutput(); err != nil {
		return 1, fmt.Errorf("build the binary: %w\n%s", err, out)
	}
	if err := os.Setenv("ROUNDTABLE_BINARY", binary); err != nil {
		return 1, err
	}
	return m.Run(), nil
}

// recorder is a test that is expected to fail.
type recorder struct {
	testing.TB
	output   strings.Builder
	failed   bool
	cleanups []func()
}

func (r *recorder) Cleanup(f func())               { r.cleanups = append(r.cleanups, f) }
func (r *recorder) Failed() bool                   { return r.failed }
func (r *recorder) Logf(format string, a ...any)   { fmt.Fprintf(&r.output, format+"\n", a...) }
func (r *recorder) Errorf(format string, a ...any) { r.failed = true; r.Logf(format, a...) }
func (r *recorder) Fatalf(format string, a ...any) { r.Errorf(format, a...); runtime.Goexit() }

// wantFailure checks that a test, with its cleanup, fails and prints each of the texts.
func wantFailure(t *testing.T, test func(testing.TB), texts ...string) {
	t.Helper()
	r, done := &recorder{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		test(r)
	}()
	<-done
	for _, cleanup := range r.cleanups {
		cleanup()
	}
	for _, text := range texts {
		if !r.failed || !strings.Contains(r.output.String(), text) {
			t.Errorf("want a failure with %q, got failed=%v and %q", text, r.failed, &r.output)
		}
	}
}

func mustCall(t *testing.T, d *Deployment, region, operation string, body object) string {
	t.Helper()
	answer, err := d.call(region, operation, body)
	if err != nil {
		t.Fatalf("%s in %s: %v", operation, region, err)
	}
	return string(answer)
}

func key(id string) object { return object{"id": object{"S": id}, "line": object{"S": "1"}} }

func TestRegions(t *testing.T) {
	t.Setenv("ROUNDTABLE_LOG_LEVEL", "invalid") // must not reach the binary
	t.Setenv("ROUNDTABLE_THROTTLING", "invalid")
	d := Start(t, us, eu)
	if !slices.Equal(d.Regions(), []string{us, eu}) || d.Endpoint(us) == d.Endpoint(eu) {
		t.Fatalf("the regions are %q, with the endpoints %v", d.Regions(), d.endpoints)
	}
	d.CreateGlobalTable("orders", "id", "line")
	put := func(t *testing.T, item object) {
		mustCall(t, d, us, "PutItem", object{"TableName": "orders", "Item": item})
	}
	has := func(t *testing.T, region, id string) bool {
		return strings.Contains(mustCall(t, d, region, "GetItem", object{"TableName": "orders", "Key": key(id), "ConsistentRead": true}), id)
	}

	t.Run("cut and heal", func(t *testing.T) {
		d := d.With(t)
		d.Cut(eu)
		put(t, key("while cut"))
		if err := d.TryConverge(200 * time.Millisecond); err == nil || has(t, eu, "while cut") {
			t.Errorf("a write has crossed the cut link: %v", err)
		}
		d.Heal()
		d.Converge()
		if !has(t, eu, "while cut") {
			t.Error("the write is missing after Converge")
		}
	})
	t.Run("delay", func(t *testing.T) {
		d := d.With(t)
		const delay = 300 * time.Millisecond
		d.Delay(delay)
		defer d.Heal(us, eu)
		began := time.Now()
		put(t, key("delayed"))
		d.Converge()
		if took := time.Since(began); took < delay {
			t.Errorf("the write arrived after %v", took)
		}
	})
	t.Run("time", func(t *testing.T) {
		d := d.With(t)
		mustCall(t, d, us, "UpdateTimeToLive", object{"TableName": "orders", "TimeToLiveSpecification": object{"Enabled": true, "AttributeName": "expires"}})
		item := key("expiring")
		item["expires"] = object{"N": fmt.Sprint(d.Now().Add(24 * time.Hour).Unix())}
		put(t, item)
		if !has(t, us, "expiring") {
			t.Error("the item has expired early")
		}
		before := time.Now()
		d.AdvanceTime(25 * time.Hour)
		if now := d.Now(); now.Before(before.Add(25*time.Hour)) || has(t, us, "expiring") {
			t.Errorf("the time is %v, and the item must have expired", now)
		}
	})
	t.Run("bad arguments", func(t *testing.T) {
		wantFailure(t, func(t testing.TB) { d.With(t).Endpoint("mars-1") }, `"mars-1": the regions are us-east-1, eu-west-1`)
		wantFailure(t, func(t testing.TB) { d.With(t).Cut(us, "mars-1") }, "Cut: ", "mars-1")
		wantFailure(t, func(t testing.TB) { d.With(t).CreateGlobalTable("orders", "id") }, "CreateGlobalTable: ", "already exists")
		wantFailure(t, func(t testing.TB) { d.With(t).CreateGlobalTable("other", "a", "b", "c") }, "at most one sort key")
	})
	t.Run("reset", func(t *testing.T) {
		d.With(t).Reset()
		if tables := mustCall(t, d, eu, "ListTables", object{}); strings.Contains(tables, "orders") {
			t.Errorf("the tables are %s", tables)
		}
	})
}

func TestIsolatedAccessKeys(t *testing.T) {
	d := StartWith(t, Options{Regions: []string{us, eu}, Args: []string{"--isolate-access-keys"}})
	d.CreateGlobalTable("orders", "id", "line")
	d.Cut(eu)
	mustCall(t, d, us, "PutItem", object{"TableName": "orders", "Item": key("1")})
	if d.TryConverge(200*time.Millisecond) == nil {
		t.Error("Cut has not acted on the regions of AccessKeyID")
	}
}

func TestProcessEndsWithTheTest(t *testing.T) {
	var d *Deployment
	wantFailure(t, func(t testing.TB) {
		d = StartWith(t, Options{Args: []string{"--log-level", "debug"}})
		<-d.process.stderr.written
		t.Errorf("an assertion")
	}, "log of the regions:\n")
	if d == nil {
		t.FailNow()
	}
	if !slices.Equal(d.Regions(), []string{us}) {
		t.Errorf("the default regions are %q", d.Regions())
	}
	wantFailure(t, func(t testing.TB) { d.With(t).Reset() }, "is not running")
}

func TestCrashFailsTheTest(t *testing.T) {
	wantFailure(t, func(t testing.TB) { Start(t).process.kill() }, "has failed: signal: killed")
}

// script writes an executable named roundtable into a folder, and returns its path.
func script(t *testing.T, folder, text string) string {
	t.Helper()
	name := filepath.Join(folder, "roundtable")
	if err := errors.Join(os.MkdirAll(folder, 0o755), os.WriteFile(name, []byte("#!/bin/sh\n"+text+"\n"), 0o755)); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestStartFails(t *testing.T) {
	for want, options := range map[string]Options{
		"unknown flag: --no-such-flag":             {Args: []string{"--no-such-flag"}},
		"cannot run ":                              {Binary: filepath.Join(t.TempDir(), "missing")},
		"was not ready after 100ms":                {Binary: script(t, t.TempDir(), "exec cat"), Timeout: 100 * time.Millisecond},
		`printed "hello" instead of its endpoints`: {Binary: script(t, t.TempDir(), "echo hello; exec cat")},
		`printed "{}" instead of its endpoints`:    {Binary: script(t, t.TempDir(), "echo {}; exec cat")},
		"(exit status 3)\n":                        {Binary: script(t, t.TempDir(), "head -c 1000000 /dev/zero >&2; exit 3")},
	} {
		wantFailure(t, func(t testing.TB) { StartWith(t, options) }, want)
	}
}

// Each step adds a place that takes precedence over the earlier ones.
func TestFindBinary(t *testing.T) {
	for _, name := range []string{"ROUNDTABLE_BINARY", "PATH", "GOBIN", "GOPATH"} {
		t.Setenv(name, "")
	}
	t.Setenv("HOME", t.TempDir())
	wantFailure(t, func(t testing.TB) { Start(t) }, "go install", "ROUNDTABLE_BINARY")
	for _, place := range []struct{ variable, folder, suffix string }{
		{"HOME", "go/bin", ""}, {"GOPATH", "bin", ":/other"}, {"GOBIN", "", ""}, {"PATH", "", ""}, {"ROUNDTABLE_BINARY", "", "/roundtable"},
	} {
		dir := t.TempDir()
		want := script(t, filepath.Join(dir, place.folder), "")
		t.Setenv(place.variable, dir+place.suffix)
		if got, err := findBinary(); got != want {
			t.Errorf("with %s, found %q, %v; want %q", place.variable, got, err, want)
		}
	}
}
