package conformance

// This file is what docs/reference/compatibility.md says beyond what the tests can see by
// themselves: where an answer is not the service's, and why. What it does not
// name is supported if the endpoint has the operation, and must then be shown by
// a case. What it calls not yet is asked for, and must be refused.

// Support is how far an operation or a parameter is there.
type Support string

// The three answers that COMPATIBILITY.md has.
const (
	Supported Support = "supported"
	Differs   Support = "differs"
	NotYet    Support = "not yet"
)

// Note is what is to be said of an operation or a parameter.
type Note struct {
	Support Support
	// Text is how it differs, and why.
	Text string
	// Refused is a request that asks for what is not there yet.
	Refused string
}

// keys ends a CreateTable request that has everything else.
const keys = `"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}]}`

// twoKeys is keys with a sort key.
const twoKeys = `"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"sk","AttributeType":"S"}],"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"},{"AttributeName":"sk","KeyType":"RANGE"}]}`

// newTable begins one.
const newTable = `{"TableName":"conf-refused","BillingMode":"PAY_PER_REQUEST",`

// changed begins an UpdateTable request.
const changed = `{"TableName":"conf-refused",`

const notEnforced = "limits requests only if the table has [throttling](../operate/throttling.md)"

const warmThroughput = "only raises the number of partitions for [throttling](../operate/throttling.md); an increase applies immediately"

const sseNote = "`Enabled: true` needs a node with encryption at rest, and there are no per-table keys; `dev` stores any value without effect; an alias given as an ARN is described as given (DynamoDB: the key's ARN)"

const legacyNote = "as in DynamoDB, global tables of version 2017.11.29 cannot be created, so none exists"

const tokenNote = "each token is [claimed](../design/transactions.md#claims) in the system table, which must have a quorum. That is one more commit. For two items in one partition, it multiplies a single client's median latency by 1.8 (1.4–2.6), the maximum rate by 0.66 (0.43–0.85) and CPU time by 1.6 (1.2–2.6). For two partitions the factors are 1.1 (0.8–1.6), 0.70 (0.64–0.96) and 1.4 (1.0–1.6) ([method](../design/testing/benchmarks.md#token-claims))"

// The requests and notes that both restore operations share.
const (
	restoreFromBackup = `{"TargetTableName":"conf-refused-copy","BackupArn":"arn:aws:dynamodb:us-east-1:000000000000:table/conf-refused/backup/01791504762511-2779fadd",`
	restoreLatest     = `{"TargetTableName":"conf-refused-copy","SourceTableName":"conf-refused","UseLatestRestorableTime":true,`

	warmIndex   = "an index's `WarmThroughput` is treated like the table's"
	restoreNote = "a source in another region must share the object store; an explicit Deny on reading the source [blocks the restore](../operate/access-control.md#backups)"
)

// Notes are by operation, or operation and parameter.
var Notes = map[string]Note{
	"CreateTable.BillingMode":                        {Differs, notEnforced, ""},
	"CreateTable.ProvisionedThroughput":              {Differs, notEnforced, ""},
	"CreateTable.OnDemandThroughput":                 {Differs, notEnforced, ""},
	"CreateTable.WarmThroughput":                     {Differs, warmThroughput, ""},
	"CreateTable.TableClass":                         {Differs, "stored and returned; all table classes use the same storage", ""},
	"CreateTable.SSESpecification":                   {Differs, sseNote, newTable + `"SSESpecification":{"Enabled":true},` + keys},
	"CreateTable.GlobalSecondaryIndexes":             {Differs, "a GSI never lags, unless it is [partitioned](../operate/partitioned-indexes.md), as on large tables in a region from roundtable init", ""},
	"CreateTable.VectorIndexes":                      {Differs, "the limits cannot be raised, and there is none on throughput or table size; see [vector search](../develop/vector-search.md)", ""},
	"CreateTable.GlobalTableSourceArn":               {NotYet, "", newTable + `"GlobalTableSourceArn":"arn:aws:dynamodb:x:1:table/t",` + keys},
	"CreateTable.GlobalTableSettingsReplicationMode": {Differs, "ignored: replicas share their settings and can override some, as with `ENABLED_WITH_OVERRIDES`", ""},

	"UpdateTable.BillingMode":                        {Differs, "applies immediately and can be changed any number of times", ""},
	"UpdateTable.ProvisionedThroughput":              {Differs, notEnforced + "; there is no daily limit on decreases", ""},
	"UpdateTable.OnDemandThroughput":                 {Differs, notEnforced, ""},
	"UpdateTable.WarmThroughput":                     {Differs, warmThroughput, ""},
	"UpdateTable.TableClass":                         {Differs, "stored and returned; all table classes use the same storage", ""},
	"UpdateTable.DeletionProtectionEnabled":          {Differs, "can be changed again immediately (DynamoDB: after 15 s)", ""},
	"UpdateTable.SSESpecification":                   {Differs, sseNote, changed + `"SSESpecification":{"Enabled":true}}`},
	"UpdateTable.GlobalSecondaryIndexUpdates":        {Differs, warmIndex + "; each replica counts an index's throughput decreases separately", ""},
	"UpdateTable.VectorIndexUpdates":                 {Differs, "a deleted index disappears at once, and is never described as `DELETING`", ""},
	"UpdateTable.MultiRegionConsistency":             {Differs, "with `STRONG`, a witness stores the items, and deleting replicas [moves the data](../regions/strong-tables.md#delete-replicas)", ""},
	"UpdateTable.ReplicaUpdates":                     {Differs, "the region must be linked and reachable, except to delete a `CREATING` replica; a replica is `CREATING`, `ACTIVE`, `DELETING` or `REGION_DISABLED`, never `UPDATING`; replicas of a `STRONG` table can override only capacity", ""},
	"UpdateTable.GlobalTableSettingsReplicationMode": {NotYet, "", changed + `"GlobalTableSettingsReplicationMode":"ENABLED"}`},

	"DescribeTable": {Differs, "item counts and sizes are updated within a minute (DynamoDB: six hours)", ""},
	"DeleteTable":   {Differs, "a replica stays `DELETING` until another replica has all its writes; a `CREATING` replica can be deleted; the source of a new replica can be deleted at any time (DynamoDB: after a day)", ""},

	"TagResource":                  {Differs, "changes are visible immediately; a new replica [inherits](../operate/access-control.md#inherited-tags) tags that only restrict access; [conditions on tags](../operate/access-control.md#tags) are always enabled; tags that begin with `roundtable:` are [settings](limits.md#tags-that-are-settings), and misspelt ones are refused", ""},
	"UntagResource":                {Differs, "changes are visible immediately", ""},
	"ListTagsOfResource.NextToken": {Differs, "ignored: all tags fit in one response", ""},

	"PutResourcePolicy": {Differs, "can be changed again immediately (DynamoDB: after 15 s); `Principal` must be `*` or of type `AWS`; keys of an INI file can always manage the policy; syntax errors name the element instead of a position", ""},
	"PutResourcePolicy.ConfirmRemoveSelfResourceAccess": {Differs, "not required for a key of an INI file, which no policy can lock out", ""},

	"DescribeTimeToLive":          {Supported, "`ENABLING` or `DISABLING` only while a partition or replica is unreachable or behind; once `DISABLED`, nothing more expires", ""},
	"UpdateTimeToLive":            {Differs, "TTL deletes items within seconds (DynamoDB: days); can be changed again immediately", ""},
	"UpdateContributorInsights":   {Differs, "takes effect before the call returns; see [hot keys](../operate/hot-keys.md)", ""},
	"DescribeContributorInsights": {Supported, "never `ENABLING` or `DISABLING`", ""},
	"GetRecords":                  {Differs, "at the end of a shard, waits up to 0.2 s for a record before it returns an empty page", ""},
	"GetShardIterator.Timestamp":  {Differs, "compared with a record's time in milliseconds, not with its rounded `ApproximateCreationDateTime`", ""},
	"ListStreams":                 {Differs, "the stream of a deleted table may [disappear early](../develop/streams.md#retention) if it has no records", ""},
	"DescribeLimits":              {Differs, "returns a member account's [quotas](../operate/quotas.md#see-the-use). The management account gets DynamoDB's default quotas, which are not enforced", ""},
	"DescribeEndpoints":           {Differs, "returns the host that the request was sent to, or the healthy nodes if that is the IP address of a node", ""},

	"EnableKinesisStreamingDestination":   {Differs, "needs a [Kinesis endpoint](../develop/kinesis.md); the caller must also be allowed to scan the table", ""},
	"DisableKinesisStreamingDestination":  {Supported, "first delivers the backlog, for up to 30 s", ""},
	"UpdateKinesisStreamingDestination":   {Differs, "takes effect immediately, so a destination is never described as `UPDATING`", ""},
	"DescribeKinesisStreamingDestination": {Differs, "lists the 10 newest destinations; `DestinationStatusDescription` reports [gaps](../develop/kinesis.md#gaps)", ""},

	"CreateBackup":              {Differs, "needs an [object store](../operate/object-store.md); holds every write acknowledged before the request, and never part of a transaction", ""},
	"DescribeBackup":            {Differs, "waits up to 2 s for a backup that is `CREATING`; one that failed is `DELETED`", ""},
	"ListBackups.BackupType":    {Supported, "there are no backups of type `AWS_BACKUP`", ""},
	"UpdateContinuousBackups":   {Supported, "enabling needs an [object store](../operate/object-store.md)", ""},
	"DescribeContinuousBackups": {Differs, "`LatestRestorableDateTime` is up to `pitr-interval` behind (DynamoDB: 5 minutes); `DISABLED` without an object store", ""},

	"RestoreTableFromBackup":                                 {Differs, restoreNote, ""},
	"RestoreTableFromBackup.GlobalSecondaryIndexOverride":    {Differs, warmIndex, ""},
	"RestoreTableFromBackup.SSESpecificationOverride":        {Differs, sseNote, restoreFromBackup + `"SSESpecificationOverride":{"Enabled":true}}`},
	"RestoreTableToPointInTime":                              {Differs, restoreNote, ""},
	"RestoreTableToPointInTime.GlobalSecondaryIndexOverride": {Differs, warmIndex, ""},
	"RestoreTableToPointInTime.SSESpecificationOverride":     {Differs, sseNote, restoreLatest + `"SSESpecificationOverride":{"Enabled":true}}`},
	"RestoreTableToPointInTime.UseLatestRestorableTime":      {Differs, "within a region, includes every write acknowledged before the request", ""},
	"ExportTableToPointInTime":                               {Supported, "writes to the [object store](../develop/export.md); `BilledSizeBytes` is the size of the items read", ""},
	"ExportTableToPointInTime.S3Bucket":                      {Differs, "a forbidden bucket gets AccessDeniedException at once (DynamoDB: the export fails later)", ""},
	"ExportTableToPointInTime.S3BucketOwner":                 {Differs, "passed on to S3; a folder ignores it", ""},
	"ExportTableToPointInTime.S3Prefix":                      {Differs, "must have no empty or `..` segment, backslash or control character", ""},
	"ExportTableToPointInTime.S3SseAlgorithm":                {Differs, "passed on to S3, which must confirm it; if omitted, the bucket's default applies and none is reported; a folder refuses it", ""},
	"ExportTableToPointInTime.FilterSpecification":           {Differs, "limited to 64 KiB", ""},

	"ImportTable":                         {Differs, "needs an [object store](../operate/object-store.md); invalid items are [reported in `FailureMessage`](../develop/import.md), not in CloudWatch Logs", ""},
	"ImportTable.S3BucketSource":          {Differs, "a prefix outside `--object-store-buckets` gets AccessDeniedException", ""},
	"ImportTable.InputFormat":             {Differs, "binary Ion is not supported; CSV is [read more leniently](../develop/import.md#file-formats)", ""},
	"ImportTable.InputFormatOptions":      {Differs, "without `Delimiter`, it is detected; a `HeaderList` that lacks a key or repeats a name is rejected at once", ""},
	"ImportTable.TableCreationParameters": {Differs, "see CreateTable", ""},

	"StartBulkPutItems":                       {Differs, "[bulk put](../develop/bulk-put.md) follows AWS's documentation, and was not compared with the service; its writes count in `ConsumedWriteCapacityUnits` and Contributor Insights; the table can get indexes and replicas meanwhile; permissions are checked only at the start; index usage is rounded up to 1 KiB", ""},
	"StartBulkPutItems.InputS3Configuration":  {Differs, "a forbidden bucket gets AccessDeniedException at once; a malformed record is skipped and reported; if the next record cannot be found, the rest of that object is not loaded and the operation ends as FAILED", ""},
	"StartBulkPutItems.OutputS3Configuration": {Differs, "each report covers up to 256 records, and the manifest has no `etag`", ""},
	"StartBulkPutItems.PerformanceTier":       {Differs, "both tiers have the same speed and limits, and accept tables with vector indexes", ""},

	"UpdateTableReplicaAutoScaling": {Differs, "applies immediately, so the table stays `ACTIVE`; `AutoScalingRoleArn` is stored, but no role is assumed", ""},

	"CreateGlobalTable":           {Supported, legacyNote, ""},
	"UpdateGlobalTable":           {Supported, legacyNote, ""},
	"DescribeGlobalTable":         {Supported, legacyNote, ""},
	"DescribeGlobalTableSettings": {Supported, legacyNote, ""},
	"UpdateGlobalTableSettings":   {Supported, legacyNote, ""},
	"ListGlobalTables":            {Supported, legacyNote, ""},

	"PutItem.ReturnItemCollectionMetrics":        {Differs, "the upper bound of `SizeEstimateRangeGB` is the size of the whole table", ""},
	"UpdateItem.ReturnItemCollectionMetrics":     {Differs, "the upper bound of `SizeEstimateRangeGB` is the size of the whole table", ""},
	"DeleteItem.ReturnItemCollectionMetrics":     {Differs, "the upper bound of `SizeEstimateRangeGB` is the size of the whole table", ""},
	"BatchWriteItem.ReturnItemCollectionMetrics": {Differs, "the upper bound of `SizeEstimateRangeGB` is the size of the whole table", ""},

	"SearchVectors": {Differs, "follows AWS's documentation, and was not compared with the service; served on the usual endpoint; `=`, `<>` and `IN` compare numbers exactly (DynamoDB: as 64-bit floats); a policy that allows only certain keys or attributes does not allow a search", ""},

	"ExecuteStatement": {Differs, "with several partition keys in `WHERE`, `ORDER BY` must name the partition key first; `IS` supports `NULL`, `MISSING`, `BOOL`, `BOOLEAN`, `STRING`, `BLOB`, `LIST`, `STRUCT` and `TUPLE`; see also [Not portable](#not-portable)", ""},

	"ExecuteTransaction.ClientRequestToken":          {Differs, tokenNote, ""},
	"TransactWriteItems.ClientRequestToken":          {Differs, tokenNote, ""},
	"TransactWriteItems.ReturnItemCollectionMetrics": {Differs, "the upper bound of `SizeEstimateRangeGB` is the size of the whole table", ""},
}

// notPortable lists requests that DynamoDB rejects and Roundtable carries out as the caller meant them.
var notPortable = []struct{ where, accepted string }{
	{"PartiQL", "`IS DECIMAL` and `IS NUMERIC`, which test for a number"},
	{"PartiQL", "parameters (`?`) inside list, map and set literals"},
	{"PartiQL", "overlapping key conditions that name the same range, such as `pk = 'a' AND x = 1 OR pk = 'a' AND y = 2`; each item is returned once"},
	{"PartiQL", "unquoted reserved words in paths, such as `m.desc`, except statement keywords such as `SELECT`, `SET`, `VALUE` and `ORDER`"},
	{"ExecuteTransaction, BatchExecuteStatement", "conditions on non-key attributes in a `SELECT`; an item that fails them is reported as missing"},
	{"Query", "a filter on attributes that an LSI does not project; they are read from the table. Scan does the same, where DynamoDB treats them as absent"},
	{"UpdateTable", "creating or deleting an index together with other changes, such as the stream, billing mode or throughput"},
	{"UpdateTable", "beside another change, an empty `GlobalSecondaryIndexUpdates` or an index `Update` with only its `IndexName`"},
	{"CreateTable, UpdateTable", "an `SSESpecification` with `KMSMasterKeyId` but no `SSEType`, where the key itself is accepted"},
	{"UpdateTable", "an `SSESpecification` with the ARN of the table's current key, which changes nothing"},
	{"resource policies", "allowing the `Principal` `*`; the same `Sid` twice"},
	{"GetShardIterator", "a `Timestamp` in the future, which starts at the end of the shard"},
	{"DescribeStream", "an `ExclusiveStartShardId` of any length"},
	{"writes", "`NULL` in an inline filter attribute of a [vector index](../develop/vector-search.md#writes)"},
}

// passedOver is parameters of operations that read nothing of them.
var passedOver = map[string]bool{
	"CreateGlobalTable": true, "UpdateGlobalTable": true, "DescribeGlobalTableSettings": true, "UpdateGlobalTableSettings": true, "ListGlobalTables": true,
}

// streamOperations is the operations of DynamoDB Streams, whose SDK is another.
var streamOperations = []string{"DescribeStream", "GetRecords", "GetShardIterator", "ListStreams"}
