package insights

import (
	"encoding/json"
	"net/url"
	"strconv"
	"time"

	"github.com/roundtabledb/roundtable/storage"
)

// The limits of a Query.
const (
	MaxHistory = 24 * time.Hour
	MaxSample  = 50 * time.Second
	MaxKeys    = 100
)

const defaultKeys = 10

// Query selects the sections of a Report and where their numbers come from.
type Query struct {
	// Index limits the report to one global secondary index, and TableOnly to the table itself.
	Index     string
	TableOnly bool
	// History is how far to look back where Contributor Insights tracks accessed keys.
	History time.Duration
	// Sample is how long to sample the others, or all if History is 0. With 0 they are left out.
	Sample time.Duration
	// Limit is the length of each list of keys, 10 by default.
	Limit int
}

// Encode returns the query string that ParseQuery reads.
func (q Query) Encode() string {
	values := url.Values{}
	set := func(name string, given bool, value string) {
		if given {
			values.Set(name, value)
		}
	}
	set("index", q.Index != "", q.Index)
	set("table-only", q.TableOnly, "true")
	set("history", q.History != 0, q.History.String())
	set("sample", q.Sample != 0, q.Sample.String())
	set("limit", q.Limit != 0, strconv.Itoa(q.Limit))
	return values.Encode()
}

// ParseQuery reads a URL's query string.
func ParseQuery(text string) (Query, error) {
	var q Query
	values, err := url.ParseQuery(text)
	if err != nil {
		return q, storage.Validationf("invalid query: %v", err)
	}
	for name, given := range values {
		if len(given) > 1 {
			return q, storage.Validationf("parameter %q is given more than once", name)
		}
		switch value := given[0]; name {
		case "index":
			q.Index = value
		case "table-only":
			q.TableOnly, err = strconv.ParseBool(value)
		case "history":
			q.History, err = time.ParseDuration(value)
		case "sample":
			q.Sample, err = time.ParseDuration(value)
		case "limit":
			q.Limit, err = strconv.Atoi(value)
		default:
			return q, storage.Validationf("unknown parameter %q", name)
		}
		if err != nil {
			return q, storage.Validationf("invalid value %q for %s", given[0], name)
		}
	}
	return q, nil
}

func (q Query) validate() error {
	switch {
	case q.History < 0 || q.History > MaxHistory:
		return storage.Validationf("history must be between 0 and 24h")
	case q.Sample < 0 || q.Sample > MaxSample:
		return storage.Validationf("sample must be between 0 and %v", MaxSample)
	case q.History == 0 && q.Sample == 0:
		return storage.Validationf("history or sample is required, such as sample=5s")
	case q.Limit < 0 || q.Limit > MaxKeys:
		return storage.Validationf("limit must be between 1 and %d", MaxKeys)
	case q.TableOnly && q.Index != "":
		return storage.Validationf("index and table-only cannot be combined")
	}
	return nil
}

// Report is the hot keys of a table in one region.
type Report struct {
	Region string `json:"region"`
	Table  string `json:"table"`
	// Sections has the table first, and then its global secondary indexes.
	Sections []Section     `json:"sections"`
	Missing  []MissingNode `json:"missing,omitempty"`
}

// MissingNode is a node whose requests a report does not include.
type MissingNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// Section describes the accesses to a table or to one index. Scans have no key and are not counted.
type Section struct {
	// Index is empty for the table.
	Index string `json:"index,omitempty"`
	// Sampled is false if the numbers come from the history of Contributor Insights.
	Sampled bool      `json:"sampled"`
	Start   time.Time `json:"start"`
	End     time.Time `json:"end"`

	Accesses   int64   `json:"accesses"`
	ReadUnits  float64 `json:"readUnits"`
	WriteUnits float64 `json:"writeUnits"`
	Throttles  int64   `json:"throttles"`
	// DistinctPartitionKeys is an estimate with a standard error of about 3%.
	DistinctPartitionKeys int64 `json:"distinctPartitionKeys"`

	// The lists have the hottest key first. Those of items are empty without a sort key.
	PartitionKeys          []Key `json:"partitionKeys,omitempty"`
	Items                  []Key `json:"items,omitempty"`
	ThrottledPartitionKeys []Key `json:"throttledPartitionKeys,omitempty"`
	ThrottledItems         []Key `json:"throttledItems,omitempty"`
}

// Key is a partition key or a full key, with its load.
type Key struct {
	// Key is DynamoDB JSON, and Text a form without control characters: pk="a" sk=3.
	Key  json.RawMessage `json:"key"`
	Text string          `json:"text"`
	// Truncated means that only the beginning of a long key is shown.
	Truncated bool `json:"truncated,omitempty"`
	// Value is the read units plus three times the write units, or the number of throttles. The true
	// value is between Value and Value+Error.
	Value float64 `json:"value"`
	Error float64 `json:"error"`
	// Share is Value as a fraction of the section's total.
	Share float64 `json:"share"`
	// ReadUnits and WriteUnits are not set for throttled keys.
	ReadUnits  float64 `json:"readUnits,omitempty"`
	WriteUnits float64 `json:"writeUnits,omitempty"`
}
