package trace

import (
	"iter"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/roundtabledb/roundtable/cluster"
)

// Stage is a part of the work for a request. Its name is that of its span, and of its field in the slow-request log.
// docs/operate/tracing.md describes each one.
type Stage uint8

// The stages, roughly in the order in which a request passes them. Those from Request to StoreRead are work at a partition.
const (
	Receive Stage = iota
	Admission
	Memory
	Throttle
	Prepare
	Decide
	Abort
	ResolveLocks
	LockWait
	VectorSearch
	IndexSearch
	IndexWait
	Request
	Commit
	Queue
	WALSync
	Quorum
	Apply
	ReadIndex
	StoreRead
	Backoff
	Reroute
	ObjectStore
	Pace
	Send

	stageCount
)

var stageNames = [stageCount]string{
	Receive: "receive", Admission: "admission", Memory: "memory", Throttle: "throttle",
	Prepare: "txn_prepare", Decide: "txn_commit", Abort: "txn_abort", ResolveLocks: "resolve_locks", LockWait: "lock_wait",
	VectorSearch: "vector_search", IndexSearch: "index_search", IndexWait: "index_wait",
	Request: "ask", Commit: "commit", Queue: "queue", WALSync: "wal_sync", Quorum: "quorum", Apply: "apply",
	ReadIndex: "read_index", StoreRead: "store_read", Backoff: "backoff", Reroute: "reroute",
	ObjectStore: "object_store", Pace: "pace", Send: "send",
}

func (s Stage) String() string { return stageNames[s] }

// Total is the time that a request has spent in one stage. Concurrent passes add up, so Sum can exceed the request's
// duration, but Longest cannot.
type Total struct {
	Sum, Longest time.Duration
	Count        int32
	// spans is how much of MaxStageSpans is used up.
	spans int32
}

// Place says where a stage ran. Each field is zero if it does not apply.
type Place struct {
	Group cluster.GroupID
	Node  cluster.NodeID
	// Attempt counts the tries of one command or read, from 1.
	Attempt int
}

func (p Place) attributes() (all []attribute.KeyValue) {
	if p.Group != 0 {
		all = append(all, Group(p.Group))
	}
	if p.Node != "" {
		all = append(all, attribute.String("roundtable.node", string(p.Node)))
	}
	if p.Attempt > 1 {
		all = append(all, attribute.Int("roundtable.attempt", p.Attempt))
	}
	return all
}

// Pass is one pass through a stage.
type Pass struct {
	Stage Stage
	Place
	Duration time.Duration
	// Failure is the ErrorType of its error, or empty.
	Failure string
}

// Breakdown is what a Recorder has measured. Its size is fixed, whatever the request does.
type Breakdown struct {
	// Slowest is the longest pass that has a Place. Its Duration is 0 if there is none.
	Slowest Pass
	// Attempts is the highest Place.Attempt.
	Attempts int
	// ExpectedWait is the sum of the calls of ExpectWait.
	ExpectedWait time.Duration

	totals [stageCount]Total
	// omitted counts the passes that were denied a span.
	omitted int
}

var breakdowns = sync.Pool{New: func() any { return new(Breakdown) }}

// Release lets another request reuse b, which may be nil.
func (b *Breakdown) Release() {
	if b != nil {
		*b = Breakdown{}
		breakdowns.Put(b)
	}
}

// Stages yields the stages that were passed.
func (b *Breakdown) Stages() iter.Seq2[Stage, Total] {
	return func(yield func(Stage, Total) bool) {
		for s := range stageCount {
			if b.totals[s].Count > 0 && !yield(s, b.totals[s]) {
				return
			}
		}
	}
}

// Attributes returns the totals and the slowest pass as span attributes. They include the passes that have no span.
func (b *Breakdown) Attributes() (all []attribute.KeyValue) {
	for s, total := range b.Stages() {
		all = append(all, attribute.Float64("roundtable.stage_ms."+s.String(), milliseconds(total.Sum)))
		if total.Count > 1 {
			all = append(all, attribute.Int("roundtable.stage_count."+s.String(), int(total.Count)),
				attribute.Float64("roundtable.stage_max_ms."+s.String(), milliseconds(total.Longest)))
		}
	}
	if b.omitted > 0 {
		all = append(all, attribute.Int("roundtable.omitted_spans", b.omitted))
	}
	return b.Slowest.appendAsSlowest(all)
}

func (p Pass) appendAsSlowest(all []attribute.KeyValue) []attribute.KeyValue {
	if p.Duration == 0 {
		return all
	}
	const prefix = "roundtable.slowest."
	all = append(all, attribute.String(prefix+"stage", p.Stage.String()), attribute.Float64(prefix+"ms", milliseconds(p.Duration)))
	if p.Group != 0 {
		all = append(all, attribute.Int64(prefix+"group", int64(p.Group)))
	}
	if p.Node != "" {
		all = append(all, attribute.String(prefix+"node", string(p.Node)))
	}
	if p.Failure != "" {
		all = append(all, attribute.String(prefix+"error", p.Failure))
	}
	return all
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

func (b *Breakdown) add(p Pass, err error) {
	total := &b.totals[p.Stage]
	total.Sum += p.Duration
	total.Longest = max(total.Longest, p.Duration)
	total.Count++
	b.Attempts = max(b.Attempts, p.Attempt)
	if p.Duration > b.Slowest.Duration && p.Place != (Place{}) {
		p.Failure = ErrorType(err)
		b.Slowest = p
	}
}
