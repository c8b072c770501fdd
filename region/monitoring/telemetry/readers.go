package telemetry

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// ages holds the histogram buckets for the lag of stream readers, in seconds. By default, records expire after a
// day.
var ages = []float64{.01, .1, 1, 10, 60, 600, 3600, 6 * 3600, 12 * 3600, 18 * 3600, 24 * 3600}

// NewReaders returns a function that records the lag of a read from a table's stream.
func NewReaders(meters metric.MeterProvider) (func(table string, behind time.Duration), error) {
	age, err := meters.Meter("github.com/roundtabledb/roundtable/region").Float64Histogram("roundtable.stream.reader.behind", metric.WithUnit("s"),
		metric.WithDescription("Iterator age by table: the age of the newest record returned by GetRecords, or 0 at the end of a shard."),
		metric.WithExplicitBucketBoundaries(ages...))
	if err != nil {
		return nil, fmt.Errorf("metrics of streams: %w", err)
	}
	return func(table string, behind time.Duration) {
		age.Record(context.Background(), behind.Seconds(), metric.WithAttributes(attribute.String("table", table)))
	}, nil
}
