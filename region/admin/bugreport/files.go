package bugreport

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"runtime/pprof"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
)

// The files of a node. Their names are a wire format between releases.
const (
	settingsFile   = "settings.json"
	statusFile     = "status.json"
	eventsFile     = "events.json"
	samplesFile    = "samples.json"
	logFile        = "log.txt"
	metricsFile    = "metrics.txt"
	goroutinesFile = "goroutines.txt"
	heapFile       = "heap.pprof"
	cpuFile        = "cpu.pprof"
)

// files writes the files of this node.
type files struct {
	Sources
	telemetry *telemetry.Telemetry
}

// write does not redact profiles. They have call stacks and constant labels, but neither arguments
// nor the contents of memory.
func (f files) write(ctx context.Context, req request, w io.Writer) error {
	r := newRedactor(f.Settings, f.SecretSettings, os.Environ())
	switch req.File {
	case settingsFile:
		return writeJSON(w, f.settings(r))
	case statusFile:
		return r.writeJSON(w, f.Status(ctx))
	case eventsFile:
		return r.writeJSON(w, f.Events())
	case samplesFile:
		return json.NewEncoder(w).Encode(f.Samples())
	case logFile:
		return f.Log.write(w, r)
	case metricsFile:
		return f.writeMetrics(ctx, w, r)
	case goroutinesFile:
		return pprof.Lookup("goroutine").WriteTo(w, 1)
	case heapFile:
		return pprof.Lookup("heap").WriteTo(w, 0)
	case cpuFile:
		if err := pprof.StartCPUProfile(w); err != nil {
			return fmt.Errorf("another CPU profile of this process is running: %w", err)
		}
		defer pprof.StopCPUProfile()
		loop.Sleep(ctx, req.Duration)
		return ctx.Err()
	}
	return fmt.Errorf("this release does not collect %s", req.File)
}

// A report has the values of shownVariable, and only the names of listedVariable.
var (
	shownVariable  = regexp.MustCompile(`^(GO(GC|MEMLIMIT|MAXPROCS|DEBUG)|OTEL_(\w+_EXPORTER|\w+_PROTOCOL|TRACES_SAMPLER))$`)
	listedVariable = regexp.MustCompile(`(?i)^(ROUNDTABLE_|AWS_|OTEL_|PG|SSL_)|_PROXY$`)
)

func (f files) settings(r *redactor) any {
	settings, environment := map[string]string{}, map[string]string{}
	for name, values := range f.Settings {
		var shown []string
		for _, v := range values {
			shown = append(shown, r.text(v))
		}
		settings[name] = strings.Join(shown, ",")
	}
	for name := range f.SecretSettings {
		settings[name] = redacted
	}
	for _, entry := range os.Environ() {
		if name, value, _ := strings.Cut(entry, "="); shownVariable.MatchString(name) {
			environment[name] = r.text(value)
		} else if listedVariable.MatchString(name) {
			environment[name] = redacted
		}
	}
	return map[string]any{
		"version": f.Version, "go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH, "cpus": runtime.NumCPU(),
		"settings": settings, "environment": environment,
	}
}

var labelValue = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

func (f files) writeMetrics(ctx context.Context, w io.Writer, r *redactor) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "/metrics", nil)
	if err != nil {
		return err
	}
	page := metricsPage{status: http.StatusOK}
	if f.telemetry.Handler().ServeHTTP(&page, req); page.status != http.StatusOK {
		return fmt.Errorf("gather the metrics: HTTP %d", page.status)
	}
	for line := range bytes.Lines(page.Bytes()) {
		if bytes.HasPrefix(line, []byte("target_info")) { // its labels are from the environment
			continue
		}
		line = labelValue.ReplaceAllFunc(line, func(v []byte) []byte { return []byte(`"` + r.text(string(v[1:len(v)-1])) + `"`) })
		if _, err := w.Write(line); err != nil {
			return err
		}
	}
	return nil
}

// metricsPage is an http.ResponseWriter.
type metricsPage struct {
	bytes.Buffer
	status int
}

func (*metricsPage) Header() http.Header      { return http.Header{} }
func (p *metricsPage) WriteHeader(status int) { p.status = status }

func writeJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}
