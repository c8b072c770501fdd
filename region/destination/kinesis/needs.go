package kinesis

import (
	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/region/auth/access"
)

// resources is the members of a request that name resources.
type resources struct{ TableName, StreamArn *string }

func (a *api) onTable(in *resources) ([]access.Need, error) {
	table, err := a.tables.TableName(in.TableName)
	return []access.Need{{Resource: "table/" + table}}, err
}

// enableNeeds checks the caller's Kinesis permissions once, since nodes send with their own
// credentials. Unlike DynamoDB, it also requires that the caller may read the whole table.
func (a *api) enableNeeds(in *resources) ([]access.Need, error) {
	table, err := a.tables.TableName(in.TableName)
	needs := []access.Need{
		{Resource: "table/" + table},
		access.FullScan(table, " (a Kinesis destination receives all items of the table)"),
	}
	if arn := aws.ToString(in.StreamArn); arn != "" { // the operation refuses a missing one
		needs = append(needs,
			access.Need{Service: "kinesis", Action: "PutRecords", ARN: arn, Related: true},
			access.Need{Service: "kinesis", Action: "DescribeStream", ARN: arn},
			access.Need{Service: "kinesis", Action: "ListStreams", ARN: "*"})
	}
	return needs, err
}
