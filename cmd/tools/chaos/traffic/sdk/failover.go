package sdk

import (
	"context"
	"math/rand/v2"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// NewFailover returns the application for an empty global table. It needs the nodes' operations ports.
func NewFailover(regions []*local.Region, table string) *traffic.Failover {
	f := &traffic.Failover{Table: table}
	var clients []*dynamodb.Client
	for _, r := range regions {
		f.Regions, clients = append(f.Regions, r.Name), append(clients, Client(r, Once))
	}
	key := map[string]types.AttributeValue{PK: str("counter")}
	f.Increment = func(ctx context.Context, region int) (int, check.Outcome) {
		out, err := clients[region].UpdateItem(ctx, &dynamodb.UpdateItemInput{
			TableName: &table, Key: key, UpdateExpression: aws.String("ADD n :one"), ReturnValues: types.ReturnValueAllNew,
			ExpressionAttributeValues: map[string]types.AttributeValue{":one": &types.AttributeValueMemberN{Value: "1"}},
		})
		if blames(err) {
			return 0, check.Refused
		} else if err != nil {
			return 0, check.Unknown
		}
		return number(out.Attributes), check.Done
	}
	f.Read = func(ctx context.Context, region int) (int, error) {
		out, err := clients[region].GetItem(ctx, &dynamodb.GetItemInput{TableName: &table, Key: key, ConsistentRead: aws.Bool(true)})
		if err != nil {
			return 0, err
		}
		return number(out.Item), nil
	}
	f.Post = func(ctx context.Context, region int, path string) error {
		nodes := regions[region].Nodes
		_, err := operations.Call(ctx, http.MethodPost, nodes[rand.IntN(len(nodes))].Operations, path)
		return err
	}
	return f
}
