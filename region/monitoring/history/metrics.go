package history

import "slices"

// The metrics of the namespace DynamoDB. Each has AWS's meaning.
const (
	ConsumedReadCapacityUnits     = "ConsumedReadCapacityUnits"
	ConsumedWriteCapacityUnits    = "ConsumedWriteCapacityUnits"
	ProvisionedReadCapacityUnits  = "ProvisionedReadCapacityUnits"
	ProvisionedWriteCapacityUnits = "ProvisionedWriteCapacityUnits"
	OnDemandMaxReadRequestUnits   = "OnDemandMaxReadRequestUnits"
	OnDemandMaxWriteRequestUnits  = "OnDemandMaxWriteRequestUnits"

	ThrottledRequests                        = "ThrottledRequests"
	ReadThrottleEvents                       = "ReadThrottleEvents"
	WriteThrottleEvents                      = "WriteThrottleEvents"
	ReadProvisionedThroughputThrottleEvents  = "ReadProvisionedThroughputThrottleEvents"
	WriteProvisionedThroughputThrottleEvents = "WriteProvisionedThroughputThrottleEvents"
	ReadMaxOnDemandThroughputThrottleEvents  = "ReadMaxOnDemandThroughputThrottleEvents"
	WriteMaxOnDemandThroughputThrottleEvents = "WriteMaxOnDemandThroughputThrottleEvents"
	ReadKeyRangeThroughputThrottleEvents     = "ReadKeyRangeThroughputThrottleEvents"
	WriteKeyRangeThroughputThrottleEvents    = "WriteKeyRangeThroughputThrottleEvents"
	ReadAccountLimitThrottleEvents           = "ReadAccountLimitThrottleEvents"
	WriteAccountLimitThrottleEvents          = "WriteAccountLimitThrottleEvents"

	SuccessfulRequestLatency       = "SuccessfulRequestLatency"
	SystemErrors                   = "SystemErrors"
	UserErrors                     = "UserErrors"
	ConditionalCheckFailedRequests = "ConditionalCheckFailedRequests"
	TransactionConflict            = "TransactionConflict"
	ReturnedItemCount              = "ReturnedItemCount"
	ReturnedBytes                  = "ReturnedBytes"
	ReturnedRecordsCount           = "ReturnedRecordsCount"
	TimeToLiveDeletedItemCount     = "TimeToLiveDeletedItemCount"
	ReplicationLatency             = "ReplicationLatency"

	VectorSearchRequestBytes = "VectorSearchRequestBytes"
	VectorWriteRequestBytes  = "VectorWriteRequestBytes"
)

// The metrics of the namespace Roundtable.
const (
	// ObservedReadThrottleEvents and ObservedWriteThrottleEvents count the events that exceeded a
	// limit and were served, as in the throttling mode observe.
	ObservedReadThrottleEvents  = "ObservedReadThrottleEvents"
	ObservedWriteThrottleEvents = "ObservedWriteThrottleEvents"
	// InvalidRequests counts the UserErrors that name a table, except denials and transaction conflicts.
	InvalidRequests = "InvalidRequests"
	// ScannedItemCount and MatchedItemCount have one sample per page: the items before and after
	// the filter. Operation is Query or Scan, also for PartiQL. The series without an index name
	// are those of the table alone. The sample count of an index's series is its number of reads.
	ScannedItemCount = "ScannedItemCount"
	MatchedItemCount = "MatchedItemCount"
	// ItemSize has one sample per item that was read by key or written.
	ItemSize = "ItemSize"
	// LargeItemCount counts the samples of ItemSize of at least LargeItemBytes.
	LargeItemCount = "LargeItemCount"
	// StreamRecordAge has one sample per GetRecords: the age of the oldest record that it
	// returned, or 0 if there was none.
	StreamRecordAge = "StreamRecordAge"
	// ReplicationConflicts counts writes of other regions that conflicted with a concurrent write.
	ReplicationConflicts = "ReplicationConflicts"
	// TableSize and ItemCount describe a table or a global secondary index.
	TableSize = "TableSize"
	ItemCount = "ItemCount"
	// RecordedMinutes has a sample of 1 for each complete minute in which the table existed. It
	// tells an idle table from missing data.
	RecordedMinutes = "RecordedMinutes"
)

// LargeItemBytes is three quarters of the maximum item size.
const LargeItemBytes = 300 << 10

// The names of dimensions.
const (
	TableName                = "TableName"
	GlobalSecondaryIndexName = "GlobalSecondaryIndexName"
	LocalSecondaryIndexName  = "LocalSecondaryIndexName"
	VectorIndexName          = "VectorIndexName"
	Operation                = "Operation"
	// Verb is PartiQLSelect, PartiQLInsert, PartiQLUpdate or PartiQLDelete.
	Verb            = "Verb"
	StreamLabel     = "StreamLabel"
	ReceivingRegion = "ReceivingRegion"
	// Source is SourceCustomer or SourceGlobalTable.
	Source = "Source"
	// Limit is LimitProvisioned, LimitMaxOnDemand or LimitKeyRange.
	Limit = "Limit"
)

// The values of the dimensions Source and Limit.
const (
	SourceCustomer    = "Customer"
	SourceGlobalTable = "GlobalTable"

	LimitProvisioned = "Provisioned"
	LimitMaxOnDemand = "MaxOnDemand"
	LimitKeyRange    = "KeyRange"
	// LimitAccount is always enforced, so only Prometheus shows it.
	LimitAccount = "Account"
)

// The units, by CloudWatch's names.
const (
	Count        = "Count"
	Bytes        = "Bytes"
	Milliseconds = "Milliseconds"
)

// Metric describes the series of one name.
type Metric struct {
	Namespace, Name, Unit string
	// Dimensions lists the combinations of dimensions that its series have.
	Dimensions [][]string
	// Percentiles is set if its points have a Distribution.
	Percentiles bool
	// Gauge is set for a state of the table, which has one sample per minute while the table
	// exists and the region runs. Other metrics have samples only when something happens.
	Gauge bool
}

var (
	perTable  = [][]string{{TableName}}
	perIndex  = [][]string{{TableName}, {TableName, GlobalSecondaryIndexName}}
	perSource = append(slices.Clip(perIndex), []string{TableName, Source})
	perLimit  = append(slices.Clip(perIndex), []string{TableName, Limit}, []string{TableName, GlobalSecondaryIndexName, Limit})
	perPage   = [][]string{
		{TableName, Operation}, {TableName, GlobalSecondaryIndexName, Operation}, {TableName, LocalSecondaryIndexName, Operation},
	}
	perVectorIndex = [][]string{{TableName, VectorIndexName}}
	perStream      = [][]string{{TableName, Operation, StreamLabel}}
	perOperation   = [][]string{{TableName, Operation}, {TableName, Operation, Verb}}
)

// metrics is indexed by the number that identifies a metric in stored rows, so only append to it.
var metrics = []Metric{
	{Namespace: DynamoDB, Name: ConsumedReadCapacityUnits, Unit: Count, Dimensions: perIndex},
	{Namespace: DynamoDB, Name: ConsumedWriteCapacityUnits, Unit: Count, Dimensions: perSource},
	{Namespace: DynamoDB, Name: ProvisionedReadCapacityUnits, Unit: Count, Dimensions: perIndex, Gauge: true},
	{Namespace: DynamoDB, Name: ProvisionedWriteCapacityUnits, Unit: Count, Dimensions: perIndex, Gauge: true},
	{Namespace: DynamoDB, Name: OnDemandMaxReadRequestUnits, Unit: Count, Dimensions: perIndex, Gauge: true},
	{Namespace: DynamoDB, Name: OnDemandMaxWriteRequestUnits, Unit: Count, Dimensions: perIndex, Gauge: true},
	{Namespace: DynamoDB, Name: ThrottledRequests, Unit: Count, Dimensions: perOperation},
	{Namespace: DynamoDB, Name: ReadThrottleEvents, Unit: Count, Dimensions: perIndex},
	{Namespace: DynamoDB, Name: WriteThrottleEvents, Unit: Count, Dimensions: perIndex},
	{Namespace: DynamoDB, Name: ReadProvisionedThroughputThrottleEvents, Unit: Count, Dimensions: perIndex},
	{Namespace: DynamoDB, Name: WriteProvisionedThroughputThrottleEvents, Unit: Count, Dimensions: perIndex},
	{Namespace: DynamoDB, Name: ReadMaxOnDemandThroughputThrottleEvents, Unit: Count, Dimensions: perIndex},
	{Namespace: DynamoDB, Name: WriteMaxOnDemandThroughputThrottleEvents, Unit: Count, Dimensions: perIndex},
	{Namespace: DynamoDB, Name: ReadKeyRangeThroughputThrottleEvents, Unit: Count, Dimensions: perIndex},
	{Namespace: DynamoDB, Name: WriteKeyRangeThroughputThrottleEvents, Unit: Count, Dimensions: perIndex},
	{Namespace: DynamoDB, Name: SuccessfulRequestLatency, Unit: Milliseconds, Dimensions: slices.Concat(perOperation, perStream), Percentiles: true},
	{Namespace: DynamoDB, Name: SystemErrors, Unit: Count, Dimensions: perOperation},
	{Namespace: DynamoDB, Name: UserErrors, Unit: Count, Dimensions: [][]string{{}}},
	{Namespace: DynamoDB, Name: ConditionalCheckFailedRequests, Unit: Count, Dimensions: perTable},
	{Namespace: DynamoDB, Name: TransactionConflict, Unit: Count, Dimensions: perTable},
	{Namespace: DynamoDB, Name: ReturnedItemCount, Unit: Count, Dimensions: perOperation},
	{Namespace: DynamoDB, Name: ReturnedBytes, Unit: Bytes, Dimensions: perStream},
	{Namespace: DynamoDB, Name: ReturnedRecordsCount, Unit: Count, Dimensions: perStream},
	{Namespace: DynamoDB, Name: TimeToLiveDeletedItemCount, Unit: Count, Dimensions: perTable},
	{Namespace: DynamoDB, Name: ReplicationLatency, Unit: Milliseconds, Dimensions: [][]string{{TableName, ReceivingRegion}}},

	{Namespace: Roundtable, Name: ObservedReadThrottleEvents, Unit: Count, Dimensions: perLimit},
	{Namespace: Roundtable, Name: ObservedWriteThrottleEvents, Unit: Count, Dimensions: perLimit},
	{Namespace: Roundtable, Name: ScannedItemCount, Unit: Count, Dimensions: perPage},
	{Namespace: Roundtable, Name: MatchedItemCount, Unit: Count, Dimensions: perPage},
	{Namespace: Roundtable, Name: ItemSize, Unit: Bytes, Dimensions: perTable},
	{Namespace: Roundtable, Name: LargeItemCount, Unit: Count, Dimensions: perTable},
	{Namespace: Roundtable, Name: StreamRecordAge, Unit: Milliseconds, Dimensions: perTable},
	{Namespace: Roundtable, Name: ReplicationConflicts, Unit: Count, Dimensions: perTable},
	{Namespace: Roundtable, Name: TableSize, Unit: Bytes, Dimensions: perIndex, Gauge: true},
	{Namespace: Roundtable, Name: ItemCount, Unit: Count, Dimensions: perIndex, Gauge: true},
	{Namespace: Roundtable, Name: RecordedMinutes, Unit: Count, Dimensions: perTable, Gauge: true},

	{Namespace: DynamoDB, Name: VectorSearchRequestBytes, Unit: Bytes, Dimensions: perVectorIndex},
	{Namespace: DynamoDB, Name: VectorWriteRequestBytes, Unit: Bytes, Dimensions: perVectorIndex},

	{Namespace: Roundtable, Name: InvalidRequests, Unit: Count, Dimensions: perTable},

	{Namespace: DynamoDB, Name: ReadAccountLimitThrottleEvents, Unit: Count, Dimensions: perIndex},
	{Namespace: DynamoDB, Name: WriteAccountLimitThrottleEvents, Unit: Count, Dimensions: perIndex},
}

// Metrics returns all metrics. The caller must not change their Dimensions.
func Metrics() []Metric { return slices.Clone(metrics) }

// Lookup returns the metric of a name.
func Lookup(namespace, name string) (Metric, bool) {
	i := slices.IndexFunc(metrics, func(m Metric) bool { return m.Name == name && m.Namespace == namespace })
	if i < 0 {
		return Metric{}, false
	}
	return metrics[i], true
}
