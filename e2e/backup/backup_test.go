// Package backup tests backups, point-in-time recovery, exports and imports with real processes:
// nodes are killed while jobs run, and the object store fails, is encrypted, or is a real S3 server.
package backup

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

func TestMain(m *testing.M) {
	objstoretest.SetDummyCredentials(func(name, value string) { _ = os.Setenv(name, value) })
	os.Exit(harness.Main(m))
}

const (
	archiveBucket = "backups"
	exportBucket  = "exports"
	// patience bounds each wait.
	patience = 2 * time.Minute
)

func await(t *testing.T, what string, ok func(context.Context) (bool, error)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must.Succeed(t, harness.Until(ctx, what, ok))
}

// s3Flags points nodes at an S3 server.
func s3Flags(endpoint string) []string {
	return []string{
		"--object-store", "s3://" + archiveBucket + "/test", "--object-store-buckets", exportBucket,
		"--object-store-endpoint", endpoint, "--object-store-path-style",
	}
}

type item = map[string]types.AttributeValue

// contents is a table's items by key.
type contents map[string]item

// randomItems returns items with size incompressible bytes each. Calls share their first keys.
func randomItems(count, size int) contents {
	items := contents{}
	for i := range count {
		key := fmt.Sprint("customer-", i)
		items[key] = randomItem(key, size)
	}
	return items
}

func randomItem(key string, size int) item {
	data := make([]byte, size)
	rand.Read(data)
	return item{sdk.PK: &types.AttributeValueMemberS{Value: key}, "data": &types.AttributeValueMemberB{Value: data}}
}

// client calls the API, and ends its test on an error.
type client struct {
	*dynamodb.Client
	t *testing.T
}

// newClient retries for as long as a failover can take.
func newClient(t *testing.T, r *local.Region) client {
	return client{sdk.Client(r, func(o *dynamodb.Options) { o.RetryMaxAttempts = 20 }), t}
}

func (c client) create(table string, items contents) {
	c.t.Helper()
	must.Succeed(c.t, sdk.CreateTable(c.t.Context(), c.Client, table))
	c.put(table, items)
}

func (c client) put(table string, items contents) {
	c.t.Helper()
	for batch := range slices.Chunk(slices.Collect(maps.Values(items)), 25) {
		pending := map[string][]types.WriteRequest{}
		for _, it := range batch {
			pending[table] = append(pending[table], types.WriteRequest{PutRequest: &types.PutRequest{Item: it}})
		}
		for len(pending) > 0 {
			out, err := c.BatchWriteItem(c.t.Context(), &dynamodb.BatchWriteItemInput{RequestItems: pending})
			must.Succeed(c.t, err)
			pending = out.UnprocessedItems
		}
	}
}

// expect waits for a table to be ACTIVE, and compares all its items.
func (c client) expect(table string, want contents) {
	c.t.Helper()
	await(c.t, table+" to be ACTIVE", func(ctx context.Context) (bool, error) {
		out, err := c.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &table})
		return err == nil && out.Table.TableStatus == types.TableStatusActive, err
	})
	var count int
	pages := dynamodb.NewScanPaginator(c, &dynamodb.ScanInput{TableName: &table, ConsistentRead: aws.Bool(true)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(c.t.Context())
		must.Succeed(c.t, err)
		for _, got := range page.Items {
			key := got[sdk.PK].(*types.AttributeValueMemberS).Value
			if !reflect.DeepEqual(got, want[key]) {
				c.t.Fatalf("%s has a wrong or unexpected item %s", table, key)
			}
			count++
		}
	}
	if count != len(want) {
		c.t.Fatalf("%s has %d items, want %d", table, count, len(want))
	}
}
