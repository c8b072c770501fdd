package released

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// poisonedItems is the attributes of items by the value of their key, "p".
type poisonedItems map[string]map[string]types.AttributeValue

// poisoned is a directory whose log has an entry that 78477bb cannot apply.
type poisoned struct {
	name    string
	regions int
	// items is what the table "trial" holds besides twenty small items.
	items poisonedItems
	// indexed is the number of items in the index "by-g", 0 if there is no such index.
	indexed int32
}

func repeatedString(s string, n int) types.AttributeValue {
	return &types.AttributeValueMemberS{Value: strings.Repeat(s, n)}
}

func poisonedDirectories() []poisoned {
	h, r := repeatedString("\x00", 2048), repeatedString("\x00", 1024)
	nulls := slices.Repeat([]types.AttributeValue{&types.AttributeValueMemberNULL{Value: true}}, 200_000)
	return []poisoned{
		{"index-key", 1, poisonedItems{"long": {"g": repeatedString("x", 2049)}, "poison": {"g": repeatedString("x", 20_000)}}, 21},
		{"backfill", 1, poisonedItems{"long": {"g": repeatedString("x", 20_000)}}, 20},
		{"nul-keys", 1, poisonedItems{"poison": {"a": h, "b": h, "c": h, "d": h, "e": r, "f": r, "g": r, "h": r}}, 21},
		{"lock", 1, poisonedItems{}, 0},
		{"conflict", 2, poisonedItems{strings.Repeat("k", 2048): {"g": repeatedString("newer", 1)}}, 0},
		{"list-append", 1, poisonedItems{"list": {"l": &types.AttributeValueMemberL{Value: nulls}}}, 0},
	}
}

// A poisoned directory starts, directly or after recover, with all acknowledged writes.
func TestPoisonedDirectories(t *testing.T) {
	t.Parallel()
	for _, p := range poisonedDirectories() {
		for i := range 20 {
			p.items[fmt.Sprint(i)] = map[string]types.AttributeValue{"g": repeatedString("short", 1)}
		}
		t.Run(p.name+"/start", func(t *testing.T) { p.run(t, false) })
		if !testing.Short() || p.name == "index-key" || p.name == "lock" {
			t.Run(p.name+"/recover", func(t *testing.T) { p.run(t, true) })
		}
	}
}

func (p poisoned) run(t *testing.T, recoverFirst bool) {
	t.Parallel()
	ctx := deadline(t)
	dir := harness.Dir(t)
	unpack(t, filepath.Join("testdata", "78477bb-poisoned-"+p.name+".tar.gz"), dir)
	if recoverFirst {
		recovery := harness.Run(t, "recover", "recover", "--data-dir", filepath.Join(dir, "us"), "--yes")
		if err := recovery.Wait(ctx); err != nil {
			t.Fatalf("%v:\n%s", err, recovery.Output())
		}
	}
	d := harness.Start(t, local.Options{
		Regions: p.regions, Nodes: 1,
		Dir: func(region, node string) string { return filepath.Join(dir, perRegion(region, node)) },
	})
	for _, r := range d.Regions {
		p.await(ctx, t, r, p.items, p.indexed)
	}
	// The long key is the one that the interrupted transaction has locked.
	client := sdk.Client(d.Regions[0])
	for _, key := range append(slices.Collect(maps.Keys(p.items)), strings.Repeat("k", 2048)) {
		must.Succeed(t, harness.Until(ctx, "a deletion", func(ctx context.Context) (bool, error) {
			_, err := client.DeleteItem(ctx, &dynamodb.DeleteItemInput{
				TableName: aws.String("trial"), Key: map[string]types.AttributeValue{"p": repeatedString(key, 1)},
			})
			return err == nil, err
		}))
	}
	for _, r := range d.Regions {
		p.await(ctx, t, r, poisonedItems{}, 0)
	}
}

// await waits until a region has exactly these items, and so many of them in the index.
func (p poisoned) await(ctx context.Context, t *testing.T, r *local.Region, want poisonedItems, indexed int32) {
	t.Helper()
	client := sdk.Client(r)
	must.Succeed(t, harness.Until(ctx, fmt.Sprint(len(want), " items in ", r.Name), func(ctx context.Context) (bool, error) {
		got := poisonedItems{}
		pages := dynamodb.NewScanPaginator(client, &dynamodb.ScanInput{TableName: aws.String("trial"), ConsistentRead: aws.Bool(true)})
		for pages.HasMorePages() {
			page, err := pages.NextPage(ctx)
			if err != nil {
				return false, err
			}
			for _, it := range page.Items {
				got[it["p"].(*types.AttributeValueMemberS).Value] = it
				delete(it, "p")
			}
		}
		return reflect.DeepEqual(got, want), nil
	}))
	if p.indexed == 0 {
		return
	}
	must.Succeed(t, harness.Until(ctx, fmt.Sprint(indexed, " items in the index"), func(ctx context.Context) (bool, error) {
		out, err := client.Scan(ctx, &dynamodb.ScanInput{TableName: aws.String("trial"), IndexName: aws.String("by-g")})
		return err == nil && out.Count == indexed, err
	}))
	verify := harness.Run(t, "verify", "index", "verify", "trial", "--endpoint", "http://"+r.Nodes[0].Operations)
	if err := verify.Wait(ctx); err != nil || !strings.Contains(verify.Output(), "no differences") {
		t.Errorf("index verify: %v:\n%s", err, verify.Output())
	}
}
