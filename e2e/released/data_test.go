package released

import (
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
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
)

func TestMain(m *testing.M) {
	// The nodes inherit this.
	if err := os.Setenv("AWS_EC2_METADATA_DISABLED", "true"); err != nil {
		panic(err)
	}
	os.Exit(harness.Main(m))
}

// deadline returns a context that ends a test that hangs. It is far longer than a slow machine needs.
func deadline(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// All data that a released version has written is intact, and can be split and written to.
func TestDataOpens(t *testing.T) {
	t.Parallel()
	for _, archive := range []struct {
		name           string
		regions, nodes int
		dir            func(region, node string) string
	}{
		{"07ee965", 1, 3, perNode},
		{"07ee965-killed", 1, 3, perNode},
		{"07ee965-two-regions", 2, 1, perRegion},
	} {
		t.Run(archive.name, func(t *testing.T) {
			t.Parallel()
			dir := harness.Dir(t)
			unpack(t, filepath.Join("testdata", archive.name+".tar.gz"), dir)
			d := harness.Start(t, local.Options{
				Regions: archive.regions, Nodes: archive.nodes,
				Dir: func(region, node string) string { return filepath.Join(dir, archive.dir(region, node)) },
			})
			ctx := deadline(t)
			want := recorded(t, archive.name)
			for _, r := range d.Regions {
				awaitItems(ctx, t, r, want)
				awaitItemCounts(ctx, t, r, "types")
			}
			split(ctx, t, d.Regions[0], "types")
			awaitItems(ctx, t, d.Regions[0], want)
			writeOn(ctx, t, d)
			peersAgree(ctx, t, d.Regions[0])
		})
	}
}

func perNode(region, node string) string { return region + "-" + node }
func perRegion(region, _ string) string  { return region[:2] }

// items is a table's items by their keys, in DynamoDB's JSON.
type items map[string]map[string]any

func (l items) add(it map[string]any) { l[keyOf(it)] = it }

func itemsOf(list []map[string]any) items {
	all := items{}
	for _, it := range list {
		all.add(it)
	}
	return all
}

func keyOf(it map[string]any) string {
	key, _ := json.Marshal([]any{it["pk"], it["sk"]})
	return string(key)
}

// readRecord decodes the file that says what an archive holds.
func readRecord(t *testing.T, archive string, into any) {
	t.Helper()
	f, err := os.Open(filepath.Join("testdata", archive+".json.gz"))
	must.Succeed(t, err)
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	must.Succeed(t, err)
	must.Succeed(t, json.NewDecoder(unzipped).Decode(into))
}

// recorded is what the version that wrote an archive found in it.
func recorded(t *testing.T, archive string) items {
	t.Helper()
	var tables map[string][]map[string]any
	readRecord(t, archive, &tables)
	list := itemsOf(tables["types"])
	if len(list) < 90 {
		t.Fatalf("%s records %d items only", archive, len(list))
	}
	return list
}

// awaitItems waits until a region holds the items, and no others: one that was
// behind another catches up first.
func awaitItems(ctx context.Context, t *testing.T, r *local.Region, want items) {
	t.Helper()
	client := sdk.Client(r)
	eventually(ctx, t, "the items in "+r.Name, func() error {
		got, err := scan(ctx, client)
		if err != nil {
			return err
		}
		return compare("items", want, got)
	})
}

func scan(ctx context.Context, c *dynamodb.Client) (items, error) {
	return scanAll(ctx, c, &dynamodb.ScanInput{TableName: aws.String("types"), ConsistentRead: aws.Bool(true)})
}

func scanAll(ctx context.Context, c *dynamodb.Client, in *dynamodb.ScanInput) (items, error) {
	found := items{}
	pages := dynamodb.NewScanPaginator(c, in)
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, it := range page.Items {
			found.add(plainMap(it))
		}
	}
	return found, nil
}

func plainMap(m map[string]types.AttributeValue) map[string]any {
	plain := map[string]any{}
	for name, v := range m {
		plain[name] = plainValue(v)
	}
	return plain
}

// plainValue is a value as the records have it.
func plainValue(v types.AttributeValue) map[string]any {
	switch v := v.(type) {
	case *types.AttributeValueMemberS:
		return map[string]any{"S": v.Value}
	case *types.AttributeValueMemberN:
		return map[string]any{"N": v.Value}
	case *types.AttributeValueMemberB:
		return map[string]any{"B": plainBytes(v.Value)}
	case *types.AttributeValueMemberBOOL:
		return map[string]any{"BOOL": v.Value}
	case *types.AttributeValueMemberNULL:
		return map[string]any{"NULL": v.Value}
	case *types.AttributeValueMemberSS:
		return map[string]any{"SS": sorted(v.Value)}
	case *types.AttributeValueMemberNS:
		return map[string]any{"NS": sorted(v.Value)}
	case *types.AttributeValueMemberBS:
		texts := make([]string, len(v.Value))
		for i, b := range v.Value {
			texts[i] = plainBytes(b)
		}
		return map[string]any{"BS": sorted(texts)}
	case *types.AttributeValueMemberL:
		list := make([]any, len(v.Value))
		for i, e := range v.Value {
			list[i] = plainValue(e)
		}
		return map[string]any{"L": list}
	case *types.AttributeValueMemberM:
		return map[string]any{"M": plainMap(v.Value)}
	}
	return nil
}

func plainBytes(b []byte) string { return "b64:" + base64.StdEncoding.EncodeToString(b) }

func sorted(texts []string) []any {
	slices.Sort(texts)
	list := make([]any, len(texts))
	for i, text := range texts {
		list[i] = text
	}
	return list
}

// writeOn writes in each region and waits for it in all.
func writeOn(ctx context.Context, t *testing.T, d *local.Deployment) {
	t.Helper()
	writeTo(ctx, t, d.Regions, "types")
}

func writeTo(ctx context.Context, t *testing.T, regions []*local.Region, table string) {
	t.Helper()
	for _, from := range regions {
		key := primaryKey("written on in "+from.Name, "1")
		if _, err := sdk.Client(from).PutItem(ctx, &dynamodb.PutItemInput{TableName: &table, Item: key}); err != nil {
			t.Fatal(err)
		}
		for _, to := range regions {
			err := harness.Until(ctx, "a new item of "+from.Name+" in "+to.Name, func(ctx context.Context) (bool, error) {
				out, err := sdk.Client(to).GetItem(ctx, &dynamodb.GetItemInput{
					TableName: &table, Key: key, ConsistentRead: aws.Bool(true),
				})
				return err == nil && len(out.Item) > 0, err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}
