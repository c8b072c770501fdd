package integration

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const readPolicy = `{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "dynamodb:GetItem", "Resource": "*"}}`

// keys returns a key schema of a HASH key and perhaps a RANGE key.
func keys(names ...string) (schema []types.KeySchemaElement) {
	for i, name := range names {
		schema = append(schema, types.KeySchemaElement{AttributeName: &name, KeyType: []types.KeyType{types.KeyTypeHash, types.KeyTypeRange}[i]})
	}
	return schema
}

func stringAttributes(names ...string) (definitions []types.AttributeDefinition) {
	for _, name := range names {
		definitions = append(definitions, types.AttributeDefinition{AttributeName: &name, AttributeType: types.ScalarAttributeTypeS})
	}
	return definitions
}

func byOwner(name string) types.GlobalSecondaryIndex {
	return types.GlobalSecondaryIndex{
		IndexName: &name, KeySchema: keys("owner"),
		Projection: &types.Projection{ProjectionType: types.ProjectionTypeInclude, NonKeyAttributes: []string{"a", "b"}},
	}
}

func byDate(name string) types.LocalSecondaryIndex {
	return types.LocalSecondaryIndex{IndexName: &name, KeySchema: keys("pk", "date"), Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll}}
}

func withIndexes(in *dynamodb.CreateTableInput) {
	in.KeySchema, in.AttributeDefinitions = keys("pk", "sk"), stringAttributes("pk", "sk", "owner", "date")
	in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{byOwner("by-owner")}
	in.LocalSecondaryIndexes = []types.LocalSecondaryIndex{byDate("by-date")}
}

// order returns an item for withIndexes. Every third one is anna's.
func order(i int) processtest.Item {
	s := processtest.S
	return processtest.Item{"pk": s(fmt.Sprint("p", i%5)), "sk": s(fmt.Sprint(i)), "owner": s([]string{"anna", "ben", "cleo"}[i%3]), "date": s(fmt.Sprint(1000 - i))}
}

// count queries an index for a value of its partition key.
func (r region) count(table, index, key, value string) (n int32) {
	r.t.Helper()
	pages := dynamodb.NewQueryPaginator(r.Client, &dynamodb.QueryInput{
		TableName: &table, IndexName: &index, Select: types.SelectCount, KeyConditionExpression: aws.String("#k = :v"),
		ExpressionAttributeNames: map[string]string{"#k": key}, ExpressionAttributeValues: processtest.Item{":v": processtest.S(value)},
	})
	for pages.HasMorePages() {
		page, err := pages.NextPage(r.t.Context())
		must.Succeed(r.t, err)
		n += page.Count
	}
	return n
}

// stall makes reads of the object store hang until the returned function is called.
func stall(d *processtest.Deployment) (resume func()) {
	resumed := make(chan struct{})
	d.Store.SetFault(func(ctx context.Context, op objstore.Op, _ string) error {
		if op == objstore.OpGet {
			select {
			case <-resumed:
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	})
	return func() { close(resumed) }
}

func TestRestoreKeepsItemsAndIndexes(t *testing.T) {
	runAPI(t, processtest.Options{Partitions: 4}, func(t *testing.T, eu region) {
		eu.CreateTable("orders", withIndexes)
		var items []processtest.Item
		for i := range 60 {
			it := order(i)
			if i < 6 { // exactly 400 KiB
				size := len("data")
				for name, v := range it {
					size += len(name) + len(v.(*types.AttributeValueMemberS).Value)
				}
				it["data"] = processtest.S(strings.Repeat("x", 400<<10-size))
			}
			items = append(items, it)
		}
		eu.Put("orders", items...)
		eu.enablePITR("orders")
		eu.restore(eu.backUp("orders"), "from-backup", fromBackup{})
		eu.recover("from-time", latestOf("orders"))
		for _, table := range []string{"from-backup", "from-time"} {
			eu.wantItems(table, items)
			eu.Put(table, order(60))
			if global, local := eu.count(table, "by-owner", "owner", "anna"), eu.count(table, "by-date", "pk", "p0"); global != 21 || local != 13 {
				t.Errorf("%s: the GSI has %d items and the LSI %d, want 21 and 13", table, global, local)
			}
		}
	})
}

// Items that are older than an index may have keys that are invalid for it.
func TestRestoreLeavesInvalidKeysOutOfIndex(t *testing.T) {
	runAPI(t, processtest.Options{}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		items := numbered(0, 4)
		items[0]["owner"] = processtest.S("anna")
		items[1]["owner"] = &types.AttributeValueMemberN{Value: "1"}
		items[2]["owner"] = processtest.S("")
		items[3]["owner"] = processtest.S(strings.Repeat("x", 3000))
		eu.Put("orders", items...)
		x := byOwner("by-owner")
		_, err := eu.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName: aws.String("orders"), AttributeDefinitions: stringAttributes("owner"),
			GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{
				Create: &types.CreateGlobalSecondaryIndexAction{IndexName: x.IndexName, KeySchema: x.KeySchema, Projection: x.Projection},
			}},
		})
		must.Succeed(t, err)
		d := eu.restore(eu.backUp("orders"), "copy", fromBackup{})
		eu.wantItems("copy", items)
		out, err := eu.Client.Scan(t.Context(), &dynamodb.ScanInput{TableName: aws.String("copy"), IndexName: x.IndexName})
		must.Succeed(t, err)
		if status := d.GlobalSecondaryIndexes[0].IndexStatus; status != types.IndexStatusActive || out.Count != 1 {
			t.Errorf("the index is %s with %d items, want ACTIVE with 1", status, out.Count)
		}
	})
}

func TestRestoreDropsOtherSettings(t *testing.T) {
	runAPI(t, processtest.Options{}, func(t *testing.T, eu region) {
		eu.CreateTable("orders", func(in *dynamodb.CreateTableInput) {
			in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeKeysOnly}
			in.Tags = []types.Tag{{Key: aws.String("team"), Value: aws.String("shop")}}
			in.ResourcePolicy, in.DeletionProtectionEnabled = aws.String(readPolicy), aws.Bool(true)
			in.TableClass = types.TableClassStandardInfrequentAccess
		})
		_, err := eu.Client.UpdateTimeToLive(t.Context(), &dynamodb.UpdateTimeToLiveInput{
			TableName: aws.String("orders"), TimeToLiveSpecification: &types.TimeToLiveSpecification{Enabled: aws.Bool(true), AttributeName: aws.String("expires")},
		})
		must.Succeed(t, err)
		eu.enablePITR("orders")
		arn := eu.backUp("orders")
		features := eu.describeBackup(arn).SourceTableFeatureDetails
		if features.StreamDescription.StreamViewType != types.StreamViewTypeKeysOnly || *features.TimeToLiveDescription.AttributeName != "expires" {
			t.Errorf("the backup describes %+v", features)
		}
		for _, d := range []*types.TableDescription{eu.restore(arn, "from-backup", fromBackup{}), eu.recover("from-time", latestOf("orders"))} {
			if d.LatestStreamArn != nil || *d.DeletionProtectionEnabled || d.TableClassSummary != nil || d.RestoreSummary != nil {
				t.Errorf("%s: %+v", *d.TableName, d)
			}
			if r := eu.Record(*d.TableName); r.Expires != "" || len(r.Tags)+len(r.Policies) > 0 || r.PITR != nil {
				t.Errorf("%s: %+v", *d.TableName, r)
			}
		}
	})
}

func TestTableWhileRestoring(t *testing.T) {
	runAPI(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, eu region) {
		eu.CreateTable("orders", withIndexes)
		eu.Put("orders", order(1))
		arn := eu.backUp("orders")
		created := eu.describeBackup(arn).BackupDetails.BackupCreationDateTime

		resume := stall(eu.d)
		out, err := eu.Client.RestoreTableFromBackup(t.Context(), &fromBackup{BackupArn: &arn, TargetTableName: aws.String("copy")})
		must.Succeed(t, err)
		for _, d := range []*types.TableDescription{out.TableDescription, eu.describe("copy")} {
			s := d.RestoreSummary
			if d.TableStatus != types.TableStatusCreating || d.GlobalSecondaryIndexes[0].IndexStatus != "" || !*s.RestoreInProgress ||
				*s.SourceBackupArn != arn || *s.SourceTableArn != tableARN("eu", "orders") || !s.RestoreDateTime.Equal(*created) {
				t.Errorf("the table is %s, with %+v", d.TableStatus, s)
			}
		}
		checkRefusals(eu, "copy")
		wantError(t, eu.startRestore(arn, "copy", fromBackup{}), "TableInUse", "Table: copy is already being restored from backup: "+arn)
		wantError(t, eu.startRestore(arn, "other", fromBackup{}), "BackupInUse", "Backup is being used to restore another table: "+arn)
		_, err = eu.Client.DeleteBackup(t.Context(), &dynamodb.DeleteBackupInput{BackupArn: &arn})
		wantError(t, err, "BackupInUse", "Backup is being used to restore table: "+arn)
		if eu.Record("other") != nil {
			t.Error("a refused restore left a table")
		}

		// Another region's table of that name cannot take it for a replica.
		us := at(t, eu.d, "us")
		us.CreateTable("copy")
		_, err = us.Client.UpdateTable(t.Context(), addReplica("copy", "eu"))
		wantError(t, err, "Validation", "already exist")

		resume()
		eu.AwaitActive("copy")
		eu.wantItems("copy", []processtest.Item{order(1)})
		wantError(t, eu.startRestore(arn, "copy", fromBackup{}), "TableAlreadyExists", "Table already exists: copy")
	})
}

func addReplica(table, region string) *dynamodb.UpdateTableInput {
	return &dynamodb.UpdateTableInput{
		TableName: &table, ReplicaUpdates: []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: &region}}},
	}
}

func errOf[T any](_ T, err error) error { return err }

// checkRefusals tries the operations on a table that is being restored.
func checkRefusals(r region, table string) {
	t, ctx, c, arn := r.t, r.t.Context(), r.Client, tableARN(r.Region, table)
	for _, err := range []error{
		errOf(c.UpdateTable(ctx, &dynamodb.UpdateTableInput{TableName: &table, DeletionProtectionEnabled: aws.Bool(true)})),
		errOf(c.UpdateTable(ctx, addReplica(table, "us"))),
		errOf(c.TagResource(ctx, &dynamodb.TagResourceInput{ResourceArn: &arn, Tags: []types.Tag{{Key: aws.String("k"), Value: aws.String("v")}}})),
		errOf(c.ListTagsOfResource(ctx, &dynamodb.ListTagsOfResourceInput{ResourceArn: &arn})),
		errOf(c.UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{
			TableName: &table, TimeToLiveSpecification: &types.TimeToLiveSpecification{Enabled: aws.Bool(true), AttributeName: aws.String("expires")},
		})),
		errOf(c.PutResourcePolicy(ctx, &dynamodb.PutResourcePolicyInput{ResourceArn: &arn, Policy: aws.String(readPolicy)})),
		errOf(c.PutItem(ctx, &dynamodb.PutItemInput{TableName: &table, Item: order(2)})),
		errOf(c.Scan(ctx, &dynamodb.ScanInput{TableName: &table})),
	} {
		wantError(t, err, "ResourceNotFound", "")
	}
	for _, err := range []error{
		errOf(c.CreateBackup(ctx, &dynamodb.CreateBackupInput{TableName: &table, BackupName: aws.String("nightly")})),
		errOf(c.DescribeContinuousBackups(ctx, &dynamodb.DescribeContinuousBackupsInput{TableName: &table})),
		errOf(r.setPITR(table, true, 0)),
		r.startRecovery("other", latestOf(table)),
	} {
		wantError(t, err, "TableNotFound", "Table not found: "+table)
	}
	wantError(t, errOf(c.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: &table})), "ResourceInUse", "")
	_, err := c.CreateTable(ctx, &dynamodb.CreateTableInput{
		TableName: &table, BillingMode: types.BillingModePayPerRequest, KeySchema: keys("pk"), AttributeDefinitions: stringAttributes("pk"),
	})
	wantError(t, err, "ResourceInUse", "Table is being used: "+table)
}

func TestConcurrentRestoresToOneName(t *testing.T) {
	runAPI(t, processtest.Options{Regions: map[string]int{"eu": 3}}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		eu.Put("orders", numbered(0, 5)...)
		arns := []string{eu.backUp("orders"), eu.backUp("orders"), eu.backUp("orders")}
		resume, errs := stall(eu.d), make([]error, len(arns))
		var clients sync.WaitGroup
		for i, node := range eu.d.NodesOf("eu") {
			clients.Go(func() { errs[i] = at(t, eu.d, node).startRestore(arns[i], "copy", fromBackup{}) })
		}
		clients.Wait()
		started := 0
		for i, err := range errs {
			if err == nil {
				started++
				continue
			}
			wantError(t, err, "TableInUse", "copy is already being restored")
			// The refused request has released its backup.
			must.Succeed(t, errOf(eu.Client.DeleteBackup(t.Context(), &dynamodb.DeleteBackupInput{BackupArn: &arns[i]})))
		}
		if started != 1 {
			t.Errorf("%d restores started", started)
		}
		resume()
		eu.AwaitActive("copy")
		eu.wantItems("copy", numbered(0, 5))
	})
}

func TestReplicatedTables(t *testing.T) {
	runAPI(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}, func(t *testing.T, eu region) {
		us := at(t, eu.d, "us")
		eu.CreateTable("global")
		eu.AddReplicas("global", "us")
		eu.CreateTable("strong")
		eu.MakeStrong("strong", "us", "ap")
		for _, table := range []string{"global", "strong"} {
			us.enablePITR(table)
			if d := eu.continuousBackups(table).PointInTimeRecoveryDescription; d.PointInTimeRecoveryStatus != types.PointInTimeRecoveryStatusDisabled {
				t.Errorf("%s: PITR spread to another replica", table)
			}
			eu.Put(table, numbered(0, 10)...)
			us.Put(table, numbered(10, 20)...)
			eu.d.Await("replication", func() bool { return len(us.Scan(table)) == 20 })
			for _, d := range []*types.TableDescription{us.restore(us.backUp(table), table+"-backup", fromBackup{}), us.recover(table+"-time", latestOf(table))} {
				us.wantItems(*d.TableName, numbered(0, 20))
				if d.Replicas != nil || d.MultiRegionConsistency != "" || d.LatestStreamArn != nil || eu.Record(*d.TableName) != nil {
					t.Errorf("%s is not regional: %+v", *d.TableName, d)
				}
			}
		}
		us.AddReplicas("global-backup", "eu")
		eu.wantItems("global-backup", numbered(0, 20))
	})
}

func TestCrossRegionRestore(t *testing.T) {
	runAPI(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, eu region) {
		us, source := at(t, eu.d, "us"), tableARN("eu", "orders")
		us.CreateTable("orders") // not to be mistaken for the source
		us.enablePITR("orders")
		eu.CreateTable("orders")
		eu.enablePITR("orders")
		eu.Put("orders", numbered(0, 10)...)
		arn := eu.backUp("orders")
		time.Sleep(time.Second)
		before := time.Now()
		time.Sleep(time.Second)
		eu.Put("orders", numbered(10, 20)...)
		time.Sleep(30 * time.Second)

		const missing = "Invalid Request: sseSpecificationOverride must be provided for cross-region restores"
		wantError(t, us.startRestore(arn, "copy", fromBackup{}), "Validation", missing)
		wantError(t, us.startRecovery("copy", toPointInTime{SourceTableArn: &source, RestoreDateTime: &before}), "Validation", missing)
		wantError(t, errOf(us.Client.DeleteBackup(t.Context(), &dynamodb.DeleteBackupInput{BackupArn: &arn})), "BackupNotFound", arn)

		eu.d.Stop("eu") // only the object store is needed
		sse := &types.SSESpecification{Enabled: aws.Bool(false)}
		us.restore(arn, "from-backup", fromBackup{SSESpecificationOverride: sse})
		us.wantItems("from-backup", numbered(0, 10))
		us.recover("earlier", toPointInTime{SourceTableArn: &source, RestoreDateTime: &before, SSESpecificationOverride: sse})
		us.wantItems("earlier", numbered(0, 10))
		us.recover("latest", toPointInTime{SourceTableArn: &source, UseLatestRestorableTime: aws.Bool(true), SSESpecificationOverride: sse})
		us.wantItems("latest", numbered(0, 20))

		unknown := tableARN("eu", "unknown")
		err := us.startRecovery("copy", toPointInTime{SourceTableArn: &unknown, RestoreDateTime: &before, SSESpecificationOverride: sse})
		wantError(t, err, "TableNotFound", "unknown")
	})
}

func TestCrossRegionRestoreWithoutPITR(t *testing.T) {
	runAPI(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		for table, want := range map[string]string{"orders": "PointInTimeRecoveryUnavailable", "unknown": "TableNotFound"} {
			err := at(t, eu.d, "us").startRecovery("copy", toPointInTime{
				SourceTableArn: new(tableARN("eu", table)), UseLatestRestorableTime: aws.Bool(true),
				SSESpecificationOverride: &types.SSESpecification{Enabled: aws.Bool(false)},
			})
			wantError(t, err, want, table)
		}
	})
}

// Regions and IDs from ARNs become parts of object keys.
func TestUnusualARNsAreClientErrors(t *testing.T) {
	runAPI(t, processtest.Options{}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		eu.enablePITR("orders")
		arn, sse := eu.backUp("orders"), &types.SSESpecification{Enabled: aws.Bool(false)}
		for _, name := range []string{"", "..", "eu/", "a b", "é\x00", strings.Repeat("r", 900)} {
			other := strings.Replace(arn, ":eu:", ":"+name+":", 1)
			wantClientError(t, eu.startRestore(other, "copy", fromBackup{SSESpecificationOverride: sse}))
			wantClientError(t, eu.startRestore(tableARN("eu", "orders")+"/backup/1-"+name, "copy", fromBackup{}))
			source := tableARN(name, "orders")
			wantClientError(t, eu.startRecovery("copy", toPointInTime{SourceTableArn: &source, UseLatestRestorableTime: aws.Bool(true), SSESpecificationOverride: sse}))
		}
		wantError(t, eu.startRestore(strings.Replace(arn, "/orders/", "/users/", 1), "copy", fromBackup{}), "BackupNotFound", "")
	})
}
