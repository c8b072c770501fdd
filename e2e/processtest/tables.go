package processtest

import (
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Item is an item as the SDK represents it.
type Item = map[string]types.AttributeValue

// S returns a string value.
func S(s string) types.AttributeValue { return &types.AttributeValueMemberS{Value: s} }

// CreateTable creates an on-demand table with the string key "pk", and waits until it is ACTIVE.
// Each change may edit the request.
func (n *Node) CreateTable(name string, changes ...func(*dynamodb.CreateTableInput)) {
	n.d.t.Helper()
	in := &dynamodb.CreateTableInput{
		TableName: &name, BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: types.ScalarAttributeTypeS}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash}},
	}
	for _, change := range changes {
		change(in)
	}
	_, err := n.Client.CreateTable(n.d.t.Context(), in)
	n.d.must(err)
	n.AwaitActive(name)
}

// AwaitActive waits until a table is ACTIVE at every running node of the region.
func (n *Node) AwaitActive(table string) {
	n.d.t.Helper()
	for _, name := range n.d.NodesOf(n.Region) {
		n.d.Await("table "+table+" to be ACTIVE at "+name, func() bool {
			t := n.d.At(name).Record(n.qualified(table))
			return n.d.launcher.Process(name) == nil || t != nil && t.Status == catalog.Active
		})
	}
}

// AddReplicas makes a table a global table, and waits for the replicas.
func (n *Node) AddReplicas(table string, regions ...string) {
	n.d.t.Helper()
	for _, region := range regions {
		_, err := n.Client.UpdateTable(n.d.t.Context(), &dynamodb.UpdateTableInput{TableName: &table, ReplicaUpdates: createReplicas(region)})
		n.d.must(err)
		n.d.At(region).AwaitActive(n.qualified(table))
		n.AwaitActive(table)
	}
}

// MakeStrong converts an empty table to a strong table with replicas in two other regions.
func (n *Node) MakeStrong(table string, regions ...string) {
	n.d.t.Helper()
	_, err := n.Client.UpdateTable(n.d.t.Context(), &dynamodb.UpdateTableInput{
		TableName: &table, MultiRegionConsistency: types.MultiRegionConsistencyStrong, ReplicaUpdates: createReplicas(regions...),
	})
	n.d.must(err)
	n.d.Await("table "+table+" to be strong", func() bool { return n.Record(table).Strong != nil })
	n.AwaitActive(table)
	for _, region := range regions {
		n.d.At(region).AwaitActive(n.qualified(table))
	}
}

func createReplicas(regions ...string) (updates []types.ReplicationGroupUpdate) {
	for _, region := range regions {
		updates = append(updates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &region}})
	}
	return updates
}

// Put writes items with BatchWriteItem.
func (n *Node) Put(table string, items ...Item) {
	n.d.t.Helper()
	var pending []types.WriteRequest
	for len(items)+len(pending) > 0 {
		for ; len(items) > 0 && len(pending) < 25; items = items[1:] {
			pending = append(pending, types.WriteRequest{PutRequest: &types.PutRequest{Item: items[0]}})
		}
		out, err := n.Client.BatchWriteItem(n.d.t.Context(), &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{table: pending}})
		n.d.must(err)
		pending = out.UnprocessedItems[table]
	}
}

// Scan returns all items of a table, read consistently.
func (n *Node) Scan(table string) (items []Item) {
	n.d.t.Helper()
	pages := dynamodb.NewScanPaginator(n.Client, &dynamodb.ScanInput{TableName: &table, ConsistentRead: aws.Bool(true)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(n.d.t.Context())
		n.d.must(err)
		items = append(items, page.Items...)
	}
	return items
}
