package identity

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
)

const (
	readStreams = "dynamodb:DescribeStream dynamodb:GetRecords dynamodb:GetShardIterator dynamodb:ListStreams "
	writeLogs   = "logs:CreateLogGroup logs:CreateLogStream logs:PutLogEvents "
	writeTraces = "xray:PutTelemetryRecords xray:PutTraceSegments "
	joinNetwork = "ec2:CreateNetworkInterface ec2:DeleteNetworkInterface ec2:DescribeNetworkInterfaces "
	readRelated = `application-autoscaling:DescribeScalableTargets application-autoscaling:DescribeScalingActivities
		application-autoscaling:DescribeScalingPolicies cloudwatch:GetMetricData cloudwatch:GetMetricStatistics
		cloudwatch:GetInsightRuleReport iam:ListRoles kms:DescribeKey kinesis:DescribeStream kinesis:ListStreams
		lambda:ListEventSourceMappings `
	scale = `application-autoscaling:DeleteScalingPolicy application-autoscaling:DeregisterScalableTarget
		application-autoscaling:PutScalingPolicy application-autoscaling:RegisterScalableTarget `
)

// builtIn has the AWS managed policies that can be attached, by ID. Each is reduced to one statement, with the
// actions that have an effect here. An ID depends on the name alone, and is stored in attachments.
var builtIn = builtInPolicies(firstBuiltIn, builtInSince13)

var firstBuiltIn = map[string]string{
	"/AdministratorAccess": "*",
	"/AmazonDynamoDBFullAccess": "dynamodb:* " + readRelated + scale +
		"cloudwatch:ListMetrics iam:GetRole lambda:CreateEventSourceMapping lambda:DeleteEventSourceMapping",
	"/AmazonDynamoDBFullAccess_v2": "dynamodb:* " + readRelated + scale,
	"/AmazonDynamoDBReadOnlyAccess": `dynamodb:BatchGetItem dynamodb:Describe* dynamodb:GetAbacStatus dynamodb:GetItem
		dynamodb:GetResourcePolicy dynamodb:List* dynamodb:PartiQLSelect dynamodb:Query dynamodb:Scan ` + readRelated +
		"cloudwatch:ListMetrics iam:GetRole",
	"/AWSLambdaInvocation-DynamoDB":                readStreams + "lambda:InvokeFunction",
	"/IAMFullAccess":                               "iam:*",
	"/IAMReadOnlyAccess":                           "iam:Get* iam:List*",
	"/service-role/AWSLambdaBasicExecutionRole":    writeLogs,
	"/service-role/AWSLambdaDynamoDBExecutionRole": readStreams + writeLogs,
}

// builtInSince13 are unknown to nodes below cluster version 13, where their holders would lose all access.
var builtInSince13 = map[string]string{
	"/AWSLambdaExecute":                                     "logs:* s3:GetObject s3:PutObject",
	"/AWSXRayDaemonWriteAccess":                             writeTraces,
	"/AWSXrayWriteOnlyAccess":                               writeTraces,
	"/CloudWatchLambdaInsightsExecutionRolePolicy":          writeLogs,
	"/service-role/AmazonS3ObjectLambdaExecutionRolePolicy": writeLogs,
	"/service-role/AWSLambdaENIManagementAccess":            joinNetwork,
	"/service-role/AWSLambdaKinesisExecutionRole":           "kinesis:DescribeStream kinesis:ListStreams " + writeLogs,
	"/service-role/AWSLambdaMSKExecutionRole":               joinNetwork + writeLogs,
	"/service-role/AWSLambdaRole":                           "lambda:InvokeFunction",
	"/service-role/AWSLambdaSQSQueueExecutionRole":          writeLogs,
	"/service-role/AWSLambdaVPCAccessExecutionRole":         joinNetwork + writeLogs,
}

func builtInPolicies(first, later map[string]string) map[string]*Entity {
	all, actions := map[string]*Entity{}, maps.Clone(first)
	maps.Copy(actions, later)
	for pathAndName, words := range actions {
		split := strings.LastIndexByte(pathAndName, '/') + 1
		e := newWithID(derivedID(Policy, "aws:"+pathAndName[split:]), epoch).Edit(epoch, func(d *Draft) {
			d.Set(Path, pathAndName[:split])
			d.Set(Name, pathAndName[split:])
			d.SetDefault(d.AddVersion(allowing(strings.Fields(words)...)))
		})
		all[e.ID()] = e
	}
	return all
}

func allowing(actions ...string) string {
	list, _ := json.Marshal(actions) // strings cannot fail
	return fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":%s,"Resource":"*"}]}`, list)
}

// BuiltIn reports whether e is an AWS managed policy.
func (e *Entity) BuiltIn() bool { return builtIn[e.ID()] != nil }
