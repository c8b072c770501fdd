package bulkput

import (
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// startNeeds tolerates missing members, which the operation refuses.
//
// The items are not known yet, so the caller must be allowed to write any item. DynamoDB needs no
// Allow of PutItem, but a Deny of it must not be avoidable by putting the items in a file.
func startNeeds(in *dynamodb.StartBulkPutItemsInput) ([]access.Need, error) {
	returns := "NONE"
	if out := in.OutputS3Configuration; out != nil && slices.Contains(out.OutputType, types.OutputTypeEnumConditionCheckFailure) {
		returns = "ALL_OLD"
	}
	write := func(action string, denyOnly bool) access.Need {
		return access.Need{
			Action: action, Resource: "table/" + validate.TableName(aws.ToString(in.TableName)),
			AllItems: true, DenyOnly: denyOnly, Hint: " (a bulk put may write any item)",
			Values: func(key string) ([]string, error) {
				return map[string][]string{"dynamodb:returnvalues": {returns}}[key], nil
			},
		}
	}
	needs := []access.Need{
		write("BulkPutItems", false),
		{Action: "StartBulkOperation", Resource: resourcePrefix + "*"},
		write("PutItem", true), write("BatchWriteItem", true),
		// DynamoDB has no action of the operation's name, but policies have always been able to deny it.
		write(startOperation, true),
	}
	if s := in.InputS3Configuration; s != nil {
		needs = append(needs, access.ReadObjects(aws.ToString(s.S3Bucket), aws.ToString(s.S3KeyPrefix))...)
	}
	if s := in.OutputS3Configuration; s != nil {
		needs = append(needs, access.WriteObjects(aws.ToString(s.S3Bucket), outputRoot(aws.ToString(s.S3KeyPrefix)))...)
	}
	return needs, nil
}

func operationNeeds(in *operationInput) ([]access.Need, error) {
	parsed, _ := arn.Parse(aws.ToString(in.BulkOperationArn))
	return []access.Need{{Resource: parsed.Resource}}, nil
}
