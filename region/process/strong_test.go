package process_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// strengthen has a table be one and the same in the first region and in others.
func strengthen(t *testing.T, regions []*region, name string) {
	t.Helper()
	in := &dynamodb.UpdateTableInput{TableName: &name, MultiRegionConsistency: types.MultiRegionConsistencyStrong}
	for _, r := range regions[1:] {
		in.ReplicaUpdates = append(in.ReplicaUpdates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &r.name}})
	}
	if _, err := regions[0].client.UpdateTable(t.Context(), in); err != nil {
		t.Fatal(err)
	}
	for _, r := range regions {
		r.until(t, "the strong table", func(s *catalog.State) bool {
			return s.Tables[name] != nil && s.Tables[name].Strong != nil && s.Tables[name].Strong.Settled() && s.Tables[name].Status == catalog.Active
		})
	}
}

// TestStrongTable: whatever region a write comes by, the next strong read and the next condition
// in any other know of it.
func TestStrongTable(t *testing.T) {
	regions := start(t, "ap", "eu", "us")
	createTable(t, regions[0].client, "orders")
	regions[0].until(t, "the table", func(s *catalog.State) bool {
		return s.Tables["orders"] != nil && s.Tables["orders"].Status == catalog.Active
	})
	strengthen(t, regions, "orders")
	for i := range 30 {
		writer, reader := regions[i%3], regions[(i+1)%3]
		key := map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: fmt.Sprint(i)}}
		put := &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: key, ConditionExpression: aws.String("attribute_not_exists(pk)")}
		if _, err := writer.client.PutItem(t.Context(), put); err != nil {
			t.Fatal(err)
		}
		got, err := reader.client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: aws.String("orders"), Key: key, ConsistentRead: aws.Bool(true)})
		if err != nil || len(got.Item) != 1 {
			t.Fatalf("region %s does not see what %s wrote: %v, %v", reader.name, writer.name, got, err)
		}
		_, err = regions[(i+2)%3].client.PutItem(t.Context(), put)
		if _, ok := errors.AsType[*types.ConditionalCheckFailedException](err); !ok {
			t.Fatalf("a condition does not know of another region's write: %v", err)
		}
	}
	for _, r := range regions {
		out, err := r.client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("orders")})
		if err != nil {
			t.Fatal(err)
		}
		var others []string
		for _, replica := range out.Table.Replicas {
			others = append(others, *replica.RegionName+" "+string(replica.ReplicaStatus))
		}
		slices.Sort(others)
		if out.Table.MultiRegionConsistency != types.MultiRegionConsistencyStrong || len(others) != 2 || strings.Contains(strings.Join(others, ","), r.name+" ") {
			t.Errorf("region %s shows %s with %v", r.name, out.Table.MultiRegionConsistency, others)
		}
		scanned, err := r.client.Scan(t.Context(), &dynamodb.ScanInput{TableName: aws.String("orders"), ConsistentRead: aws.Bool(true)})
		if err != nil || scanned.Count != 30 {
			t.Errorf("region %s has %v items: %v", r.name, scanned, err)
		}
	}
}

func str(s string) types.AttributeValue { return &types.AttributeValueMemberS{Value: s} }

// TestStrongTableWithWitness: a witness shows nobody the table. Without it and the other replica
// the table is one of its region, with what it had, and its name is free elsewhere.
func TestStrongTableWithWitness(t *testing.T) {
	regions := start(t, "ap", "eu", "us")
	ap, eu, us := regions[0], regions[1], regions[2]
	orders := aws.String("orders")
	active := func(s *catalog.State) bool {
		return s.Tables["orders"] != nil && s.Tables["orders"].Status == catalog.Active
	}
	for range 2 {
		createTable(t, ap.client, "orders")
		ap.until(t, "the table", active)
		_, err := ap.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName: orders, MultiRegionConsistency: types.MultiRegionConsistencyStrong,
			ReplicaUpdates:            []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: &eu.name}}},
			GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: &us.name}}},
		})
		if err != nil {
			t.Fatal(err)
		}
		eu.until(t, "its replica", active)
		ap.until(t, "the replica", active)
		if _, err := eu.client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: orders, Item: map[string]types.AttributeValue{"pk": str("a")}}); err != nil {
			t.Fatal(err)
		}
		out, err := eu.client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: orders})
		if err != nil || len(out.Table.GlobalTableWitnesses) != 1 || *out.Table.GlobalTableWitnesses[0].RegionName != "us" || len(out.Table.Replicas) != 1 {
			t.Errorf("the table is described as %+v: %v", out, err)
		}
		if names, err := us.client.ListTables(t.Context(), &dynamodb.ListTablesInput{}); err != nil || len(names.TableNames) != 0 {
			t.Errorf("the witness shows %v: %v", names, err)
		}
		for _, r := range []*region{ap, eu} {
			if _, err := r.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: orders}); err == nil || !strings.Contains(err.Error(), "Deletion of only one table replica") {
				t.Errorf("one replica was deleted: %v", err)
			}
		}
		weaken := &dynamodb.UpdateTableInput{
			TableName:                 orders,
			ReplicaUpdates:            []types.ReplicationGroupUpdate{{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: &eu.name}}},
			GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Delete: &types.DeleteGlobalTableWitnessGroupMemberAction{RegionName: &us.name}}},
		}
		protect := func(on bool) {
			t.Helper()
			if _, err := eu.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{TableName: orders, DeletionProtectionEnabled: &on}); err != nil {
				t.Fatal(err)
			}
			ap.until(t, "the protection", func(s *catalog.State) bool { return slices.Contains(s.Tables["orders"].Strong.Protected, "eu") == on })
		}
		protect(true)
		if _, err := ap.client.UpdateTable(t.Context(), weaken); err == nil || !strings.Contains(err.Error(), "protected against deletion") {
			t.Errorf("a protected replica was deleted: %v", err)
		}
		protect(false)
		if _, err := ap.client.UpdateTable(t.Context(), weaken); err != nil {
			t.Fatal(err)
		}
		eu.until(t, "the end of its replica", func(s *catalog.State) bool { return s.Tables["orders"] == nil })
		ap.until(t, "the table of its own", active)
		got, err := ap.client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: orders, Key: map[string]types.AttributeValue{"pk": str("a")}, ConsistentRead: aws.Bool(true)})
		if err != nil || len(got.Item) != 1 {
			t.Errorf("the region kept %v: %v", got, err)
		}
		if out, err := ap.client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: orders}); err != nil || out.Table.GlobalTableVersion != nil || out.Table.MultiRegionConsistency != "" {
			t.Errorf("the table is described as %+v: %v", out, err)
		}
		if _, err := ap.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: orders}); err != nil {
			t.Fatal(err)
		}
		ap.until(t, "the end of the table", func(s *catalog.State) bool { return s.Tables["orders"] == nil })
	}
}

// TestWhatStrongTablesCannot: what is refused changes nothing.
func TestWhatStrongTablesCannot(t *testing.T) {
	regions := start(t, "ap", "eu", "us")
	ap := regions[0].client
	createTable(t, ap, "full")
	createTable(t, ap, "orders")
	regions[0].until(t, "the tables", func(s *catalog.State) bool {
		return s.Tables["full"].Status == catalog.Active && s.Tables["orders"] != nil && s.Tables["orders"].Status == catalog.Active
	})
	refused := func(what, why string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v, want %q", what, err, why)
		}
	}
	if _, err := ap.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: aws.String("full"), Item: map[string]types.AttributeValue{"pk": str("a")}}); err != nil {
		t.Fatal(err)
	}
	create := func(names ...string) (updates []types.ReplicationGroupUpdate) {
		for _, name := range names {
			updates = append(updates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &name}})
		}
		return updates
	}
	update := func(table string, updates []types.ReplicationGroupUpdate) error {
		_, err := ap.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{TableName: &table, MultiRegionConsistency: types.MultiRegionConsistencyStrong, ReplicaUpdates: updates})
		return err
	}
	refused("a table with items", "only an empty one", update("full", create("eu", "us")))
	refused("one region", "Unsupported replica count", update("orders", create("eu")))
	refused("a region that nobody knows", "Region sa is not supported", update("orders", create("eu", "sa")))
	strengthen(t, regions, "orders")

	refused("another replica", "Cannot add replicas to a global table with strong", update("orders", create("eu", "us")))
	_, err := ap.UpdateTimeToLive(t.Context(), &dynamodb.UpdateTimeToLiveInput{
		TableName: aws.String("orders"), TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: aws.String("t"), Enabled: aws.Bool(true)},
	})
	refused("expiry", "Time to Live is not supported", err)
	_, err = ap.TransactWriteItems(t.Context(), &dynamodb.TransactWriteItemsInput{TransactItems: []types.TransactWriteItem{
		{Put: &types.Put{TableName: aws.String("orders"), Item: map[string]types.AttributeValue{"pk": str("a")}}},
		{Put: &types.Put{TableName: aws.String("full"), Item: map[string]types.AttributeValue{"pk": str("b")}}},
	}})
	refused("a transaction", "Transactions are not supported", err)
	for _, table := range []string{"full", "orders"} {
		out, err := regions[1].client.Scan(t.Context(), &dynamodb.ScanInput{TableName: &table})
		if table == "full" {
			refused("a table of another region", "not found", err)
		} else if err != nil || out.Count != 0 {
			t.Errorf("%s has %v: %v", table, out, err)
		}
	}
	// Requests may mix tables of both kinds.
	written, err := ap.BatchWriteItem(t.Context(), &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{
		"full":   {{PutRequest: &types.PutRequest{Item: map[string]types.AttributeValue{"pk": str("b")}}}},
		"orders": {{PutRequest: &types.PutRequest{Item: map[string]types.AttributeValue{"pk": str("b")}}}},
	}})
	if err != nil || len(written.UnprocessedItems) != 0 {
		t.Errorf("a batch of both kinds leaves %v: %v", written, err)
	}
	for _, table := range []string{"full", "orders"} {
		got, err := ap.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: &table, Key: map[string]types.AttributeValue{"pk": str("b")}, ConsistentRead: aws.Bool(true)})
		if err != nil || len(got.Item) != 1 {
			t.Errorf("%s has %v: %v", table, got, err)
		}
	}
}

// TestStrongTableIsChanged: what one region changes, all have: indexes and streams too, which tell
// the same everywhere.
func TestStrongTableIsChanged(t *testing.T) {
	regions := start(t, "ap", "eu", "us")
	ap, eu, us := regions[0], regions[1], regions[2]
	orders := aws.String("orders")
	createTable(t, ap.client, "orders")
	ap.until(t, "the table", func(s *catalog.State) bool {
		return s.Tables["orders"] != nil && s.Tables["orders"].Status == catalog.Active
	})
	strengthen(t, regions, "orders")
	for _, name := range []string{"a", "b"} {
		if _, err := ap.client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: orders, Item: map[string]types.AttributeValue{"pk": str(name), "of": str("otto")}}); err != nil {
			t.Fatal(err)
		}
	}
	_, err := eu.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName:            orders,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("of"), AttributeType: "S"}},
		GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Create: &types.CreateGlobalSecondaryIndexAction{
			IndexName: aws.String("customers"), Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
			KeySchema: []types.KeySchemaElement{{AttributeName: aws.String("of"), KeyType: types.KeyTypeHash}},
		}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	all := func(what string, ok func(*catalog.Table) bool) {
		t.Helper()
		for _, r := range regions {
			r.until(t, what, func(s *catalog.State) bool {
				return s.Tables["orders"].Status == catalog.Active && ok(s.Tables["orders"])
			})
		}
	}
	all("the index", func(t *catalog.Table) bool { return len(t.Indexes) == 1 && !t.Indexes[0].Building })
	found, err := us.client.Query(t.Context(), &dynamodb.QueryInput{
		TableName: orders, IndexName: aws.String("customers"), KeyConditionExpression: aws.String("#of = :of"),
		ExpressionAttributeNames: map[string]string{"#of": "of"}, ExpressionAttributeValues: map[string]types.AttributeValue{":of": str("otto")},
	})
	if err != nil || found.Count != 2 {
		t.Errorf("the index has %v: %v", found, err)
	}

	_, err = us.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName: orders, StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewImage},
	})
	if err != nil {
		t.Fatal(err)
	}
	all("the stream", func(t *catalog.Table) bool { return t.OpenStream() != nil })
	for i, r := range regions {
		if _, err := r.client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: orders, Item: map[string]types.AttributeValue{"pk": str("a"), "n": str(fmt.Sprint(i))}}); err != nil {
			t.Fatal(err)
		}
	}
	var first []string
	for i, r := range regions {
		told := records(t, r, "orders", 3)
		if i == 0 {
			first = told
		}
		if !slices.Equal(told, first) {
			t.Errorf("the stream tells %v in %s, and %v in %s", told, r.name, first, ap.name)
		}
	}
}

// records reads so many records of a table's stream in a region: their numbers and what they show.
func records(t *testing.T, r *region, table string, want int) (told []string) {
	t.Helper()
	reader := dynamodbstreams.New(dynamodbstreams.Options{
		Region: r.name, BaseEndpoint: &r.url, Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
	})
	out, err := r.client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: &table})
	if err != nil {
		t.Fatal(err)
	}
	d, err := reader.DescribeStream(t.Context(), &dynamodbstreams.DescribeStreamInput{StreamArn: out.Table.LatestStreamArn})
	if err != nil {
		t.Fatal(err)
	}
	for _, shard := range d.StreamDescription.Shards {
		it, err := reader.GetShardIterator(t.Context(), &dynamodbstreams.GetShardIteratorInput{
			StreamArn: out.Table.LatestStreamArn, ShardId: shard.ShardId, ShardIteratorType: "TRIM_HORIZON",
		})
		if err != nil {
			t.Fatal(err)
		}
		page, err := reader.GetRecords(t.Context(), &dynamodbstreams.GetRecordsInput{ShardIterator: it.ShardIterator})
		if err != nil {
			t.Fatal(err)
		}
		for _, record := range page.Records {
			told = append(told, fmt.Sprint(*record.Dynamodb.SequenceNumber, " ", len(record.Dynamodb.NewImage)))
		}
	}
	if len(told) != want {
		t.Errorf("region %s tells %v, want %d records", r.name, told, want)
	}
	return told
}

// TestStrongTableThatIsNotEmpty: a node with a stale catalog wrote to the table. The table stays
// regional, keeps the item, and appears in no other region.
func TestStrongTableThatIsNotEmpty(t *testing.T) {
	regions := start(t, "ap", "eu", "us")
	ap := regions[0]
	createTable(t, ap.client, "orders")
	ap.until(t, "the table", func(s *catalog.State) bool {
		return s.Tables["orders"] != nil && s.Tables["orders"].Status == catalog.Active
	})
	before := ap.node.Catalog().State().Tables["orders"]
	_, err := ap.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName: aws.String("orders"), MultiRegionConsistency: types.MultiRegionConsistencyStrong,
		ReplicaUpdates: []types.ReplicationGroupUpdate{
			{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("eu")}},
			{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("us")}},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	late := item.Encode(item.NewItem(item.Attribute{Name: "pk", Value: item.String("late")}))
	key, err := before.EncodeKeyOf(late)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ap.node.Router().Execute(t.Context(), before, &command.Command{Kind: command.Put, Key: key, Item: late}); err != nil {
		t.Fatal(err)
	}
	ap.until(t, "the table as it was", func(s *catalog.State) bool {
		return s.Tables["orders"].Strong == nil && s.Tables["orders"].Status == catalog.Active
	})
	got, err := ap.client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: aws.String("orders"), Key: map[string]types.AttributeValue{"pk": str("late")}, ConsistentRead: aws.Bool(true)})
	if err != nil || len(got.Item) != 1 {
		t.Errorf("the table has %v: %v", got, err)
	}
	for _, r := range regions[1:] {
		if r.node.Catalog().State().Tables["orders"] != nil {
			t.Errorf("region %s has the table", r.name)
		}
	}
}
