package telemetry

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// tableDurations are the bounds of the latency histogram, in milliseconds. There are few, because
// there is one histogram per table and operation.
var tableDurations = []float64{.5, 1, 2, 4, 8, 16, 32, 64, 256, 1024}

// tableMetrics exports the totals of a Collector, for the tables that exist.
type tableMetrics struct {
	state     func() *catalog.State
	collector *history.Collector
	duration  *prometheus.Desc
}

// observe reports one value of an instrument.
type observe func(value float64, labels ...attribute.KeyValue)

// tableReport reports an instrument's series of one table.
type tableReport func(t *catalog.Table, o observe)

// ObserveTables exports the figures of the metric history, until unregister is called. backlog is
// Recorder.Backlog.
func (t *Telemetry) ObserveTables(state func() *catalog.State, c *history.Collector, backlog func() (pending, dropped int64)) (unregister func() error, err error) {
	m := &tableMetrics{state: state, collector: c}
	set := metrics.NewSet(t.Meters(), "region")
	m.observeCounters(set)
	m.observeGauges(set, backlog)
	m.duration = prometheus.NewDesc("roundtable_table_request_duration_seconds",
		"Latency of successful item operations and GetRecords (CloudWatch's SuccessfulRequestLatency).", []string{"operation", "table"}, nil)
	set.Adopt(func() error { t.native.Unregister(m); return nil }, t.native.Register(m))
	return set.Unregister, set.Err()
}

func (m *tableMetrics) observeCounters(set *metrics.Set) {
	reports := map[metric.Float64Observable]tableReport{}
	for _, c := range []struct {
		name, unit, description string
		report                  tableReport
	}{
		{"roundtable.table.consumed.units", "{unit}", "Capacity units consumed through this node by a table or GSI, by kind: read or write. A table's writes include replicated ones.", m.reportConsumed},
		{"roundtable.table.throttle.events", "{event}", "Reads and writes that exceeded a limit, by action: rejected, or observed and served. Only for tables whose throttling is not off.", m.reportThrottling},
		{"roundtable.table.throttled.requests", "{request}", "Requests that were rejected as a whole by throttling.", m.reportPerOperation(history.ThrottledRequests)},
		{"roundtable.table.system.errors", "{request}", "Item operations that failed with HTTP 500.", m.reportPerOperation(history.SystemErrors)},
		{"roundtable.table.condition.failures", "{item}", "Writes whose condition was false.", m.reportPerTable(history.ConditionalCheckFailedRequests)},
		{"roundtable.table.transaction.conflicts", "{item}", "Item operations that were rejected because of a concurrent transaction.", m.reportPerTable(history.TransactionConflict)},
		{"roundtable.table.scanned.items", "{item}", "Items that queries and scans read, before their filters.", m.reportPerPage(history.ScannedItemCount)},
		{"roundtable.table.returned.items", "{item}", "Items that queries and scans returned, after their filters.", m.reportPerPage(history.MatchedItemCount)},
		{"roundtable.table.large.items", "{item}", "Reads by key and writes of items of 300 KB or more.", m.reportPerTable(history.LargeItemCount)},
		{"roundtable.table.expired.items", "{item}", "Items deleted by TTL in the partitions led by this node.", m.reportPerTable(history.TimeToLiveDeletedItemCount)},
		{"roundtable.vector_index.search", "By", "Bytes that searches through this node examined and returned (CloudWatch's VectorSearchRequestBytes).", m.reportPerVectorIndex(history.VectorSearchRequestBytes)},
		{"roundtable.vector_index.write", "By", "Bytes that writes through this node sent to a vector index (CloudWatch's VectorWriteRequestBytes).", m.reportPerVectorIndex(history.VectorWriteRequestBytes)},
		{"roundtable.stream.returned.records", "{record}", "Stream records returned by GetRecords.", m.reportPerTable(history.ReturnedRecordsCount)},
		{"roundtable.stream.returned", "By", "Size of the stream records returned by GetRecords.", m.reportPerTable(history.ReturnedBytes)},
	} {
		reports[set.FloatCounter(c.name, c.unit, c.description)] = c.report
	}
	set.OnScrape(func(_ context.Context, o metric.Observer) {
		for _, t := range m.state().Tables {
			for counter, each := range reports {
				each(t, func(v float64, labels ...attribute.KeyValue) {
					o.ObserveFloat64(counter, v, metric.WithAttributes(labels...))
				})
			}
		}
	})
}

func (m *tableMetrics) observeGauges(set *metrics.Set, backlog func() (pending, dropped int64)) {
	provisioned := set.IntGauge("roundtable.table.provisioned.units", "{unit}", "Provisioned capacity of a table or GSI, per second. Every node reports the region's value.")
	maximum := set.IntGauge("roundtable.table.on_demand.max.units", "{unit}", "Maximum on-demand throughput of a table or GSI, per second. Every node reports the region's value.")
	pending := set.IntGauge("roundtable.metric_history.pending.minutes", "{minute}", "Minutes of metric history that this node has not stored yet.")
	dropped := set.IntCounter("roundtable.metric_history.dropped.minutes", "{minute}", "Minutes of metric history that this node discarded because it could not store them.")
	set.OnScrape(func(_ context.Context, o metric.Observer) {
		waiting, lost := backlog()
		o.ObserveInt64(pending, waiting)
		o.ObserveInt64(dropped, lost)
		for _, t := range m.state().Tables {
			for _, c := range capacitiesOf(t) {
				if t.BillingMode == schema.Provisioned {
					o.ObserveInt64(provisioned, c.provisioned, metric.WithAttributes(c.reportedLabels()...))
				} else if c.maximum > 0 {
					o.ObserveInt64(maximum, c.maximum, metric.WithAttributes(c.reportedLabels()...))
				}
			}
		}
	})
}

// capacity is the read or write capacity of a table or a GSI.
type capacity struct {
	table, index, kind   string
	provisioned, maximum int64
}

func capacitiesOf(t *catalog.Table) []capacity {
	all := []capacity{{t.Name, "", "read", t.ReadUnits, t.MaxReadUnits}, {t.Name, "", "write", t.WriteUnits, t.MaxWriteUnits}}
	for _, x := range t.Indexes {
		if !x.Local {
			all = append(all, capacity{t.Name, x.Name, "read", x.ReadUnits, x.MaxReadUnits}, capacity{t.Name, x.Name, "write", x.WriteUnits, x.MaxWriteUnits})
		}
	}
	return all
}

func (c capacity) reportedLabels() []attribute.KeyValue {
	return []attribute.KeyValue{attribute.String("table", c.table), attribute.String("index", c.index), attribute.String("kind", c.kind)}
}

// sum returns the total of the series of c's table or index that has the given Limit and no Source.
func (c capacity) sum(totals []history.Total, limit string) float64 {
	for _, t := range totals {
		s := t.Series
		if s.Dimension(history.GlobalSecondaryIndexName) == c.index && s.Dimension(history.Limit) == limit && s.Dimension(history.Source) == "" {
			return t.Sum
		}
	}
	return 0
}

func (m *tableMetrics) reportConsumed(t *catalog.Table, o observe) {
	totals := map[string][]history.Total{
		"read":  m.collector.Totals(t, history.ConsumedReadCapacityUnits),
		"write": m.collector.Totals(t, history.ConsumedWriteCapacityUnits),
	}
	for _, c := range capacitiesOf(t) {
		o(c.sum(totals[c.kind], ""), c.reportedLabels()...)
	}
}

// throttleMetrics names the metrics of rejected and of observed events.
var throttleMetrics = []struct{ kind, limit, rejected, observed string }{
	{"read", history.LimitProvisioned, history.ReadProvisionedThroughputThrottleEvents, history.ObservedReadThrottleEvents},
	{"read", history.LimitMaxOnDemand, history.ReadMaxOnDemandThroughputThrottleEvents, history.ObservedReadThrottleEvents},
	{"read", history.LimitKeyRange, history.ReadKeyRangeThroughputThrottleEvents, history.ObservedReadThrottleEvents},
	{"write", history.LimitProvisioned, history.WriteProvisionedThroughputThrottleEvents, history.ObservedWriteThrottleEvents},
	{"write", history.LimitMaxOnDemand, history.WriteMaxOnDemandThroughputThrottleEvents, history.ObservedWriteThrottleEvents},
	{"write", history.LimitKeyRange, history.WriteKeyRangeThroughputThrottleEvents, history.ObservedWriteThrottleEvents},
}

// reportThrottling reports zeros for the table's mode, so that Prometheus sees the first event as an increase.
func (m *tableMetrics) reportThrottling(t *catalog.Table, o observe) {
	if t.Member() != "" {
		m.reportAccountThrottling(t, o)
	}
	mode := t.ThrottlingMode()
	if mode == catalog.ThrottlingOff {
		return
	}
	for _, names := range throttleMetrics {
		rejected, observed := m.collector.Totals(t, names.rejected), m.collector.Totals(t, names.observed)
		for _, c := range capacitiesOf(t) {
			if c.kind != names.kind {
				continue
			}
			emit := func(action string, events float64, expected catalog.ThrottlingMode) {
				if events > 0 || mode == expected {
					o(events, append(c.reportedLabels(), attribute.String("limit", names.limit), attribute.String("action", action))...)
				}
			}
			emit("rejected", c.sum(rejected, ""), catalog.ThrottlingEnforce)
			emit("observed", c.sum(observed, names.limit), catalog.ThrottlingObserve)
		}
	}
}

// reportAccountThrottling reports the rejections by the account's quotas, which hold in every mode.
func (m *tableMetrics) reportAccountThrottling(t *catalog.Table, o observe) {
	totals := map[string][]history.Total{
		"read":  m.collector.Totals(t, history.ReadAccountLimitThrottleEvents),
		"write": m.collector.Totals(t, history.WriteAccountLimitThrottleEvents),
	}
	for _, c := range capacitiesOf(t) {
		o(c.sum(totals[c.kind], ""), append(c.reportedLabels(), attribute.String("limit", history.LimitAccount), attribute.String("action", "rejected"))...)
	}
}

func (m *tableMetrics) reportPerTable(name string) tableReport {
	return func(t *catalog.Table, o observe) {
		var sum float64
		for _, total := range m.collector.Totals(t, name) {
			sum += total.Sum
		}
		o(sum, attribute.String("table", t.Name))
	}
}

func (m *tableMetrics) reportPerOperation(name string) tableReport {
	return func(t *catalog.Table, o observe) {
		for _, total := range m.collector.Totals(t, name) {
			if s := total.Series; s.Dimension(history.Verb) == "" {
				o(total.Sum, attribute.String("table", t.Name), attribute.String("operation", s.Dimension(history.Operation)))
			}
		}
	}
}

func (m *tableMetrics) reportPerPage(name string) tableReport {
	return func(t *catalog.Table, o observe) {
		for _, total := range m.collector.Totals(t, name) {
			s := total.Series
			index := s.Dimension(history.GlobalSecondaryIndexName) + s.Dimension(history.LocalSecondaryIndexName)
			o(total.Sum, attribute.String("table", t.Name), attribute.String("index", index), attribute.String("operation", s.Dimension(history.Operation)))
		}
	}
}

func (m *tableMetrics) reportPerVectorIndex(name string) tableReport {
	return func(t *catalog.Table, o observe) {
		for _, total := range m.collector.Totals(t, name) {
			o(total.Sum, attribute.String("table", t.Name), attribute.String("index", total.Series.Dimension(history.VectorIndexName)))
		}
	}
}

// Describe implements prometheus.Collector: OpenTelemetry has no observable histogram.
func (m *tableMetrics) Describe(descs chan<- *prometheus.Desc) { descs <- m.duration }

// Collect implements prometheus.Collector. It merges the streams of a table.
func (m *tableMetrics) Collect(metrics chan<- prometheus.Metric) {
	for _, t := range m.state().Tables {
		byOperation := map[string][]history.Total{}
		for _, total := range m.collector.Totals(t, history.SuccessfulRequestLatency) {
			if s := total.Series; s.Dimension(history.Verb) == "" {
				operation := s.Dimension(history.Operation)
				byOperation[operation] = append(byOperation[operation], total)
			}
		}
		for operation, totals := range byOperation {
			metrics <- m.histogram(totals, operation, t.Name)
		}
	}
}

func (m *tableMetrics) histogram(totals []history.Total, labels ...string) prometheus.Metric {
	var count uint64
	var seconds float64
	buckets := map[float64]uint64{}
	for _, total := range totals {
		count += total.Count
		seconds += total.Sum / 1000
		for _, bound := range tableDurations {
			buckets[bound/1000] += total.Below(bound)
		}
	}
	h, err := prometheus.NewConstHistogram(m.duration, count, seconds, buckets, labels...)
	if err != nil {
		return prometheus.NewInvalidMetric(m.duration, err)
	}
	return h
}
