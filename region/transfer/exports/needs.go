package exports

import (
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// exportNeeds tolerates missing members, which the operation refuses.
func exportNeeds(in *exportInput) ([]access.Need, error) {
	table := access.Need{Resource: "table/" + validate.TableName(aws.ToString(in.TableArn))}
	objects := access.WriteObjects(aws.ToString(in.S3Bucket), keyPrefix(aws.ToString(in.S3Prefix)))
	return append([]access.Need{table}, objects...), nil
}

func describeNeeds(in *dynamodb.DescribeExportInput) ([]access.Need, error) {
	parsed, _ := arn.Parse(aws.ToString(in.ExportArn))
	return []access.Need{{Resource: parsed.Resource}}, nil
}

func listNeeds(in *dynamodb.ListExportsInput) ([]access.Need, error) {
	table := "*"
	if in.TableArn != nil {
		table = validate.TableName(*in.TableArn)
	}
	return []access.Need{{Resource: "table/" + table}}, nil
}
