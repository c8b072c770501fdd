package awsjson

import (
	"slices"
	"strings"
)

// operations lists the operations of AWS's two APIs by target prefix, whether or not a Handler implements them.
var operations = map[string][]string{
	"DynamoDB_20120810": strings.Fields(`
		BatchExecuteStatement BatchGetItem BatchWriteItem CancelBulkOperation CreateBackup
		CreateGlobalTable CreateTable DeleteBackup DeleteItem DeleteResourcePolicy DeleteTable
		DescribeBackup DescribeBulkOperation DescribeContinuousBackups DescribeContributorInsights
		DescribeEndpoints DescribeExport DescribeGlobalTable DescribeGlobalTableSettings
		DescribeImport DescribeKinesisStreamingDestination DescribeLimits DescribeTable
		DescribeTableReplicaAutoScaling DescribeTimeToLive DisableKinesisStreamingDestination
		EnableKinesisStreamingDestination ExecuteStatement ExecuteTransaction ExportTableToPointInTime
		GetItem GetResourcePolicy ImportTable ListBackups ListBulkOperations ListContributorInsights
		ListExports ListGlobalTables ListImports ListTables ListTagsOfResource PutItem
		PutResourcePolicy Query RestoreTableFromBackup RestoreTableToPointInTime Scan SearchVectors
		StartBulkPutItems TagResource TransactGetItems TransactWriteItems UntagResource
		UpdateContinuousBackups UpdateContributorInsights UpdateGlobalTable UpdateGlobalTableSettings
		UpdateItem UpdateKinesisStreamingDestination UpdateTable UpdateTableReplicaAutoScaling
		UpdateTimeToLive
	`),
	"DynamoDBStreams_20120810": {"DescribeStream", "GetRecords", "GetShardIterator", "ListStreams"},
}

// unknownOperation returns the error for a target that a Handler does not implement. If AWS has the operation, the
// message says so: DynamoDB's own error has no message, which makes users look for a mistake of their own.
func unknownOperation(target string) *Exception {
	api, name, _ := strings.Cut(target, ".")
	if s := ServiceOf(target); s != DynamoDB {
		return NewException("UnknownOperationException", "Roundtable does not support the %s operation %.100q", s.ID, name)
	}
	if slices.Contains(operations[api], name) {
		return NewException("UnknownOperationException", "Roundtable does not support %s yet", name)
	}
	return NewException("UnknownOperationException", "")
}
