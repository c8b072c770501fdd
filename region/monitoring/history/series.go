// Package history records the metrics of tables by the minute, and keeps them in the system table.
// The CloudWatch API and auto scaling read them.
package history

import (
	"context"
	"errors"
	"time"
)

// Retention is how long metrics are kept.
const Retention = 14 * 24 * time.Hour

// The namespaces.
const (
	// DynamoDB has AWS's metrics, with their names, dimensions and units.
	DynamoDB = "AWS/DynamoDB"
	// Roundtable has the metrics that AWS lacks.
	Roundtable = "Roundtable"
)

// Dimension is part of the identity of a Series, such as TableName=Orders.
type Dimension struct{ Name, Value string }

// Series identifies a metric, as in CloudWatch: all dimensions must match, in any order.
type Series struct {
	Namespace, Name string
	Dimensions      []Dimension
	// Member is the account of a series without a TableName, or empty for the management account.
	Member string
}

// Point summarizes the samples of all nodes in one period.
type Point struct {
	Time                 time.Time
	Count, Sum, Min, Max float64
	// Distribution is nil unless the query asks for percentiles and the metric has them.
	Distribution Distribution
}

// Distribution estimates percentiles.
type Distribution interface {
	// Percentile takes a p from 0 to 100.
	Percentile(p float64) float64
}

// Query selects the periods of a series that begin at Start, Start+Period and so on, before End.
// Start is a whole minute, and Period a multiple of one.
type Query struct {
	Series     Series
	Start, End time.Time
	Period     time.Duration
	// Percentiles asks for the Distribution of each point, which takes up to 2 KiB.
	Percentiles bool
}

// Result is what a Query returns.
type Result struct {
	// Unit is CloudWatch's name of the metric's unit.
	Unit string
	// Points are in ascending order. Periods without samples are left out.
	Points []Point
}

// Reader reads a region's metric history.
type Reader interface {
	// List returns the series with samples since a time, in a stable order. table is a qualified name.
	// If its short name is empty, it selects all series of the account. The result may include series that ended up to an hour earlier.
	List(ctx context.Context, table string, since time.Time) ([]Series, error)
	// Query returns one result for each query. An unknown series has no points.
	Query(ctx context.Context, queries []Query) ([]Result, error)
	// Complete reports for each minute from start until end whether all nodes have recorded it.
	// In a complete minute, the absence of a point means that there was no traffic.
	Complete(ctx context.Context, start, end time.Time) ([]bool, error)
}

// Errors of a Reader.
var (
	// ErrDisabled is returned by every method on a node that keeps no history.
	ErrDisabled = errors.New("metric history is turned off on this node (--metric-history=false)")
	// ErrTooLarge means that a call would read too much. A shorter range or fewer queries help.
	ErrTooLarge = errors.New("the query reads too much metric history: use a shorter time range or fewer metrics")
)
