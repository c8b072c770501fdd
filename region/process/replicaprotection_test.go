package process_test

import (
	"errors"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestDeletionProtectionOfUpdatingReplica(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		update := func(in dynamodb.UpdateTableInput) error {
			in.TableName = aws.String("orders")
			_, err := eu.Client.UpdateTable(t.Context(), &in)
			return err
		}
		eu.CreateTable("orders")
		eu.AddReplicas("orders", "us")
		d.Stop("us-1") // the table stays UPDATING, because a backfill needs all replicas
		err := errors.Join(
			update(dynamodb.UpdateTableInput{ReplicaUpdates: []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("ap")}}}}),
			update(dynamodb.UpdateTableInput{DeletionProtectionEnabled: aws.Bool(true)}),
		)
		if err != nil {
			t.Fatal(err)
		}
		err = update(dynamodb.UpdateTableInput{TableClass: types.TableClassStandardInfrequentAccess})
		if _, ok := errors.AsType[*types.ResourceInUseException](err); !ok {
			t.Errorf("a change of a shared setting: got %v, want ResourceInUseException", err)
		}
		d.Start("us-1")
		for _, region := range []string{"ap", "eu", "us"} {
			d.At(region).AwaitActive("orders")
			if got := d.At(region).Record("orders").DeletionProtection; got != (region == "eu") {
				t.Errorf("deletion protection in %s is %t", region, got)
			}
		}
	})
}
