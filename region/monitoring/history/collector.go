package history

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Collector aggregates what happens on one node. It keeps the open minute, for a Recorder, and
// totals since the start, for Prometheus. It is safe for concurrent use.
type Collector struct {
	// tables is replaced as a whole, under changing, so that requests share no lock.
	tables   atomic.Pointer[map[string]*tableStats]
	changing sync.Mutex
}

// NewCollector returns an empty Collector.
func NewCollector() *Collector {
	c := new(Collector)
	c.tables.Store(&map[string]*tableStats{})
	return c
}

// tableStats has the series of one table name.
type tableStats struct {
	sync.Mutex
	// scopes begins with that of the table itself. There are few, so a search beats hashing.
	scopes []*scope
	// summing lists the cells whose sample the current request is still adding up.
	summing []*cell
}

// scope has the series that share their dimensions, indexed by metric.
type scope struct {
	qualifier
	cells []*cell
}

// cell is one series.
type cell struct {
	open, closed summary
	partial      float64
	summing      bool
}

// lock returns the locked statistics of a table.
func (c *Collector) lock(table string) *tableStats {
	t := (*c.tables.Load())[table]
	if t == nil {
		t = c.add(table)
	}
	t.Lock()
	return t
}

func (c *Collector) add(table string) *tableStats {
	c.changing.Lock()
	defer c.changing.Unlock()
	if t := (*c.tables.Load())[table]; t != nil {
		return t
	}
	t := new(tableStats)
	t.scope(qualifier{})
	tables := maps.Clone(*c.tables.Load())
	tables[table] = t
	c.tables.Store(&tables)
	return t
}

func (t *tableStats) scope(q qualifier) *scope {
	for _, s := range t.scopes {
		if s.equal(&q) {
			return s
		}
	}
	s := &scope{qualifier: q, cells: make([]*cell, len(metrics))}
	t.scopes = append(t.scopes, s)
	return s
}

func (s *scope) cell(m metricID) *cell {
	if s.cells[m] == nil {
		s.cells[m] = new(cell)
	}
	return s.cells[m]
}

// sample records one value.
func (s *scope) sample(m metricID, v float64) {
	open := &s.cell(m).open
	open.add(v)
	if m == requestLatency {
		*open.bucket(bucketOf(v))++
	}
}

// accumulate adds to the one sample that the current request has in a series.
func (t *tableStats) accumulate(s *scope, m metricID, v float64) {
	c := s.cell(m)
	if !c.summing {
		c.summing, t.summing = true, append(t.summing, c)
	}
	c.partial += v
}

// finishRequest records what was accumulated.
func (t *tableStats) finishRequest() {
	for _, c := range t.summing {
		c.open.add(c.partial)
		c.partial, c.summing = 0, false
	}
	t.summing = t.summing[:0]
}

// each visits the series of a table under its lock.
func (t *tableStats) each(table string, visit func(seriesKey, *cell)) {
	t.Lock()
	defer t.Unlock()
	for _, s := range t.scopes {
		for m, c := range s.cells {
			if c != nil {
				visit(seriesKey{table, metricID(m), s.qualifier}, c)
			}
		}
	}
}

// peek returns a table's row of the open minute, or nil.
func (c *Collector) peek(table string) (r row) {
	if t := (*c.tables.Load())[table]; t != nil {
		t.each(table, func(k seriesKey, c *cell) {
			if c.open.count > 0 {
				r = r.with(k, &c.open)
			}
		})
	}
	return r
}

// closeMinute returns the rows of the open minute by table, and begins the next.
func (c *Collector) closeMinute() map[string]row {
	rows := map[string]row{}
	for table, t := range *c.tables.Load() {
		t.each(table, func(k seriesKey, c *cell) {
			if c.open.count > 0 {
				rows[table] = rows[table].with(k, &c.open)
				c.closed.merge(&c.open)
				c.open.reset()
			}
		})
	}
	return rows
}

// prune forgets the tables, indexes and streams that no longer exist, once they are idle.
func (c *Collector) prune(state *catalog.State) {
	c.changing.Lock()
	defer c.changing.Unlock()
	tables := maps.Clone(*c.tables.Load())
	for name, t := range tables {
		record := state.Tables[name]
		_, short := schema.SplitName(name)
		t.Lock()
		if record != nil {
			t.scopes = slices.DeleteFunc(t.scopes, func(s *scope) bool { return !s.existsIn(record) && s.idle() })
		} else if !slices.ContainsFunc(t.scopes, func(s *scope) bool { return !s.idle() }) && short != "" {
			delete(tables, name)
		}
		t.Unlock()
	}
	c.tables.Store(&tables)
}

func (s *scope) idle() bool {
	return !slices.ContainsFunc(s.cells, func(c *cell) bool { return c != nil && c.open.count > 0 })
}

func (q *qualifier) existsIn(t *catalog.Table) bool {
	switch {
	case q.names[0] == globalIndexDimension, q.names[0] == localIndexDimension:
		return t.Index(q.values[0]) != nil
	case q.names[0] == vectorIndexDimension:
		return t.VectorIndex(q.values[0]) != nil
	case q.names[1] == streamDimension:
		return slices.ContainsFunc(t.Streams, func(s schema.Stream) bool { return s.Label() == q.values[1] })
	}
	return true
}

// Total is what a series has recorded on this node since its table was first used.
type Total struct {
	Series Series
	Count  uint64
	Sum    float64
	all    summary
}

// Below counts the samples under a bound, which should be a power of two. It is 0 for a metric
// without percentiles.
func (t *Total) Below(bound float64) (count uint64) {
	for i, n := range t.all.buckets {
		if t.all.first+i < bucketOf(bound) {
			count += n
		}
	}
	return count
}

// Totals returns the series of a metric that a table and its current indexes and streams have.
func (c *Collector) Totals(table *catalog.Table, metric string) (totals []Total) {
	t, m := (*c.tables.Load())[table.Name], idOf(metric)
	if t == nil || !m.known() {
		return nil
	}
	t.Lock()
	defer t.Unlock()
	for _, s := range t.scopes {
		if c := s.cells[m]; c != nil && s.existsIn(table) {
			var all summary
			all.merge(&c.closed)
			all.merge(&c.open)
			totals = append(totals, Total{seriesKey{table.Name, m, s.qualifier}.series(), all.count, all.sum, all})
		}
	}
	return totals
}
