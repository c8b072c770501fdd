package tables

import (
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/dynamodb/quota"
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

// DynamoDB's default quotas, in units a second. Nothing enforces them.
const defaultAccountUnits, defaultTableUnits = 80_000, 40_000

// describeLimitsOutput has RoundtableQuotas, which DynamoDB lacks, only for a member account.
type describeLimitsOutput struct {
	AccountMaxReadCapacityUnits, AccountMaxWriteCapacityUnits *int64
	TableMaxReadCapacityUnits, TableMaxWriteCapacityUnits     *int64
	RoundtableQuotas                                          map[string]quotaDescription
}

// quotaDescription has no Limit if the quota is unlimited, and no Used if it is one of throughput.
type quotaDescription struct{ Limit, Used *int64 }

// accountLimits describes the quotas of one account. member is empty for the management account.
type accountLimits struct {
	quotas *quota.Service
	member string
}

// describe returns a member account's quotas. DynamoDB's defaults stand in for unlimited throughput.
func (a accountLimits) describe(context.Context, *dynamodb.DescribeLimitsInput) (*describeLimitsOutput, error) {
	out := &describeLimitsOutput{
		AccountMaxReadCapacityUnits: aws.Int64(defaultAccountUnits), AccountMaxWriteCapacityUnits: aws.Int64(defaultAccountUnits),
		TableMaxReadCapacityUnits: aws.Int64(defaultTableUnits), TableMaxWriteCapacityUnits: aws.Int64(defaultTableUnits),
	}
	if a.member == "" {
		return out, nil
	}
	limits, use := a.quotas.Limits(a.member), a.quotas.Use()[a.member]
	out.RoundtableQuotas = map[string]quotaDescription{}
	for q := range identity.DefaultQuotas {
		var d quotaDescription
		if limit, limited := limits[q]; limited {
			d.Limit = &limit
		}
		switch {
		case q != identity.ReadUnits && q != identity.WriteUnits:
			d.Used = aws.Int64(use[q])
		case d.Limit == nil:
		case q == identity.ReadUnits:
			out.AccountMaxReadCapacityUnits, out.TableMaxReadCapacityUnits = d.Limit, d.Limit
		default:
			out.AccountMaxWriteCapacityUnits, out.TableMaxWriteCapacityUnits = d.Limit, d.Limit
		}
		out.RoundtableQuotas[string(q)] = d
	}
	return out, nil
}

// admitNewIndexes refuses an index whose backfill would add bytes to an account that is full.
func admitNewIndexes(quotas *quota.Service, t *catalog.Table, in *dynamodb.UpdateTableInput) error {
	if slices.ContainsFunc(in.GlobalSecondaryIndexUpdates, func(u types.GlobalSecondaryIndexUpdate) bool { return u.Create != nil }) ||
		slices.ContainsFunc(in.VectorIndexUpdates, func(u types.VectorIndexUpdate) bool { return u.Create != nil }) {
		return quotas.AdmitLoad(t)
	}
	return nil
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
