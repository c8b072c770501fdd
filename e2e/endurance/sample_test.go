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
	"regexp"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/procfs"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/must"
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
	"roundtable_pitr_gaps", "roundtable_archive_losses_total", "roundtable_trigger_discarded_total", "roundtable_trigger_lost_total",
}

const (
	tombstonesMetric = "roundtable_replication_tombstones"
	snapshotsMetric  = "roundtable_snapshot_installed_total"
	diskMetric       = "roundtable_disk_used_bytes"
)

// A metric without a series reads as 0, so a wrong name would go unnoticed.
func TestMetricsExist(t *testing.T) {
	reference := must.Get(os.ReadFile("../../docs/reference/settings.md"))
	for _, name := range append([]string{tombstonesMetric, snapshotsMetric, diskMetric}, alwaysZero...) {
		if !regexp.MustCompile("`" + name + "[`{]").Match(reference) {
			t.Errorf("the reference has no metric %s", name)
		}
	}
}

// checkMetrics must run before a restart resets the counters.
func (r *run) checkMetrics(ctx context.Context) (errs error) {
	for _, n := range r.Nodes() {
		metrics, err := readMetrics(ctx, n)
		errs = errors.Join(errs, err, r.checkCounters(n, metrics))
	}
	return errs
}

func (r *run) checkCounters(n *local.Node, metrics map[string]float64) (errs error) {
	r.sawSnapshot = r.sawSnapshot || metrics[snapshotsMetric] > 0
	for _, name := range alwaysZero {
		if metrics[name] != 0 {
			errs = errors.Join(errs, fmt.Errorf("%s is %v at %s", name, metrics[name], n.Name()))
		}
	}
	return errs
}

// sample adds a point to every series.
func (r *run) sample(ctx context.Context) error {
	at := time.Since(r.start)
	for _, t := range r.tables {
		r.samples.add(p99, t.name, at, t.latencies.take().Seconds()*1000)
	}
	size, err := diskUse(r.objects)
	r.samples.add(archives, "all regions", at, size)
	retained := 0.0
	for _, n := range r.Nodes() {
		metrics, failed := r.sampleNode(ctx, n, at)
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", n.Name(), failed))
		}
		err = errors.Join(err, r.checkCounters(n, metrics))
		r.samples.add(garbage, n.Name(), at, metrics[diskMetric+"/garbage"]/mebibyte)
		retained += metrics[tombstonesMetric]
	}
	r.samples.add(tombstones, "all regions", at, retained)
	return err
}

func (r *run) sampleNode(ctx context.Context, n *local.Node, at time.Duration) (map[string]float64, error) {
	// The collection before the profile makes the heap's size that of the live objects.
	profile, err := operations.Call(ctx, http.MethodGet, n.Operations, "/debug/pprof/heap?gc=1")
	if err != nil {
		return nil, err
	}
	metrics, err := readMetrics(ctx, n)
	if err != nil {
		return nil, err
	}
	process, err := procfs.NewProc(n.Process().ID())
	if err != nil {
		return nil, err
	}
	status, err := process.NewStatus()
	if err != nil {
		return nil, err
	}
	files, err := process.FileDescriptorTargets()
	if err != nil {
		return nil, err
	}
	// The name of a deleted SSTable ends in " (deleted)", so its descriptor counts among the others.
	others := slices.DeleteFunc(slices.Clone(files), func(name string) bool { return filepath.Ext(name) == ".sst" })
	size, err := diskUse(n.Dir)
	errs := []error{err, os.WriteFile(filepath.Join(r.dir, "logs", fmt.Sprintf("%s-%s-%.0fm.heap", n.Region, n.ID, at.Truncate(10*time.Minute).Minutes())), profile, 0o644)}
	for q, v := range map[quantity]float64{
		memory: float64(status.RssAnon) / mebibyte, heap: metrics["go_memstats_heap_alloc_bytes"] / mebibyte,
		goroutines: metrics["go_goroutines"], descriptors: float64(len(others)), sstables: float64(len(files) - len(others)), disk: size,
	} {
		if r.samples.add(q, n.Name(), at, v); v == 0 && (q != sstables || at > retention) { // a new store has no SSTables
			errs = append(errs, fmt.Errorf("no value for %s", q.name))
		}
	}
	return metrics, errors.Join(errs...)
}

// readMetrics returns a node's counters and gauges, summed over their labels. NAME/VALUE is the part with one value of a label.
func readMetrics(ctx context.Context, n *local.Node) (map[string]float64, error) {
	text, err := operations.Call(ctx, http.MethodGet, n.Operations, "/metrics")
	if err != nil {
		return nil, err
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	sums := map[string]float64{}
	for name, family := range families {
		for _, m := range family.GetMetric() {
			value := m.GetGauge().GetValue() + m.GetCounter().GetValue()
			sums[name] += value
			for _, label := range m.GetLabel() {
				sums[name+"/"+label.GetValue()] += value
			}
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
