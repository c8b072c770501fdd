package released

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// contents is what a directory of 78477bb or later holds. testdata/README.md describes the fields.
type contents struct {
	Items        map[string][]map[string]any
	Deleted      map[string][]struct{ PK, SK struct{ S, N string } }
	Unanswered   [][][2]any
	Descriptions map[string]map[string]map[string]any
}

// Directories with indexes, streams, TTL, policies, transactions in flight, encryption, and
// global and strong tables open whole, split and take writes.
func TestFeaturesOpen(t *testing.T) {
	t.Parallel()
	for archive, start := range map[string]func(t *testing.T, dir string) []*local.Region{
		"78477bb-dev":    startDev,
		"78477bb-killed": func(t *testing.T, dir string) []*local.Region { return serve(t, dir, local.Options{}) },
		"78477bb-regions": func(t *testing.T, dir string) []*local.Region {
			return serve(t, dir, local.Options{Regions: 3, Nodes: 1})
		},
		"78477bb-encrypted": func(t *testing.T, dir string) []*local.Region {
			return serve(t, dir, local.Options{Nodes: 1, Args: []string{"--encryption-key-file", filepath.Join(dir, "test-key")}})
		},
	} {
		t.Run(archive, func(t *testing.T) {
			t.Parallel()
			var want contents
			dir := load(t, archive, &want)
			if len(want.Items["orders"]) < 85 {
				t.Fatalf("only %d items are recorded", len(want.Items["orders"]))
			}
			regions := start(t, dir)
			ctx := deadline(t)
			for _, r := range regions {
				want.await(ctx, t, r)
			}
			// Transactions that end before the cluster version rises hold a split back for ten minutes.
			if len(want.Unanswered) == 0 {
				want.splitsWhole(ctx, t, regions)
			}
			for table := range want.Items {
				writeTo(ctx, t, regions, table)
			}
			peersAgree(ctx, t, regions[0])
		})
	}
}

// load unpacks an archive into a new directory, and decodes its record.
func load(t *testing.T, archive string, record any) (dir string) {
	t.Helper()
	dir = harness.Dir(t)
	unpack(t, filepath.Join("testdata", archive+".tar.gz"), dir)
	readRecord(t, archive, record)
	return dir
}

// serve starts the nodes of an unpacked archive.
func serve(t *testing.T, dir string, o local.Options) []*local.Region {
	o.Dir = func(region, node string) string { return filepath.Join(dir, perNode(region, node)) }
	return harness.Start(t, o).Regions
}

func startDev(t *testing.T, dir string) []*local.Region {
	port := fmt.Sprint(harness.ClaimPorts(t).Next(t))
	harness.Run(t, "dev", "dev", "--port", port, "--data", filepath.Join(dir, "dev"))
	node := &local.Node{Region: "us-east-1", API: "127.0.0.1:" + port, Operations: "127.0.0.1:" + port}
	return []*local.Region{{Name: "us-east-1", Nodes: []*local.Node{node}}}
}

func eventually(ctx context.Context, t *testing.T, what string, check func() error) {
	t.Helper()
	var last error
	must.Succeed(t, harness.Until(ctx, what, func(context.Context) (bool, error) {
		// The deadline's own error would hide the reason.
		if err := check(); err == nil || last == nil || ctx.Err() == nil {
			last = err
		}
		return last == nil, last
	}))
}

// await waits until a region has the recorded items and descriptions, and reports their counts.
func (c *contents) await(ctx context.Context, t *testing.T, r *local.Region) {
	t.Helper()
	if len(c.Items["orders"]) == 0 || len(c.indexes("orders")) == 0 {
		t.Fatal("the record lacks the items or indexes of orders")
	}
	client := sdk.Client(r)
	eventually(ctx, t, "the items in "+r.Name, func() error { return c.checkItems(ctx, client) })
	for table := range c.Items {
		eventually(ctx, t, "the description of "+table, func() error { return c.checkDescription(ctx, r, table) })
		awaitItemCounts(ctx, t, r, table)
	}
}

// writeIndexed puts an item into every table, waits for it in the indexes, and returns it.
func (c *contents) writeIndexed(ctx context.Context, t *testing.T, r *local.Region) map[string]any {
	t.Helper()
	client := sdk.Client(r)
	it := primaryKey("new", "1")
	it["g"], it["rank"] = it["pk"], it["sk"]
	for table := range c.Items {
		_, err := client.PutItem(ctx, &dynamodb.PutItemInput{TableName: &table, Item: it})
		must.Succeed(t, err)
		c.Items[table] = append(c.Items[table], plainMap(it))
	}
	eventually(ctx, t, "the new items", func() error { return c.checkItems(ctx, client) })
	return plainMap(it)
}

func primaryKey(pk, sk string) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: pk}, "sk": &types.AttributeValueMemberN{Value: sk}}
}

func firstKey(pk string) map[string]types.AttributeValue { return primaryKey(pk, "0") }

func (c *contents) checkItems(ctx context.Context, client *dynamodb.Client) error {
	want, got := map[string]items{}, map[string]items{}
	for table, list := range c.Items {
		want[table] = itemsOf(list)
		var err error
		if got[table], err = scanAll(ctx, client, &dynamodb.ScanInput{TableName: &table, ConsistentRead: aws.Bool(true)}); err != nil {
			return err
		}
	}
	// An unanswered transaction is there whole or not at all, so its first item decides.
	for _, writes := range c.Unanswered {
		if first := writes[0]; got[first[0].(string)][keyOf(first[1].(map[string]any))] != nil {
			for _, w := range writes {
				want[w[0].(string)].add(w[1].(map[string]any))
			}
		}
	}
	if err := compare("items", want, got); err != nil {
		return err
	}
	for table := range c.Items {
		for _, key := range c.Deleted[table] {
			out, err := client.GetItem(ctx, &dynamodb.GetItemInput{TableName: &table, Key: primaryKey(key.PK.S, key.SK.N), ConsistentRead: aws.Bool(true)})
			if err != nil {
				return err
			}
			if len(out.Item) > 0 {
				return fmt.Errorf("%s has the deleted item %v", table, plainMap(out.Item))
			}
		}
		if err := checkIndexes(ctx, client, table, want[table], c.indexes(table)); err != nil {
			return err
		}
	}
	return nil
}

// index describes a local or global secondary index.
type index struct {
	IndexName  string
	KeySchema  [2]struct{ AttributeName string }
	Projection types.Projection
}

// indexes returns the indexes in a table's recorded description.
func (c *contents) indexes(table string) []index {
	var described struct{ LocalSecondaryIndexes, GlobalSecondaryIndexes []index }
	text, _ := json.Marshal(c.Descriptions["us-east-1"][table]["table"])
	if err := json.Unmarshal(text, &described); err != nil {
		panic(err)
	}
	return append(described.LocalSecondaryIndexes, described.GlobalSecondaryIndexes...)
}

// project returns what the index holds of a table's items.
func (x index) project(all items) items {
	hashKey, rangeKey := x.KeySchema[0].AttributeName, x.KeySchema[1].AttributeName
	projected := append([]string{"pk", "sk", hashKey, rangeKey}, x.Projection.NonKeyAttributes...)
	entries := items{}
	for _, it := range all {
		if it[hashKey] == nil || it[rangeKey] == nil {
			continue
		}
		entry := maps.Clone(it)
		if x.Projection.ProjectionType != types.ProjectionTypeAll {
			maps.DeleteFunc(entry, func(name string, _ any) bool { return !slices.Contains(projected, name) })
		}
		entries.add(entry)
	}
	return entries
}

func checkIndexes(ctx context.Context, client *dynamodb.Client, table string, want items, indexes []index) error {
	for _, x := range indexes {
		got, err := scanAll(ctx, client, &dynamodb.ScanInput{TableName: &table, IndexName: &x.IndexName})
		if err != nil {
			return err
		}
		if err := compare("index "+x.IndexName+" of "+table, x.project(want), got); err != nil {
			return err
		}
	}
	return nil
}

func (c *contents) checkDescription(ctx context.Context, r *local.Region, table string) error {
	want := c.Descriptions[r.Name][table]
	described := want["table"].(map[string]any)
	if want["vectors"] != nil {
		described["VectorIndexes"] = want["vectors"]
	}
	// 78477bb listed these as they were sent. DynamoDB sorts them by name.
	slices.SortFunc(described["AttributeDefinitions"].([]any), func(a, b any) int {
		return strings.Compare(a.(map[string]any)["AttributeName"].(string), b.(map[string]any)["AttributeName"].(string))
	})
	byName, byARN := fmt.Sprintf(`{"TableName":%q}`, table), fmt.Sprintf(`{"ResourceArn":%q}`, described["TableArn"])
	for part, call := range map[string]describeCall{
		"table":  {"DynamoDB_20120810.DescribeTable", byName, "Table"},
		"ttl":    {"DynamoDB_20120810.DescribeTimeToLive", byName, ""},
		"tags":   {"DynamoDB_20120810.ListTagsOfResource", byARN, "Tags"},
		"policy": {"DynamoDB_20120810.GetResourcePolicy", byARN, ""},
		"stream": {"DynamoDBStreams_20120810.DescribeStream", fmt.Sprintf(`{"StreamArn":%q}`, described["LatestStreamArn"]), "StreamDescription"},
	} {
		if want[part] == nil {
			continue
		}
		if err := call.check(ctx, r, want[part]); err != nil {
			return err
		}
	}
	return nil
}

var dummyKeys = aws.Credentials{AccessKeyID: "test", SecretAccessKey: "test"}

// describeCall is a request, and the member of its response that was recorded, or "" for all of it.
type describeCall struct{ target, body, member string }

func (c describeCall) send(ctx context.Context, r *local.Region) (any, error) {
	endpoint := dynamo.Endpoint{URL: r.Nodes[0].Endpoint(), Region: r.Name, Client: http.DefaultClient, Credentials: dummyKeys}
	status, body, err := endpoint.Call(ctx, c.target, c.body)
	if err != nil {
		return nil, err
	}
	return decode(status, body, c.member)
}

func (c describeCall) check(ctx context.Context, r *local.Region, want any, options ...cmp.Option) error {
	got, err := c.send(ctx, r)
	if err != nil {
		return err
	}
	// awaitItemCounts checks the counts. Sizes and shards vary, and the SDK that made the record does not know the last two.
	unrecorded := ignore("ItemCount", "TableSizeBytes", "IndexSizeBytes", "Shards", "TableThroughputModeSummary", "DisassociationProtectionEnabled")
	return compare(c.target+" in "+r.Name, want, got, append(options, unrecorded)...)
}

// decode returns a member of a successful JSON response, or all of it for "".
func decode(status int, body []byte, member string) (any, error) {
	if status != http.StatusOK {
		return nil, fmt.Errorf("status %d: %s", status, body)
	}
	var response map[string]any
	err := json.Unmarshal(body, &response)
	if member == "" {
		return response, err
	}
	return response[member], err
}

func ignore(members ...string) cmp.Option {
	return cmpopts.IgnoreMapEntries(func(name string, _ any) bool { return slices.Contains(members, name) })
}

func compare(what string, want, got any, options ...cmp.Option) error {
	// cmp is slow on large values, so it runs only if there is a difference.
	if reflect.DeepEqual(want, got) {
		return nil
	}
	if diff := cmp.Diff(want, got, options...); diff != "" {
		return fmt.Errorf("%s (-recorded +found):\n%.4000s", what, diff)
	}
	return nil
}
