package endurance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/procfs"

	"github.com/roundtabledb/roundtable/cmd/local"
	"github.com/roundtabledb/roundtable/cmd/operations"
)

const mebibyte = 1 << 20

// latencies collects the times that a table's writers need to read and write a batch.
type latencies struct {
	mu  sync.Mutex
	all []time.Duration
}

func (l *latencies) add(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, d)
}

// take returns the 99th percentile since the last call, or calmTime if nothing has ended.
func (l *latencies) take() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.all
	if l.all = nil; len(all) == 0 {
		return calmTime
	}
	slices.Sort(all)
	return all[len(all)*99/100]
}

// alwaysZero are the metrics of losses and of their repair, which would hide them from the final checks.
var alwaysZero = []string{
	"roundtable_replication_repairs_total", "roundtable_integrity_findings", "roundtable_journal_gaps_total",
	"roundtable_pitr_gaps", "roundtable_archive_losses_total", "roundtable_trigger_discarded_total",
}

// sample adds a point to every series.
func (r *run) sample(ctx context.Context) error {
	at := time.Since(r.start)
	for _, t := range r.tables {
		r.samples.add(p99, t.name, at, t.latencies.take().Seconds()*1000)
	}
	size, err := diskUse(r.objects)
	r.samples.add(archives, "all regions", at, size)
	for _, n := range r.Nodes() {
		if failed := r.sampleNode(ctx, n, at); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", n.Name(), failed))
		}
	}
	return err
}

func (r *run) sampleNode(ctx context.Context, n *local.Node, at time.Duration) error {
	// The collection before the profile makes the heap's size that of the live objects.
	profile, err := operations.Ask(ctx, http.MethodGet, n.Operations, "/debug/pprof/heap?gc=1")
	if err != nil {
		return err
	}
	metrics, err := readMetrics(ctx, n)
	if err != nil {
		return err
	}
	process, err := procfs.NewProc(n.Process().ID())
	if err != nil {
		return err
	}
	status, err := process.NewStatus()
	if err != nil {
		return err
	}
	size, err := diskUse(n.Dir)
	errs := []error{err, os.WriteFile(filepath.Join(r.dir, "logs", fmt.Sprintf("%s-%s-%.0fm.heap", n.Region, n.ID, at.Truncate(10*time.Minute).Minutes())), profile, 0o644)}
	for q, v := range map[quantity]float64{
		memory: float64(status.RssAnon) / mebibyte, heap: metrics["go_memstats_heap_alloc_bytes"] / mebibyte,
		goroutines: metrics["go_goroutines"], descriptors: metrics["process_open_fds"], disk: size,
	} {
		if r.samples.add(q, n.Name(), at, v); v == 0 {
			errs = append(errs, fmt.Errorf("no value for %s", q.name))
		}
	}
	for _, name := range alwaysZero {
		if metrics[name] != 0 {
			errs = append(errs, fmt.Errorf("%s is %v", name, metrics[name]))
		}
	}
	return errors.Join(errs...)
}

// readMetrics returns a node's counters and gauges, summed over their labels.
func readMetrics(ctx context.Context, n *local.Node) (map[string]float64, error) {
	text, err := operations.Ask(ctx, http.MethodGet, n.Operations, "/metrics")
	if err != nil {
		return nil, err
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	sums := map[string]float64{}
	for name, family := range families {
		for _, m := range family.GetMetric() {
			sums[name] += m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return sums, err
}

// diskUse returns the MiB that are allocated to the files in dir.
func diskUse(dir string) (size float64, _ error) {
	err := filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += float64(info.Sys().(*syscall.Stat_t).Blocks) * 512 / mebibyte
		} else if errors.Is(err, fs.ErrNotExist) { // it was deleted meanwhile
			return nil
		}
		return err
	})
	return size, err
}
