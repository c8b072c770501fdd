package released

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// documents is a table with an index, large enough to be flushed to the engine's tables and its value log.
type documents struct {
	*upgrade
	bodies map[string]string
}

func (u *upgrade) createDocuments(c *dynamodb.Client) documents {
	d := documents{u, map[string]string{}}
	key := func(name string) []types.KeySchemaElement {
		return []types.KeySchemaElement{{AttributeName: &name, KeyType: types.KeyTypeHash}}
	}
	_, err := c.CreateTable(u.ctx, &dynamodb.CreateTableInput{
		TableName: aws.String("documents"), BillingMode: types.BillingModePayPerRequest, KeySchema: key(sdk.PK),
		AttributeDefinitions: []types.AttributeDefinition{
			{AttributeName: aws.String(sdk.PK), AttributeType: types.ScalarAttributeTypeS}, {AttributeName: aws.String("owner"), AttributeType: types.ScalarAttributeTypeS},
		},
		GlobalSecondaryIndexes: []types.GlobalSecondaryIndex{{
			IndexName: aws.String("byOwner"), KeySchema: key("owner"), Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
		}},
	})
	must.Succeed(u.t, err)
	must.Succeed(u.t, sdk.AwaitActive(u.ctx, c, "documents", 0))
	return d
}

const batchSize = 25

// add writes batches of new documents.
func (d documents) add(c *dynamodb.Client, batches int) {
	for range batches {
		ids := make([]string, batchSize)
		for i := range ids {
			ids[i] = rand.Text()
		}
		d.write(c, ids, 0)
	}
}

// revise replaces, deletes and adds documents: enough for a flush to write an SSTable of its own.
func (d documents) revise(c *dynamodb.Client) {
	ids := slices.Collect(maps.Keys(d.bodies))
	for batch := range slices.Chunk(ids[:min(len(ids), 10*batchSize)], batchSize) {
		d.write(c, batch, 4)
	}
	d.add(c, 3)
}

// write deletes the first documents of a batch, and gives the others new bodies. The last is large.
func (d documents) write(c *dynamodb.Client, ids []string, deletions int) {
	var batch []types.WriteRequest
	for i, id := range ids {
		it := map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: id}}
		if i < deletions {
			delete(d.bodies, id)
			batch = append(batch, types.WriteRequest{DeleteRequest: &types.DeleteRequest{Key: it}})
			continue
		}
		repeats := 200
		if i == len(ids)-1 {
			repeats = 2000
		}
		d.bodies[id] = strings.Repeat(rand.Text(), repeats)
		it["owner"], it["body"] = &types.AttributeValueMemberS{Value: id[:1]}, &types.AttributeValueMemberS{Value: d.bodies[id]}
		batch = append(batch, types.WriteRequest{PutRequest: &types.PutRequest{Item: it}})
	}
	for unprocessed := map[string][]types.WriteRequest{"documents": batch}; len(unprocessed) > 0; {
		out, err := c.BatchWriteItem(d.ctx, &dynamodb.BatchWriteItemInput{RequestItems: unprocessed})
		must.Succeed(d.t, err)
		unprocessed = out.UnprocessedItems
	}
}

// check reads the index at every node of the first region. Such reads use the node's own files.
func (d documents) check() {
	for _, n := range d.Regions[0].Nodes {
		eventually(d.ctx, d.t, "the documents at "+n.Name(), func() error {
			got := map[string]string{}
			pages := dynamodb.NewScanPaginator(sdk.NodeClient(n), &dynamodb.ScanInput{TableName: aws.String("documents"), IndexName: aws.String("byOwner")})
			for pages.HasMorePages() {
				page, err := pages.NextPage(d.ctx)
				if err != nil {
					return err
				}
				for _, it := range page.Items {
					got[it[sdk.PK].(*types.AttributeValueMemberS).Value] = it["body"].(*types.AttributeValueMemberS).Value
				}
			}
			if !maps.Equal(got, d.bodies) {
				return fmt.Errorf("its %d items differ from the %d written", len(got), len(d.bodies))
			}
			return nil
		})
	}
}
