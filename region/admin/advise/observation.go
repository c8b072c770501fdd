// Package advise finds design problems in what was observed of a table, and estimates what its
// traffic would cost on AWS. It does no I/O and reads no clock: package gather supplies the
// observations.
package advise

import "time"

// Observation is what one region knows about a table.
type Observation struct {
	Table, Region string
	// Start and End bound the metrics.
	Start, End time.Time
	// Resources is the table, followed by its indexes.
	Resources []Resource
	// OtherReplicas is the number of other regions with a replica.
	OtherReplicas                   int
	Strong, StandardIA, Stream      bool
	PITR                            bool
	StreamRetention                 time.Duration
	Metrics, Backups, Tags, HotKeys Source

	// The remaining fields come from Metrics.

	// LocalUnits and ReplicatedUnits divide the table's write units by the region that got the request.
	LocalUnits, ReplicatedUnits float64
	Conflicts                   float64
	ItemSizes                   ItemSizes
	// StreamReads has the minutes with GetRecords calls, in order.
	StreamReads []StreamRead
	// FirstUnreadWrite is the first minute with writes after the last of StreamReads, if any.
	FirstUnreadWrite time.Time
}

// Source says why a kind of data is missing. It is the zero value if the data is there.
type Source struct {
	// Status is Denied or Unavailable.
	Status Status
	Reason string
}

func (s Source) missing() bool { return s.Status != "" }

// Resource is a table or one of its indexes.
type Resource struct {
	// Index is empty for the table.
	Index           string
	Local, Building bool
	Items, Bytes    int64

	// ReadUnits and WriteUnits are the consumption in each fully recorded minute of the resource's
	// life. They are empty for a local index, which consumes its table's capacity.
	ReadUnits, WriteUnits []float64
	Scans, Queries        Pages
	// Throttles counts rejected accesses. PartitionThrottles counts those that exceeded the limit
	// of a partition, rejected or not.
	Throttles, PartitionThrottles float64
	// Keys is nil if no keys were collected.
	Keys *Keys
}

// Pages sums up the pages of scans or queries.
type Pages struct{ Count, Scanned, Matched float64 }

// Keys describes the partition keys that were accessed.
type Keys struct {
	Duration time.Duration
	// Sampled is set if they come from a live sample instead of Contributor Insights.
	Sampled            bool
	Accesses, Distinct int64
	Hottest            string
	// Share is the hottest key's part of the load, from 0 to 1. A write unit counts three times.
	Share float64
	// ReadUnits and WriteUnits are what the hottest key consumed.
	ReadUnits, WriteUnits float64
}

// ItemSizes describes the items that were written, or read by key.
type ItemSizes struct{ Count, Large, MaxBytes float64 }

// StreamRead is the age of the oldest position from which the stream was read in one minute.
type StreamRead struct {
	Minute time.Time
	Age    time.Duration
}

// recorded returns for how long the metrics of r are complete.
func (o *Observation) recorded(r *Resource) time.Duration {
	if r.Local {
		r = &o.Resources[0]
	}
	return time.Duration(len(r.ReadUnits)) * time.Minute
}

func (r *Resource) name() string {
	if r.Index == "" {
		return "the table"
	}
	return "index " + r.Index
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}
