package strong

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestStreamNeedsAnUpgradedWitness(t *testing.T) {
	old := func(c *process.Config) {
		if c.Node.Region == "us" {
			c.Node.Level = command.VersionSequenceTimes - 1
		}
	}
	inWorld(t, processtest.Options{Configure: old}, func(w *world) {
		w.createStrong("ledger")
		w.At("ap").CreateTable("streamed", func(in *dynamodb.CreateTableInput) {
			in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeKeysOnly}
		})
		_, err := w.At("ap").Client.UpdateTable(w.t.Context(), &dynamodb.UpdateTableInput{
			TableName: aws.String("streamed"), MultiRegionConsistency: types.MultiRegionConsistencyStrong,
			ReplicaUpdates:            []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("eu")}}},
			GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: aws.String("us")}}},
		})
		w.fails(err, "ValidationException", "cluster version 13", "region us")
	})
}
