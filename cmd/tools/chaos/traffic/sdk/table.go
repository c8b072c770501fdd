package sdk

import (
	"context"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// PK is the partition key of the tables here: a string.
const PK = "pk"

// CreateTable creates a table and waits until it is ACTIVE.
func CreateTable(ctx context.Context, c *dynamodb.Client, table string) error {
	_, err := c.CreateTable(ctx, &dynamodb.CreateTableInput{
		TableName:            &table,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String(PK), AttributeType: types.ScalarAttributeTypeS}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String(PK), KeyType: types.KeyTypeHash}},
		BillingMode:          types.BillingModePayPerRequest,
	})
	if err != nil {
		return fmt.Errorf("create %s: %w", table, err)
	}
	return AwaitActive(ctx, c, table, 0)
}

// AwaitActive waits until a region says that a table and so many replicas in
// other regions are ACTIVE.
func AwaitActive(ctx context.Context, c *dynamodb.Client, table string, replicas int) error {
	return local.Until(ctx, table+" to be ACTIVE", func(ctx context.Context) (bool, error) {
		out, err := c.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &table})
		if err != nil {
			return false, err
		}
		active := out.Table.TableStatus == types.TableStatusActive && len(out.Table.Replicas) == replicas
		for _, r := range out.Table.Replicas {
			active = active && r.ReplicaStatus == types.ReplicaStatusActive
		}
		return active, nil
	})
}

// AddReplicas spreads a table of the first region over the others, one after
// the other, and waits until all regions say that it is ACTIVE everywhere.
func AddReplicas(ctx context.Context, regions []*local.Region, table string) error {
	for i, r := range regions[1:] {
		_, err := Client(regions[0]).UpdateTable(ctx, &dynamodb.UpdateTableInput{
			TableName: &table,
			ReplicaUpdates: []types.ReplicationGroupUpdate{
				{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String(r.Name)}},
			},
		})
		if err != nil {
			return fmt.Errorf("add a replica of %s in %s: %w", table, r.Name, err)
		}
		for _, known := range regions[:i+2] {
			if err := AwaitActive(ctx, Client(known), table, i+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// GlobalTable creates a table that all regions have.
func GlobalTable(ctx context.Context, regions []*local.Region, table string) error {
	if err := CreateTable(ctx, Client(regions[0]), table); err != nil {
		return err
	}
	return AddReplicas(ctx, regions, table)
}

// DropTable removes a table and its replicas, and waits until it is gone everywhere.
func DropTable(ctx context.Context, regions []*local.Region, table string) error {
	for i := len(regions) - 1; i >= 0; i-- {
		c := Client(regions[i])
		err := local.Until(ctx, table+" to be gone from "+regions[i].Name, func(ctx context.Context) (bool, error) {
			_, err := c.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: &table})
			var gone *types.ResourceNotFoundException
			var busy *types.ResourceInUseException
			switch {
			case errors.As(err, &gone):
				return true, nil
			case blames(err) && !errors.As(err, &busy):
				return false, &local.GiveUp{Reason: err.Error()}
			}
			return false, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// StrongTable creates a table that is one and the same in three regions.
func StrongTable(ctx context.Context, regions []*local.Region, table string) error {
	if err := CreateTable(ctx, Client(regions[0]), table); err != nil {
		return err
	}
	return AddStrongReplicas(ctx, regions, table)
}

// AddStrongReplicas converts a table of the first region to a strong table, and waits until it is ACTIVE everywhere.
func AddStrongReplicas(ctx context.Context, regions []*local.Region, table string) error {
	first := Client(regions[0])
	in := &dynamodb.UpdateTableInput{TableName: &table, MultiRegionConsistency: types.MultiRegionConsistencyStrong}
	for _, r := range regions[1:] {
		in.ReplicaUpdates = append(in.ReplicaUpdates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String(r.Name)}})
	}
	if _, err := first.UpdateTable(ctx, in); err != nil {
		return err
	}
	for _, r := range regions {
		if err := AwaitActive(ctx, Client(r), table, len(regions)-1); err != nil {
			return err
		}
	}
	return nil
}
