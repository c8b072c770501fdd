package history

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The metrics on the request path.
var (
	requestLatency    = idOf(SuccessfulRequestLatency)
	throttledRequests = idOf(ThrottledRequests)
	systemErrors      = idOf(SystemErrors)
	userErrors        = idOf(UserErrors)
	invalidRequests   = idOf(InvalidRequests)
	conditionFailures = idOf(ConditionalCheckFailedRequests)
	conflictingItems  = idOf(TransactionConflict)
	returnedItems     = idOf(ReturnedItemCount)
	scannedItems      = idOf(ScannedItemCount)
	matchedItems      = idOf(MatchedItemCount)
	itemSize          = idOf(ItemSize)
	largeItems        = idOf(LargeItemCount)
	vectorSearchBytes = idOf(VectorSearchRequestBytes)
	vectorWriteBytes  = idOf(VectorWriteRequestBytes)

	reads = capacityMetrics{idOf(ConsumedReadCapacityUnits), idOf(ReadThrottleEvents), idOf(ObservedReadThrottleEvents), [...]metricID{
		usage.Provisioned: idOf(ReadProvisionedThroughputThrottleEvents),
		usage.MaxOnDemand: idOf(ReadMaxOnDemandThroughputThrottleEvents),
		usage.KeyRange:    idOf(ReadKeyRangeThroughputThrottleEvents),
		usage.Account:     idOf(ReadAccountLimitThrottleEvents),
	}}
	writes = capacityMetrics{idOf(ConsumedWriteCapacityUnits), idOf(WriteThrottleEvents), idOf(ObservedWriteThrottleEvents), [...]metricID{
		usage.Provisioned: idOf(WriteProvisionedThroughputThrottleEvents),
		usage.MaxOnDemand: idOf(WriteMaxOnDemandThroughputThrottleEvents),
		usage.KeyRange:    idOf(WriteKeyRangeThroughputThrottleEvents),
		usage.Account:     idOf(WriteAccountLimitThrottleEvents),
	}}
	limitNames = [...]string{usage.Provisioned: LimitProvisioned, usage.MaxOnDemand: LimitMaxOnDemand, usage.KeyRange: LimitKeyRange, usage.Account: LimitAccount}
)

// capacityMetrics are the metrics that exist once for reads and once for writes.
type capacityMetrics struct {
	consumed, throttled, observed metricID
	throttledBy                   [usage.Account + 1]metricID
}

var _ usage.Observer = (*Collector)(nil)

// WantsKeys returns false: keys are item data, and never part of a metric.
func (c *Collector) WantsKeys(*catalog.Table) bool { return false }

// Observe records a request. It allocates only for a series or a latency that it has not seen.
func (c *Collector) Observe(r *usage.Request) {
	if r.Outcome == usage.UserError {
		account := c.lock(schema.QualifiedName(r.Member, ""))
		account.scopes[0].sample(userErrors, 1)
		account.Unlock()
	}
	for _, table := range r.InvalidFor {
		t := c.lock(table.Name)
		t.scopes[0].sample(invalidRequests, 1)
		t.Unlock()
	}
	for i := range r.Accesses {
		if firstOfTable(r.Accesses, i) {
			c.observeTable(r, r.Accesses[i:])
		}
	}
}

func firstOfTable(accesses []usage.Access, i int) bool {
	for j := i - 1; j >= 0; j-- {
		if accesses[j].Table.Name == accesses[i].Table.Name {
			return false
		}
	}
	return true
}

// observeTable records a request's use of the table of the first access.
func (c *Collector) observeTable(r *usage.Request, accesses []usage.Access) {
	name := accesses[0].Table.Name
	t := c.lock(name)
	defer t.Unlock()
	var rejected, paged bool
	var returned int
	for i := range accesses {
		if a := &accesses[i]; a.Table.Name == name {
			t.observeAccess(a)
			rejected = rejected || a.Rejected
			if r.Outcome == usage.Succeeded && !a.Rejected && (a.Page.Query || a.Page.Scan) {
				t.observePage(a)
				paged, returned = true, returned+a.Page.Returned
			}
			if a.Vector.Index != nil {
				t.observeVector(a)
				paged, returned = paged || !a.Write, returned+a.Vector.Returned
			}
		}
	}
	t.finishRequest()
	switch {
	case r.Outcome == usage.Succeeded:
		t.sampleRequest(r, requestLatency, milliseconds(r.Latency))
	case r.Outcome == usage.Throttled && rejected:
		t.sampleRequest(r, throttledRequests, 1)
	case r.Outcome == usage.SystemError:
		t.sampleRequest(r, systemErrors, 1)
	}
	if paged {
		t.sampleRequest(r, returnedItems, float64(returned))
	}
}

func milliseconds(d time.Duration) float64 { return float64(max(d, 0)) / float64(time.Millisecond) }

func (t *tableStats) sampleRequest(r *usage.Request, m metricID, v float64) {
	q := qualifier{}.with(operationDimension, r.Operation)
	t.scope(q).sample(m, v)
	if r.Verb != "" {
		t.scope(q.with(verbDimension, r.Verb)).sample(m, v)
	}
}

func (t *tableStats) observeAccess(a *usage.Access) {
	s, kind := t.scopes[0], &reads
	if a.Index != nil {
		s = t.scope(qualifier{}.with(globalIndexDimension, a.Index.Name))
	}
	if a.Write {
		kind = &writes
	}
	if a.Units > 0 {
		t.accumulate(s, kind.consumed, a.Units)
	}
	switch {
	case a.Exceeded == usage.NoLimit:
	case a.Rejected:
		s.sample(kind.throttled, 1)
		s.sample(kind.throttledBy[a.Exceeded], 1)
	default:
		s.sample(kind.observed, 1)
		t.scope(s.with(limitDimension, limitNames[a.Exceeded])).sample(kind.observed, 1)
	}
	if a.Index != nil {
		return
	}
	if a.Write && a.Units > 0 {
		t.accumulate(t.scope(qualifier{}.with(sourceDimension, SourceCustomer)), kind.consumed, a.Units)
	}
	if a.ConditionFailed {
		s.sample(conditionFailures, 1)
	}
	if a.TransactionConflict {
		t.accumulate(s, conflictingItems, 1)
	}
	if a.ItemBytes > 0 {
		s.sample(itemSize, float64(a.ItemBytes))
	}
	if a.ItemBytes >= LargeItemBytes {
		s.sample(largeItems, 1)
	}
}

func (t *tableStats) observeVector(a *usage.Access) {
	metric := vectorSearchBytes
	if a.Write {
		metric = vectorWriteBytes
	}
	t.accumulate(t.scope(qualifier{}.with(vectorIndexDimension, a.Vector.Index.Name)), metric, float64(a.Vector.Bytes))
}

func (t *tableStats) observePage(a *usage.Access) {
	var q qualifier
	if a.Index != nil {
		q = q.with(globalIndexDimension, a.Index.Name)
	} else if a.Page.LocalIndex != nil {
		q = q.with(localIndexDimension, a.Page.LocalIndex.Name)
	}
	operation := "Query"
	if a.Page.Scan {
		operation = "Scan"
	}
	s := t.scope(q.with(operationDimension, operation))
	s.sample(scannedItems, float64(a.Page.Scanned))
	s.sample(matchedItems, float64(a.Page.Returned))
}

// ObserveStreamRead records a successful GetRecords.
func (c *Collector) ObserveStreamRead(r usage.StreamRead) {
	t := c.lock(r.Table)
	defer t.Unlock()
	s := t.scope(qualifier{}.with(operationDimension, "GetRecords").with(streamDimension, r.Label))
	s.sample(requestLatency, milliseconds(r.Latency))
	s.sample(idOf(ReturnedRecordsCount), float64(r.Records))
	s.sample(idOf(ReturnedBytes), float64(r.Bytes))
	t.scopes[0].sample(idOf(StreamRecordAge), milliseconds(r.Age))
}

// ObserveExpired records that TTL has deleted items.
func (c *Collector) ObserveExpired(table string, items int) {
	t := c.lock(table)
	defer t.Unlock()
	t.scopes[0].sample(idOf(TimeToLiveDeletedItemCount), float64(items))
}
