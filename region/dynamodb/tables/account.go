package tables

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// describeEndpoints names the healthy nodes, for the shortest period, to a client that can reach them.
// Any other stays with the host that it called.
func (a *Control) describeEndpoints(_ context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	var endpoints []types.Endpoint
	if a.nodes != nil && r.HTTP != nil {
		for _, address := range a.nodes(r.HTTP) {
			endpoints = append(endpoints, types.Endpoint{Address: aws.String(address), CachePeriodInMinutes: 1})
		}
	}
	if len(endpoints) == 0 {
		endpoints = []types.Endpoint{{Address: aws.String(r.Host), CachePeriodInMinutes: 1440}}
	}
	return awsjson.AppendShape(dst, &dynamodb.DescribeEndpointsOutput{Endpoints: endpoints}), nil
}

// describeLimits answers with DynamoDB's default quotas. Nothing enforces them.
func describeLimits(context.Context, *dynamodb.DescribeLimitsInput) (*dynamodb.DescribeLimitsOutput, error) {
	return &dynamodb.DescribeLimitsOutput{
		AccountMaxReadCapacityUnits:  aws.Int64(80_000),
		AccountMaxWriteCapacityUnits: aws.Int64(80_000),
		TableMaxReadCapacityUnits:    aws.Int64(40_000),
		TableMaxWriteCapacityUnits:   aws.Int64(40_000),
	}, nil
}

func (a *Control) describeContinuousBackups(_ context.Context, in *dynamodb.DescribeContinuousBackupsInput) (*dynamodb.DescribeContinuousBackupsOutput, error) {
	name, err := a.tableName(in.TableName)
	if err != nil {
		return nil, err
	}
	if _, err := a.lookup(name, awsjson.NewException("TableNotFoundException", "Table not found: %s", name)); err != nil {
		return nil, err
	}
	return &dynamodb.DescribeContinuousBackupsOutput{
		ContinuousBackupsDescription: &types.ContinuousBackupsDescription{
			ContinuousBackupsStatus: types.ContinuousBackupsStatusDisabled,
			PointInTimeRecoveryDescription: &types.PointInTimeRecoveryDescription{
				PointInTimeRecoveryStatus: types.PointInTimeRecoveryStatusDisabled,
			},
		},
	}, nil
}
