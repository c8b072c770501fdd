package imports

import (
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// importNeeds tolerates missing members, which the operation refuses.
func importNeeds(in *dynamodb.ImportTableInput) ([]access.Need, error) {
	var table string
	if p := in.TableCreationParameters; p != nil {
		table = validate.TableName(aws.ToString(p.TableName))
	}
	// A table that still has the name is not the one to be created.
	needs := []access.Need{{Resource: "table/" + table, ResourceTags: access.KnownTags(nil)}}
	if s := in.S3BucketSource; s != nil {
		needs = append(needs, access.ReadObjects(aws.ToString(s.S3Bucket), aws.ToString(s.S3KeyPrefix))...)
	}
	return needs, nil
}

func describeNeeds(in *dynamodb.DescribeImportInput) ([]access.Need, error) {
	parsed, _ := arn.Parse(aws.ToString(in.ImportArn))
	return []access.Need{{Resource: parsed.Resource}}, nil
}

func listNeeds(in *dynamodb.ListImportsInput) ([]access.Need, error) {
	table := "*"
	if in.TableArn != nil {
		table = validate.TableName(*in.TableArn)
	}
	return []access.Need{{Resource: "table/" + table}}, nil
}
