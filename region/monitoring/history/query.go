package history

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/systable"
)

// The limits of one call. Memory follows from the points, and time from the bytes.
const (
	maxPoints    = 500_000
	maxReadBytes = 256 << 20
	// bucketsPerPoint is how many buckets of a histogram take the memory of a point.
	bucketsPerPoint = 20
)

// aggregate collects the points of one Query.
type aggregate struct {
	// minutes is the part of the query's periods that is retained.
	minutes       span
	start, period minute
	percentiles   bool
	points        map[minute]*summary
}

// tableQueries is the queries of one call for one table.
type tableQueries struct {
	samples, gauges map[seriesKey][]*aggregate
	// unstored has the rows that nodes still hold.
	unstored map[rowKey]row
}

// spanOf returns the minutes that the aggregates need.
func spanOf(series ...[]*aggregate) (s span) {
	for i, a := range slices.Concat(series...) {
		if i == 0 {
			s = a.minutes
		}
		s = span{min(s.From, a.minutes.From), max(s.Until, a.minutes.Until)}
	}
	return s
}

// reading is one call of Query.
type reading struct {
	*Recorder
	now    minute
	tables map[string]*tableQueries
	// compacted is the first hour that is read from rows, and hours lists those that have any.
	compacted minute
	hours     []minute

	points, buckets, bytes int
}

// Query implements Reader.
func (r *Recorder) Query(ctx context.Context, queries []Query) ([]Result, error) {
	g := &reading{Recorder: r, now: minuteOf(r.opts.Now()), tables: map[string]*tableQueries{}}
	var aggregates []*aggregate
	for _, q := range queries {
		if q.Period < time.Minute || q.Period%time.Minute != 0 {
			return nil, errors.New("metric history: the period must be a multiple of a minute")
		}
		aggregates = append(aggregates, g.plan(q))
	}
	if err := g.run(ctx, spanOf(aggregates)); err != nil {
		return nil, err
	}
	results := make([]Result, len(queries))
	for i, q := range queries {
		m, _ := Lookup(q.Series.Namespace, q.Series.Name)
		results[i] = aggregates[i].result(m)
	}
	return results, nil
}

func (g *reading) plan(q Query) *aggregate {
	a := &aggregate{start: minuteOf(q.Start), period: minute(q.Period / time.Minute), points: map[minute]*summary{}}
	a.percentiles = q.Percentiles
	// Another node's clock may already be in the next minute.
	newest := g.now + 2
	periods := (min(minuteAfter(q.End), newest) - a.start + a.period - 1) / a.period
	a.minutes = span{max(a.start, g.now-retention), min(a.start+periods*a.period, newest)}
	k, ok := keyOf(q.Series)
	if !ok || a.minutes.From >= a.minutes.Until {
		return a
	}
	t := g.tables[k.table]
	if t == nil {
		t = &tableQueries{map[seriesKey][]*aggregate{}, map[seriesKey][]*aggregate{}, map[rowKey]row{}}
		g.tables[k.table] = t
	}
	if metrics[k.metric].Gauge {
		t.gauges[k] = append(t.gauges[k], a)
	} else {
		t.samples[k] = append(t.samples[k], a)
	}
	return a
}

func (a *aggregate) result(m Metric) Result {
	result := Result{Unit: m.Unit}
	for _, at := range slices.Sorted(maps.Keys(a.points)) {
		s := a.points[at]
		p := Point{Time: at.time(), Count: float64(s.count), Sum: s.sum, Min: s.min, Max: s.max}
		if m.Percentiles && a.percentiles {
			p.Distribution = s
		}
		result.Points = append(result.Points, p)
	}
	return result
}

func (g *reading) add(aggregates []*aggregate, at minute, s *summary) {
	for _, a := range aggregates {
		if at < a.minutes.From || at >= a.minutes.Until || g.exhausted() {
			continue
		}
		start := at - (at-a.start)%a.period
		point := a.points[start]
		if point == nil {
			point = new(summary)
			a.points[start] = point
			g.points++
		}
		samples := *s
		if !a.percentiles {
			samples.buckets = nil
		}
		before := cap(point.buckets)
		point.merge(&samples)
		g.buckets += cap(point.buckets) - before
	}
}

// read is Recorder.read within the limits of the call.
func (g *reading) read(ctx context.Context, space string, keys systable.Range) iter.Seq2[systable.Record, error] {
	return func(yield func(systable.Record, error) bool) {
		for record, err := range g.Recorder.read(ctx, space, keys) {
			if g.bytes += len(record.Key) + len(record.Value); err == nil && g.exhausted() {
				err = ErrTooLarge
			}
			if !yield(record, err) {
				return
			}
		}
	}
}

func (g *reading) exhausted() bool {
	return g.points+g.buckets/bucketsPerPoint > maxPoints || g.bytes > maxReadBytes
}

func (g *reading) run(ctx context.Context, minutes span) error {
	live, err := g.recent(ctx, recentRequest{Tables: slices.Collect(maps.Keys(g.tables)), Minutes: minutes})
	if err != nil || len(g.tables) == 0 {
		return err
	}
	for _, reply := range live {
		for k, value := range reply.rows {
			if t := g.tables[k.table]; t != nil {
				t.unstored[k] = value
			}
		}
	}
	if err := g.findHours(ctx, minutes); err != nil {
		return err
	}
	for table, t := range g.tables {
		if err := g.readBlocks(ctx, t); err != nil {
			return err
		}
		if err := g.readRows(ctx, table, t); err != nil {
			return err
		}
	}
	if err := g.readGauges(ctx, live); err != nil {
		return err
	}
	if g.exhausted() {
		return ErrTooLarge
	}
	return nil
}

func (g *reading) findHours(ctx context.Context, minutes span) error {
	w, err := g.watermark(ctx)
	if err != nil {
		return err
	}
	g.compacted = w.until
	for from := max(w.until, minutes.From.hour()); ; {
		next, err := g.nextHour(ctx, span{from, minutes.Until})
		if err != nil || next == minutes.Until {
			return err
		}
		g.hours, from = append(g.hours, next), next+hour
	}
}

func (g *reading) readBlocks(ctx context.Context, t *tableQueries) error {
	for k, aggregates := range t.samples {
		s := spanOf(aggregates)
		if s.From >= g.compacted {
			continue
		}
		for record, err := range g.read(ctx, blockSpace, between(k.encode(), s.From.hour(), min(s.Until, g.compacted))) {
			if err == nil {
				err = eachInBlock(record, k.metric, func(at minute, s *summary) { g.add(aggregates, at, s) })
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// readRows adds the stored rows, and then those that only their nodes have.
func (g *reading) readRows(ctx context.Context, table string, t *tableQueries) error {
	if len(t.samples) == 0 {
		return nil
	}
	addRow := func(k rowKey, value row) error {
		return value.each(table, func(series seriesKey, s *summary) { g.add(t.samples[series], k.minute, s) })
	}
	s := spanOf(slices.Collect(maps.Values(t.samples))...)
	for _, start := range g.hours {
		for record, err := range g.read(ctx, rowSpace, between(start.key()+tablePrefix(table), s.From, s.Until)) {
			if err != nil {
				return err
			}
			k, err := decodeRowKey(record.Key)
			if err != nil {
				return err
			}
			delete(t.unstored, k)
			if err := addRow(k, record.Value); err != nil {
				return err
			}
		}
	}
	for k, value := range t.unstored {
		if k.minute < g.compacted {
			continue
		}
		if err := addRow(k, value); err != nil {
			return err
		}
	}
	return nil
}

func (g *reading) readGauges(ctx context.Context, live map[cluster.NodeID]*recentReply) (err error) {
	var region *timeline
	for table, t := range g.tables {
		if len(t.gauges) == 0 {
			continue
		}
		if region == nil {
			if region, err = g.timeline(ctx, live); err != nil {
				return err
			}
		}
		s := spanOf(slices.Collect(maps.Values(t.gauges))...)
		steps, err := g.steps(ctx, table, s, t.wantsSizes())
		if err != nil {
			return err
		}
		for k, aggregates := range t.gauges {
			g.addSteps(k, aggregates, steps, region)
		}
	}
	return nil
}

func (t *tableQueries) wantsSizes() bool {
	for k := range t.gauges {
		if k.metric == tableSize || k.metric == itemCount {
			return true
		}
	}
	return false
}

// steps returns a table's steps in order, from the one in effect at s.From. The catalog stands in
// for the open minute, and for a table whose first step is not stored yet.
func (g *reading) steps(ctx context.Context, table string, s span, sizes bool) (steps []step, err error) {
	prefix := tablePrefix(table)
	earlier := systable.Range{Prefix: prefix, Before: prefix + s.From.key(), Reverse: true, Limit: 1}
	for _, keys := range []systable.Range{earlier, between(prefix, s.From, g.now)} {
		for record, err := range g.read(ctx, stepSpace, keys) {
			if err != nil {
				return nil, err
			}
			next, err := decodeStep(table, minuteAtEnd(record.Key), record.Value)
			if err != nil {
				return nil, err
			}
			steps = append(steps, next)
		}
	}
	current := step{from: g.now}
	if t := g.opts.Catalog().Tables[table]; t != nil {
		size := g.opts.Size
		if !sizes {
			size = nil // measuring may ask other nodes
		}
		current.gauges = gaugesOf(t, size)
		if len(steps) == 0 {
			current.from = createdIn(t)
		} else if last := steps[len(steps)-1]; len(last.gauges) == 0 {
			current.from = max(createdIn(t), last.from)
		}
	}
	return append(steps, current), nil
}

// addSteps adds one sample for each minute in which the gauge had a value and the region ran.
func (g *reading) addSteps(k seriesKey, aggregates []*aggregate, steps []step, region *timeline) {
	wanted := spanOf(aggregates)
	for i, s := range steps {
		v, ok := s.gauges[k]
		if !ok {
			continue
		}
		until := g.now + 1
		if i+1 < len(steps) {
			until = steps[i+1].from
		}
		sample := summary{count: 1, sum: v, min: v, max: v}
		for at := max(s.from, wanted.From); at < min(until, wanted.Until); at++ {
			if region.complete(at) || k.metric != recordedMinutes && region.wasRunning(at) {
				g.add(aggregates, at, &sample)
			}
		}
	}
}
