package service

import (
	"time"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

// Delivery describes one attempt to deliver a table's changes, for its span.
type Delivery struct {
	Table, Destination string
	// Group and Records are 0 for a delivery that is not a batch of one partition.
	Group   cluster.GroupID
	Records int
	// Lag is how far the destination was behind when the attempt ended.
	Lag time.Duration
}

// Attributes returns the attributes of the delivery's span.
func (d Delivery) Attributes() []attribute.KeyValue {
	all := []attribute.KeyValue{
		trace.Table(d.Table), attribute.String("roundtable.destination", d.Destination), attribute.Int64("roundtable.lag_ms", max(0, d.Lag.Milliseconds())),
	}
	if d.Group != 0 {
		all = append(all, trace.Group(d.Group), semconv.MessagingBatchMessageCount(d.Records))
	}
	return all
}
