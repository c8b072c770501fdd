package integration

import (
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/storage/item"
)

const writeExceeded = "ProvisionedThroughputExceededException TableWriteProvisionedThroughputExceeded "

func TestBackgroundWorkIsNotThrottled(t *testing.T) {
	processtest.Run(t, enforcing(nil), func(t *testing.T, d *processtest.Deployment) {
		n, ctx, name := d.At("eu"), t.Context(), aws.String("source")
		n.CreateTable("source", provisioned(1))
		expiring := large("large")
		expiring["ttl"] = &types.AttributeValueMemberN{Value: fmt.Sprint(n.Node().Now().Unix() - 1)}
		expectOutcome(t, "the first write", put(n, "source", expiring), served)

		backup, err := n.Client.CreateBackup(ctx, &dynamodb.CreateBackupInput{TableName: name, BackupName: name})
		if err != nil {
			t.Fatal(err)
		}
		restore := &dynamodb.RestoreTableFromBackupInput{BackupArn: backup.BackupDetails.BackupArn, TargetTableName: aws.String("restored")}
		d.Await("the restore to start", func() bool { return errOf(n.Client.RestoreTableFromBackup(ctx, restore)) == nil })
		n.AwaitActive("restored")
		expectOutcome(t, "the first write after the restore", put(n, "restored", large("other")), served)
		expectOutcome(t, "the second", put(n, "restored", key("a")), writeExceeded+"restored")

		expectOutcome(t, "enabling TTL", errOf(n.Client.UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{
			TableName: name, TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: aws.String("ttl"), Enabled: aws.Bool(true)},
		})), served)
		record := n.Record("source")
		stored, err := record.PartitionPrefix(item.String("large"))
		if err != nil {
			t.Fatal(err)
		}
		d.Await("the item to expire", func() bool {
			found, err := n.Node().Router().Get(ctx, record, stored, true)
			return err == nil && found == nil
		})
		expectOutcome(t, "a write after that", put(n, "source", key("a")), writeExceeded+"source")

		expectOutcome(t, "DeleteTable", errOf(n.Client.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: name})), served)
		d.Await("the deletion", func() bool { return n.Record("source") == nil })
		n.CreateTable("source", provisioned(1))
		expectOutcome(t, "a write to the recreated table", put(n, "source", key("a")), served)
	})
}

func TestBackfillIsNotCharged(t *testing.T) {
	processtest.Run(t, enforcing(nil), func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("source", provisioned(10_000))
		expectOutcome(t, "the first write", put(n, "source", large("old")), served)
		var with dynamodb.CreateTableInput
		withProvisionedIndex(1)(&with)
		x := with.GlobalSecondaryIndexes[0]
		expectOutcome(t, "adding an index", errOf(n.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName: aws.String("source"), AttributeDefinitions: with.AttributeDefinitions,
			GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Create: &types.CreateGlobalSecondaryIndexAction{
				IndexName: x.IndexName, KeySchema: x.KeySchema, Projection: x.Projection, ProvisionedThroughput: x.ProvisionedThroughput,
			}}},
		})), served)
		d.Await("the backfill", func() bool {
			out, err := n.Client.Scan(t.Context(), &dynamodb.ScanInput{TableName: aws.String("source"), IndexName: x.IndexName})
			return err == nil && out.Count == 1
		})
		expectOutcome(t, "the first write to the index", put(n, "source", large("new")), served)
		expectOutcome(t, "the second", put(n, "source", key("a")),
			"ProvisionedThroughputExceededException IndexWriteProvisionedThroughputExceeded source/index/by-g")
	})
}
