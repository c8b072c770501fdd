package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/chart"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// series is what the rounds measured of one thing.
type series []load.Sample

func (s series) of(value func(load.Sample) float64) []float64 {
	var all []float64
	for _, sample := range s {
		all = append(all, value(sample))
	}
	return all
}

func (s series) perSecond() []float64 {
	return s.of(func(x load.Sample) float64 { return x.PerSecond })
}
func (s series) p50() []float64 { return s.of(func(x load.Sample) float64 { return x.P50 }) }
func (s series) p99() []float64 { return s.of(func(x load.Sample) float64 { return x.P99 }) }

func (s series) p999() []float64 { return s.of(func(x load.Sample) float64 { return x.P999 }) }

func (s series) serverCPU() []float64 {
	return s.of(func(x load.Sample) float64 { return x.ServerCPU })
}

func (s series) busyPercent() []float64 {
	return s.of(func(x load.Sample) float64 { return 100 * x.Busy })
}

// errors says what failed, if anything did.
func (s series) errors() string {
	var n int64
	var first error
	for _, sample := range s {
		if n += sample.Errors; first == nil {
			first = sample.First
		}
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%d operations failed, the first with: %v", n, first)
}

// noteScale makes sure that a part is not taken for the whole.
func (l *lab) noteScale(r judge.Row) judge.Row {
	if l.settings.scale == 1 {
		return r
	}
	return r.With("at %v of the scale", l.settings.scale)
}

// tell adds rows to the results.
func (l *lab) tell(rows ...judge.Row) {
	for _, r := range rows {
		r.Benchmark = l.benchmark
		l.rows = append(l.rows, r)
	}
}

// beside judges one number of a series by the same of a peer. A peer that was
// not measured is missing.
func (l *lab) beside(name, unit string, ours series, peerName string, theirs series, missing error,
	value func(series) []float64, target judge.Target) {
	row := judge.Beside(l.goal, name, unit, value(ours), peerName, value(theirs), target)
	if missing != nil {
		row = row.With("%v", missing)
	}
	if e := ours.errors(); e != "" {
		row = row.With("%s", e)
	}
	if e := theirs.errors(); e != "" {
		row = row.With("%s: %s", peerName, e)
	}
	l.tell(row)
}

// report adds a row to the results and prints it at once.
func (l *lab) report(r judge.Row) {
	l.progress.print("%s", r.Line())
	if l.settings.duration > 0 {
		r = r.With("-duration %v", l.settings.duration)
	}
	if l.settings.items > 0 {
		r = r.With("-items %d", l.settings.items)
	}
	l.tell(l.noteScale(r))
}

func (l *lab) valueRow(name, unit string, value float64, target judge.Target) judge.Row {
	return judge.Alone(l.goal, name, unit, []float64{value}, target)
}

func (l *lab) ratioRow(name, unit string, value float64, baseline string, base float64, target judge.Target) judge.Row {
	return judge.Beside(l.goal, name, unit, []float64{value}, baseline, []float64{base}, target)
}

// compare judges one value. There is no verdict if a request failed, because failures can be fast.
func (l *lab) compare(name, unit string, ours, theirs roundSamples, value func(series) []float64, target judge.Target) judge.Row {
	row := judge.Beside(l.goal, name, unit, value(ours.samples), theirs.name, value(theirs.samples), target).
		With("stolen CPU time %s against %s", strings.Join(ours.stolen, " "), strings.Join(theirs.stolen, " "))
	return unlessFailed(row, ours, theirs)
}

// unlessFailed withdraws the verdict if a request has failed.
func unlessFailed(row judge.Row, all ...roundSamples) judge.Row {
	for _, t := range all {
		if failures := t.samples.errors(); failures != "" {
			row = row.With("not judged: %s: %.300s", t.name, failures)
			row.Met = nil
		}
	}
	return row
}

func unjudged(row judge.Row, reason string) judge.Row {
	row.Met = nil
	return row.With("not judged: %.300s", reason)
}

func (l *lab) reportFailures(name string, s load.Sample) {
	row := l.valueRow(name+": rejected or failed", "requests", float64(s.Errors), judge.AtMost(0))
	row.Note = series{s}.errors()
	l.report(row)
}

// reportLatency requires a median and a p99 within a multiple of the baseline's, and no failure in either.
func (l *lab) reportLatency(name string, s load.Sample, baseline string, base load.Sample, multiple float64) {
	l.report(l.ratioRow(name+": p50", "ms", s.P50, baseline, base.P50, judge.AtMost(multiple)))
	l.report(l.ratioRow(name+": p99", "ms", s.P99, baseline, base.P99, judge.AtMost(multiple)))
	l.reportFailures(name, s)
	if base.Errors > 0 {
		l.reportFailures(name+", "+baseline, base)
	}
}

// tellHalfLoad shows whether the clients reached the rate that they were given.
func (l *lab) tellHalfLoad(puts series, rate float64) {
	l.beside("PutItem meanwhile", "op/s", puts, "half of the maximum", slices.Repeat(series{{PerSecond: rate}}, len(puts)), nil, series.perSecond, judge.AtLeast(0.95))
}

func (l *lab) write() error {
	if err := os.MkdirAll(filepath.Dir(l.settings.json), 0o755); err != nil {
		return err
	}
	f, err := os.Create(l.settings.json)
	if err != nil {
		return err
	}
	return errors.Join(judge.WriteJSON(f, l.rows), f.Close())
}

// writePlot writes a file beside the JSON results.
func (l *lab) writePlot(name string, plot chart.Chart) error {
	var svg bytes.Buffer
	if err := cmp.Or(plot.Write(&svg), l.write()); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(filepath.Dir(l.settings.json), name), svg.Bytes(), 0o644)
}
