package process_test

import (
	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// accountStep is a request of an account to its own resources. $NAME stands for one of those.
type accountStep struct {
	// target is one of DynamoDB unless it has a dot. The body of a Lambda request starts with its method and path.
	target, body string
	// keep is a $NAME, a space, and the member of the response that has its value.
	keep string
	// fails is the exception that the owner gets.
	fails string
	// lists says that others get a response too, about their own resources.
	lists bool
}

const (
	onStreams  = "DynamoDBStreams_20120810."
	onScaling  = awsjson.AutoScalingPrefix
	onMetrics  = awsjson.CloudWatchPrefix
	onLambda   = awsjson.LambdaPrefix
	namedTable = `{"TableName": "$TABLE"`
	oneItem    = namedTable + `, "Key": {"pk": {"S": "a"}}`
	definition = `"BillingMode": "PAY_PER_REQUEST", "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}]`
	selectItem = `{"Statement": "SELECT * FROM \"$TABLE\" WHERE pk = 'a'"}`
	scaled     = `{"ServiceNamespace": "dynamodb", "ResourceId": "table/$TABLE", "ScalableDimension": "dynamodb:table:ReadCapacityUnits"`
	allScaled  = `{"ServiceNamespace": "dynamodb"}`
	oneMetric  = `"Namespace": "AWS/DynamoDB", "MetricName": "ConsumedWriteCapacityUnits", "Dimensions": [{"Name": "TableName", "Value": "$TABLE"}]`
	// period is the first hour on the clock of a synctest bubble.
	period    = `"StartTime": 946684800, "EndTime": 946688400`
	toKinesis = namedTable + `, "StreamArn": "` + kinesistest.ARNPrefix + `events"`
	oldGlobal = `{"GlobalTableName": "$TABLE"`
	mappings  = "/2015-03-31/event-source-mappings"
	noGlobal  = "GlobalTableNotFoundException"
)

// accountSteps has every operation, in an order in which the owner's requests succeed.
var accountSteps = []accountStep{
	{target: "CreateTable", body: `{"TableName": "fresh", ` + definition + `}`, lists: true},
	{target: "UpdateContinuousBackups", body: namedTable + `, "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": true}}`},
	{target: "UpdateTable", body: namedTable + `, "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_IMAGE"}}`, keep: "$STREAM LatestStreamArn"},
	{target: "UpdateContributorInsights", body: namedTable + `, "ContributorInsightsAction": "ENABLE"}`},
	{target: "DescribeTable", body: namedTable + `}`},
	{target: "ListTables", body: `{}`, lists: true},
	{target: "DescribeLimits", body: `{}`, lists: true},
	{target: "DescribeEndpoints", body: `{}`, lists: true},
	{target: "UpdateTimeToLive", body: namedTable + `, "TimeToLiveSpecification": {"Enabled": true, "AttributeName": "s3cret"}}`},
	{target: "DescribeTimeToLive", body: namedTable + `}`},
	{target: "DescribeContinuousBackups", body: namedTable + `}`},
	{target: "TagResource", body: `{"ResourceArn": "$ARN", "Tags": [{"Key": "k", "Value": "s3cret"}]}`},
	{target: "ListTagsOfResource", body: `{"ResourceArn": "$ARN"}`},
	{target: "UntagResource", body: `{"ResourceArn": "$ARN", "TagKeys": ["k"]}`},
	{target: "PutResourcePolicy", body: `{"ResourceArn": "$ARN", "Policy": "{\"Statement\": {\"Effect\": \"Allow\", \"Principal\": \"*\", \"Action\": \"dynamodb:*\", \"Resource\": \"*\"}}"}`},
	{target: "GetResourcePolicy", body: `{"ResourceArn": "$ARN"}`},
	{target: awsjson.KMSPrefix + "DescribeKey", body: `{"KeyId": "alias/aws/dynamodb"}`, lists: true},

	{target: "PutItem", body: namedTable + `, "Item": {"pk": {"S": "a"}, "v": {"S": "s3cret"}}}`},
	{target: "GetItem", body: oneItem + `}`},
	{target: "UpdateItem", body: oneItem + `, "ReturnValues": "ALL_NEW"}`},
	{target: "DeleteItem", body: namedTable + `, "Key": {"pk": {"S": "b"}}}`},
	{target: "Query", body: namedTable + `, "KeyConditionExpression": "pk = :a", "ExpressionAttributeValues": {":a": {"S": "a"}}}`},
	{target: "Scan", body: namedTable + `}`},
	{target: "SearchVectors", body: namedTable + `, "IndexName": "none", "SearchVector": [{"N": "1"}], "TopK": 1}`, fails: "ValidationException"},
	{target: "BatchGetItem", body: `{"RequestItems": {"$TABLE": {"Keys": [{"pk": {"S": "a"}}]}}}`},
	{target: "BatchWriteItem", body: `{"RequestItems": {"$TABLE": [{"PutRequest": {"Item": {"pk": {"S": "c"}}}}]}}`},
	{target: "TransactGetItems", body: `{"TransactItems": [{"Get": ` + oneItem + `}}]}`},
	{target: "TransactWriteItems", body: `{"TransactItems": [{"Put": ` + namedTable + `, "Item": {"pk": {"S": "d"}}}}]}`},
	{target: "ExecuteStatement", body: selectItem},
	{target: "BatchExecuteStatement", body: `{"Statements": [` + selectItem + `]}`, lists: true},
	{target: "ExecuteTransaction", body: `{"TransactStatements": [` + selectItem + `]}`},

	{target: onStreams + "ListStreams", body: `{}`, lists: true},
	{target: onStreams + "ListStreams", body: namedTable + `}`, lists: true},
	{target: onStreams + "DescribeStream", body: `{"StreamArn": "$STREAM"}`, keep: "$SHARD ShardId"},
	{target: onStreams + "GetShardIterator", body: `{"StreamArn": "$STREAM", "ShardId": "$SHARD", "ShardIteratorType": "TRIM_HORIZON"}`, keep: "$ITERATOR ShardIterator"},
	{target: onStreams + "GetRecords", body: `{"ShardIterator": "$ITERATOR"}`},

	{target: "CreateBackup", body: namedTable + `, "BackupName": "s3cret"}`, keep: "$BACKUP BackupArn"},
	{target: "DescribeBackup", body: `{"BackupArn": "$BACKUP"}`},
	{target: "ListBackups", body: `{"BackupType": "ALL"}`, lists: true},
	{target: "ListBackups", body: namedTable + `}`, lists: true},
	{target: "RestoreTableFromBackup", body: `{"BackupArn": "$BACKUP", "TargetTableName": "restored"}`},
	{target: "RestoreTableToPointInTime", body: `{"SourceTableArn": "$ARN", "TargetTableName": "rewound", "UseLatestRestorableTime": true}`},
	{target: "RestoreTableToPointInTime", body: `{"SourceTableName": "$TABLE", "TargetTableName": "rewound2", "UseLatestRestorableTime": true}`},
	{target: "DeleteBackup", body: `{"BackupArn": "$BACKUP"}`},
	{target: "ExportTableToPointInTime", body: `{"TableArn": "$ARN", "S3Bucket": "files", "S3Prefix": "s3cret"}`, keep: "$EXPORT ExportArn"},
	{target: "DescribeExport", body: `{"ExportArn": "$EXPORT"}`},
	{target: "ListExports", body: `{}`, lists: true},
	{target: "ListExports", body: `{"TableArn": "$ARN"}`, lists: true},
	{target: "ImportTable", keep: "$IMPORT ImportArn", lists: true, body: `{"InputFormat": "DYNAMODB_JSON", "ClientToken": "same",
		"S3BucketSource": {"S3Bucket": "files", "S3KeyPrefix": "in"}, "TableCreationParameters": {"TableName": "imported", ` + definition + `}}`},
	{target: "DescribeImport", body: `{"ImportArn": "$IMPORT"}`},
	{target: "ListImports", body: `{}`, lists: true},
	{target: "StartBulkPutItems", keep: "$BULK BulkOperationArn", body: namedTable + `, "MaxWriteRequestUnits": 1024,
		"InputS3Configuration": {"S3Bucket": "files", "S3KeyPrefix": "in", "InputFormat": "DYNAMODB_JSON"},
		"OutputS3Configuration": {"S3Bucket": "files", "S3KeyPrefix": "out", "OutputType": ["ERROR"]}}`},
	{target: "DescribeBulkOperation", body: `{"BulkOperationArn": "$BULK"}`},
	{target: "ListBulkOperations", body: `{}`, lists: true},
	{target: "CancelBulkOperation", body: `{"BulkOperationArn": "$BULK"}`, fails: "ValidationException"},

	{target: "DescribeContributorInsights", body: namedTable + `}`},
	{target: "ListContributorInsights", body: `{}`, lists: true},
	{target: onMetrics + "DescribeInsightRules", body: `{}`, keep: "$RULE Name", lists: true},
	{target: onMetrics + "GetInsightRuleReport", body: `{"RuleName": "$RULE", "Period": 60, ` + period + `}`},
	{target: onMetrics + "ListMetrics", body: `{}`, lists: true},
	{target: onMetrics + "GetMetricStatistics", body: `{` + oneMetric + `, "Period": 60, "Statistics": ["Sum"], ` + period + `}`, lists: true},
	{target: onMetrics + "GetMetricData", lists: true, body: `{` + period + `, "MetricDataQueries": [{"Id": "m", "MetricStat": {"Metric": {` + oneMetric + `}, "Period": 60, "Stat": "Sum"}}]}`},

	{target: "EnableKinesisStreamingDestination", body: toKinesis + `}`},
	{target: "DescribeKinesisStreamingDestination", body: namedTable + `}`},
	{target: "UpdateKinesisStreamingDestination", body: toKinesis + `, "UpdateKinesisStreamingConfiguration": {"ApproximateCreationDateTimePrecision": "MICROSECOND"}}`},
	{target: "DisableKinesisStreamingDestination", body: toKinesis + `}`},
	{target: onLambda + "CreateEventSourceMapping", keep: "$UUID UUID", body: "POST " + mappings + ` {"EventSourceArn": "$STREAM", "FunctionName": "notify", "StartingPosition": "LATEST"}`},
	{target: onLambda + "GetEventSourceMapping", body: "GET " + mappings + "/$UUID", keep: "$MAPPING EventSourceMappingArn"},
	{target: onLambda + "ListEventSourceMappings", body: "GET " + mappings, lists: true},
	{target: onLambda + "ListEventSourceMappings", body: "GET " + mappings + "?FunctionName=notify", lists: true},
	{target: onLambda + "UpdateEventSourceMapping", body: "PUT " + mappings + `/$UUID {"BatchSize": 7}`},
	{target: onLambda + "TagResource", body: `POST /2017-03-31/tags/$MAPPING {"Tags": {"k": "s3cret"}}`},
	{target: onLambda + "ListTags", body: "GET /2017-03-31/tags/$MAPPING"},
	{target: onLambda + "UntagResource", body: "DELETE /2017-03-31/tags/$MAPPING?tagKeys=k"},
	{target: onLambda + "DeleteEventSourceMapping", body: "DELETE " + mappings + "/$UUID"},

	{target: "UpdateTable", body: namedTable + `, "BillingMode": "PROVISIONED", "ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}}`},
	{target: onScaling + "RegisterScalableTarget", body: scaled + `, "MinCapacity": 7, "MaxCapacity": 9}`, keep: "$TARGET ScalableTargetARN"},
	{target: onScaling + "PutScalingPolicy", body: scaled + `, "PolicyName": "s3cret", "PolicyType": "TargetTrackingScaling", "TargetTrackingScalingPolicyConfiguration":
		{"TargetValue": 50, "PredefinedMetricSpecification": {"PredefinedMetricType": "DynamoDBReadCapacityUtilization"}}}`},
	{target: onScaling + "PutScheduledAction", body: scaled + `, "ScheduledActionName": "s3cret", "Schedule": "rate(1 day)", "ScalableTargetAction": {"MinCapacity": 8}}`},
	{target: onScaling + "DescribeScalableTargets", body: allScaled, lists: true},
	{target: onScaling + "DescribeScalingPolicies", body: allScaled, lists: true},
	{target: onScaling + "DescribeScheduledActions", body: allScaled, lists: true},
	{target: onScaling + "DescribeScalingActivities", body: allScaled, lists: true},
	{target: onScaling + "DescribeScalingActivities", body: scaled + `}`, lists: true},
	{target: onScaling + "GetPredictiveScalingForecast", body: scaled + `}`, fails: "ValidationException"},
	{target: onScaling + "TagResource", body: `{"ResourceARN": "$TARGET", "Tags": {"k": "s3cret"}}`},
	{target: onScaling + "ListTagsForResource", body: `{"ResourceARN": "$TARGET"}`},
	{target: onScaling + "UntagResource", body: `{"ResourceARN": "$TARGET", "TagKeys": ["k"]}`},
	{target: "DescribeTableReplicaAutoScaling", body: namedTable + `}`, fails: "Exception"},
	{target: "UpdateTableReplicaAutoScaling", body: namedTable + `, "ProvisionedWriteCapacityAutoScalingUpdate": {"AutoScalingDisabled": true}}`, fails: "Exception"},
	{target: onScaling + "DeleteScheduledAction", body: scaled + `, "ScheduledActionName": "s3cret"}`},
	{target: onScaling + "DeleteScalingPolicy", body: scaled + `, "PolicyName": "s3cret"}`},
	{target: onScaling + "DeregisterScalableTarget", body: scaled + `}`},

	{target: "CreateGlobalTable", body: oldGlobal + `, "ReplicationGroup": [{"RegionName": "eu"}]}`, fails: "ValidationException"},
	{target: "UpdateGlobalTable", body: oldGlobal + `, "ReplicaUpdates": [{"Create": {"RegionName": "eu"}}]}`, fails: "ValidationException"},
	{target: "DescribeGlobalTable", body: oldGlobal + `}`, fails: noGlobal},
	{target: "DescribeGlobalTableSettings", body: oldGlobal + `}`, fails: noGlobal},
	{target: "UpdateGlobalTableSettings", body: oldGlobal + `}`, fails: noGlobal},
	{target: "ListGlobalTables", body: `{}`, lists: true},

	{target: "DeleteResourcePolicy", body: `{"ResourceArn": "$ARN"}`},
	{target: "DeleteTable", body: namedTable + `}`},
	{target: "ListBackups", body: `{"BackupType": "SYSTEM"}`, lists: true},
	{target: onStreams + "ListStreams", body: `{}`, lists: true},
	{target: onStreams + "DescribeStream", body: `{"StreamArn": "$STREAM"}`},
}
