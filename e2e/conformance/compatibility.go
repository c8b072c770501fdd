package conformance

// This file is what docs/COMPATIBILITY.md says beyond what the tests can see by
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

const notEnforced = "kept and shown; nothing is throttled"

// Notes are by operation, or operation and parameter.
var Notes = map[string]Note{
	"CreateTable.BillingMode":                        {Differs, "kept and shown; both modes take whatever the nodes can", ""},
	"CreateTable.ProvisionedThroughput":              {Differs, notEnforced, ""},
	"CreateTable.OnDemandThroughput":                 {Differs, notEnforced, ""},
	"CreateTable.WarmThroughput":                     {Differs, notEnforced + ", and a raise is done at once", ""},
	"CreateTable.TableClass":                         {Differs, "kept and shown; all tables are stored alike", ""},
	"CreateTable.SSESpecification":                   {Differs, "`Enabled: true` where the node that is asked encrypts its disk, and with the service's own key: tables have none of theirs; `dev` takes and shows any, and says in its log that it does no more", newTable + `"SSESpecification":{"Enabled":true},` + keys},
	"CreateTable.GlobalSecondaryIndexes":             {Differs, "never behind their table", ""},
	"CreateTable.VectorIndexes":                      {NotYet, "", newTable + `"VectorIndexes":[{}],` + keys},
	"CreateTable.GlobalTableSourceArn":               {NotYet, "", newTable + `"GlobalTableSourceArn":"arn:aws:dynamodb:x:1:table/t",` + keys},
	"CreateTable.GlobalTableSettingsReplicationMode": {Differs, "passed over: replicas share their settings, and each may override some, as with `ENABLED_WITH_OVERRIDES`", ""},

	"UpdateTable.BillingMode":                        {Differs, "done at once, as often as one likes", ""},
	"UpdateTable.ProvisionedThroughput":              {Differs, notEnforced + "; there is no limit of decreases a day", ""},
	"UpdateTable.OnDemandThroughput":                 {Differs, notEnforced, ""},
	"UpdateTable.WarmThroughput":                     {Differs, notEnforced + ", and a raise is done at once", ""},
	"UpdateTable.TableClass":                         {Differs, "kept and shown; all tables are stored alike", ""},
	"UpdateTable.DeletionProtectionEnabled":          {Differs, "may be changed again at once; the service makes one wait 15 s", ""},
	"UpdateTable.SSESpecification":                   {Differs, "as at CreateTable", changed + `"SSESpecification":{"Enabled":true}}`},
	"UpdateTable.VectorIndexUpdates":                 {NotYet, "", changed + `"VectorIndexUpdates":[{}]}`},
	"UpdateTable.MultiRegionConsistency":             {Differs, "with `STRONG`, a witness stores the items, too; deleted replicas stay `DELETING` until the data has moved to the remaining region, which ends with a short write pause", ""},
	"UpdateTable.ReplicaUpdates":                     {Differs, "of any region that this one is linked to and that answers; a replica is `CREATING`, `ACTIVE`, `DELETING` or `REGION_DISABLED`, and never `UPDATING`, as its settings change at once; a table with provisioned capacity gets no replica, as there is no auto scaling", ""},
	"UpdateTable.GlobalTableSettingsReplicationMode": {NotYet, "", changed + `"GlobalTableSettingsReplicationMode":"ENABLED"}`},

	"DescribeTable": {Differs, "counts and sizes are right within a minute, not within six hours", ""},
	"DeleteTable":   {Differs, "a replica stays `DELETING` until another has all its writes; it may be deleted at any time, the service makes one wait a day after it was copied from", ""},

	"TagResource":                  {Differs, "tags can be read as soon as they are written; `roundtable:stream-retention` keeps the records of streams for up to `7d`, `roundtable:conflict-retention` writes that were lost", ""},
	"UntagResource":                {Differs, "tags can be read as soon as they are written", ""},
	"ListTagsOfResource.NextToken": {Differs, "passed over: all tags fit in one answer", ""},

	"PutResourcePolicy": {Differs, "may be changed again at once, the service makes one wait 15 s; `Principal` is `*` or of type `AWS`; who has a key that may do everything is not held to it", ""},
	"PutResourcePolicy.ConfirmRemoveSelfResourceAccess": {Differs, "not required of a key that may do everything, which no policy can lock out", ""},

	"DescribeTimeToLive":          {Supported, "`ENABLING` or `DISABLING` only while a partition or replica is unreachable or behind; once `DISABLED`, nothing more expires", ""},
	"UpdateTimeToLive":            {Differs, "items are gone seconds after their time, not days; may be changed again at once", ""},
	"DescribeContinuousBackups":   {Differs, "always `DISABLED`: there are no backups yet", ""},
	"DescribeContributorInsights": {Differs, "always `DISABLED`: nothing is counted by key yet", ""},
	"GetRecords":                  {Differs, "waits for 0.2 s at the end of a shard before it answers that there is nothing", ""},
	"ListStreams":                 {Differs, "of deleted tables, the last 100 that had a stream are remembered", ""},
	"DescribeLimits":              {Differs, "the service's default quotas, which nothing enforces", ""},
	"DescribeEndpoints":           {Differs, "the host that was called", ""},

	"CreateGlobalTable":           {Supported, "refused, as the service does since version 2017.11.29 is gone", ""},
	"UpdateGlobalTable":           {Supported, "refused, as the service does since version 2017.11.29 is gone", ""},
	"DescribeGlobalTable":         {Supported, "there is none of version 2017.11.29", ""},
	"DescribeGlobalTableSettings": {Supported, "there is none of version 2017.11.29", ""},
	"UpdateGlobalTableSettings":   {Supported, "there is none of version 2017.11.29", ""},
	"ListGlobalTables":            {Supported, "there is none of version 2017.11.29", ""},

	"PutItem.ReturnItemCollectionMetrics":        {Differs, "the range ends at the size of the whole table", ""},
	"UpdateItem.ReturnItemCollectionMetrics":     {Differs, "the range ends at the size of the whole table", ""},
	"DeleteItem.ReturnItemCollectionMetrics":     {Differs, "the range ends at the size of the whole table", ""},
	"BatchWriteItem.ReturnItemCollectionMetrics": {Differs, "the range ends at the size of the whole table", ""},

	"ExecuteStatement":                      {Differs, "`ORDER BY` a sort key is refused where `WHERE` names several partition keys; `IS` knows `NULL`, `MISSING`, `BOOL`, `STRING`, `DECIMAL`, `NUMERIC`, `BLOB`, `LIST` and `STRUCT`", ""},
	"ExecuteTransaction.ClientRequestToken": {Differs, "as with TransactWriteItems", ""},

	"TransactWriteItems.ClientRequestToken":          {Differs, "used again with other items, it may be taken for a new one: it is remembered in one partition, and to ask another would slow down every transaction", ""},
	"TransactWriteItems.ReturnItemCollectionMetrics": {Differs, "the range ends at the size of the whole table", ""},
}

// passedOver is parameters of operations that read nothing of them.
var passedOver = map[string]bool{
	"CreateGlobalTable": true, "UpdateGlobalTable": true, "DescribeGlobalTableSettings": true, "UpdateGlobalTableSettings": true, "ListGlobalTables": true,
}

// streamOperations is the operations of DynamoDB Streams, whose SDK is another.
var streamOperations = []string{"DescribeStream", "GetRecords", "GetShardIterator", "ListStreams"}
