// Package usage defines the record of the capacity that a request consumed. Package items computes it, and the
// metric history and Contributor Insights observe it.
package usage

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Outcome is how a request ended.
type Outcome uint8

// The outcomes.
const (
	// Succeeded includes batches that left some of their items unprocessed.
	Succeeded Outcome = iota
	Throttled
	ConditionFailed
	// UserError is any other HTTP 400.
	UserError
	SystemError
)

// Limit is a limit on throughput that a request can exceed.
type Limit uint8

// The limits.
const (
	NoLimit Limit = iota
	// Provisioned is the provisioned capacity of a table or an index.
	Provisioned
	// MaxOnDemand is its maximum on-demand throughput.
	MaxOnDemand
	// KeyRange is the limit of one partition.
	KeyRange
	// Account is the quota of the member account that has the table.
	Account
)

// Request is one finished item operation.
type Request struct {
	// Operation is the API's name, such as PutItem. Verb is set for PartiQL, such as PartiQLSelect.
	Operation, Verb string
	Outcome         Outcome
	// Member is the account that the request was made in, or empty for the management account.
	Member string
	// End is when the request finished, by the region's clock: the Unix epoch while that is unknown.
	End      time.Time
	Latency  time.Duration
	Accesses []Access
	// InvalidFor has the existing tables that a UserError names, unless it is a denial or a transaction conflict.
	InvalidFor []*catalog.Table
}

// Access is the read or write of one item, or of one page of a query or scan. A write has
// another Access for each entry of a global secondary index that it changes: two if the item
// moves within the index. An access that failed is listed too, with no units.
type Access struct {
	Table *catalog.Table
	// Index is a global secondary index, or nil. A local index counts as its table.
	Index *schema.Index
	Write bool
	// Units is the capacity consumed, 0 if the access was rejected.
	Units float64
	// Exceeded is the limit that the access exceeded. It was rejected if Rejected is set, and
	// served otherwise, as in the mode observe.
	Exceeded Limit
	Rejected bool

	ConditionFailed, TransactionConflict bool
	// ConditionCheck is set for a part of a transaction that is charged as a write, but changes nothing.
	ConditionCheck bool
	// ItemBytes is the size of a single item that was read or written.
	ItemBytes int
	// Page is set for queries and scans.
	Page Page
	// Vector is set for a search of a vector index, and for a write to one. Either has no Units.
	Vector Vector
	// Key is set only if an observer wants keys. Scans have none, and queries no sort key.
	// It is also empty where the key of an index entry is not known.
	Key Key
}

// Page describes one page of a query or scan.
type Page struct {
	Query, Scan bool
	// LocalIndex is the local secondary index that was read, or nil.
	LocalIndex *schema.Index
	// Scanned and Returned count items before and after the filter.
	Scanned, Returned int
}

// Vector is the use of a vector index.
type Vector struct {
	Index *schema.VectorIndex
	// Bytes is VectorSearchRequestBytes or VectorWriteRequestBytes.
	Bytes int64
	// Returned counts the results of a search.
	Returned int
}

// Key is a key of the table or index that was accessed. Each part is the item.AppendKey encodings
// of its attributes, concatenated.
type Key struct{ Partition, Sort []byte }

// Observer is notified of requests. Its methods are called concurrently on the request path, so
// they must be cheap and never block.
type Observer interface {
	// WantsKeys reports whether accesses to t and its indexes need their Key.
	WantsKeys(t *catalog.Table) bool
	// Observe must not keep r, its slices or its keys.
	Observe(r *Request)
}

// Observers is an Observer that notifies each of its elements.
type Observers []Observer

// WantsKeys reports whether any observer wants the keys of t.
func (all Observers) WantsKeys(t *catalog.Table) bool {
	for _, o := range all {
		if o.WantsKeys(t) {
			return true
		}
	}
	return false
}

// Observe passes r to each observer.
func (all Observers) Observe(r *Request) {
	for _, o := range all {
		o.Observe(r)
	}
}
