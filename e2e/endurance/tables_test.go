package endurance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
)

const (
	globalTable, mergingTable, strongTable = "global", "merging", "strong"
	// crowdTable is a small global table, which is compared in all regions after every fault.
	crowdTable = "crowd"
	// index is a GSI on the attribute n.
	index = "numbers"
)

// table is a table with a GSI, a stream and TTL, and what the test has observed of it.
type table struct {
	name string
	// home is the region that has its trigger and its point-in-time recovery.
	home      int
	function  *function
	writes    *check.Kept
	latencies latencies
}

func newTables(t *testing.T) (tables []*table) {
	for home, name := range []string{globalTable, mergingTable, strongTable} {
		tables = append(tables, &table{name: name, home: home, function: newFunction(t), writes: check.NewKept()})
	}
	return tables
}

// request repeats an operation until it succeeds.
func (d *deployment) request(ctx context.Context, region int, operation, body string, out any) error {
	return eventually(ctx, func() error {
		_, err := d.call(ctx, region, operation, body, out)
		return err
	})
}

func (r *run) createTables(ctx context.Context) error {
	for _, t := range r.tables {
		if err := r.createTable(ctx, t); err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
	}
	return sdk.GlobalTable(ctx, r.Regions, crowdTable)
}

func (r *run) createTable(ctx context.Context, t *table) error {
	tags := ""
	if t.name == mergingTable {
		tags = `, "Tags": ` + traffic.MergeTags()
	}
	err := r.request(ctx, 0, "CreateTable", fmt.Sprintf(`{"TableName": %q, "BillingMode": "PAY_PER_REQUEST",
		"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
		"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}, {"AttributeName": "n", "AttributeType": "N"}],
		"StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"},
		"GlobalSecondaryIndexes": [{"IndexName": %q, "KeySchema": [{"AttributeName": "n", "KeyType": "HASH"}], "Projection": {"ProjectionType": "ALL"}}]%s}`,
		t.name, index, tags), nil)
	if err := errors.Join(err, sdk.AwaitActive(ctx, sdk.Client(r.Regions[0]), t.name, 0)); err != nil {
		return err
	}
	if t.name == strongTable {
		err = sdk.AddStrongReplicas(ctx, r.Regions, t.name)
	} else if err = sdk.AddReplicas(ctx, r.Regions, t.name); err == nil {
		err = r.enableTTL(ctx, t.name)
	}
	if err != nil {
		return err
	}
	return errors.Join(
		r.request(ctx, t.home, "UpdateContinuousBackups", fmt.Sprintf(`{"TableName": %q,
			"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": true, "RecoveryPeriodInDays": 1}}`, t.name), nil),
		execute(ctx, r.Regions[t.home].Nodes[0], "trigger", "create", "--table", t.name, "--function", t.name,
			"--starting-position", "TRIM_HORIZON", "--batching-window", "1s"))
}

func (r *run) enableTTL(ctx context.Context, table string) error {
	return r.request(ctx, 0, "UpdateTimeToLive",
		fmt.Sprintf(`{"TableName": %q, "TimeToLiveSpecification": {"Enabled": true, "AttributeName": %q}}`, table, traffic.MergeExpiry), nil)
}

// extendStrongTable enables transactions and TTL.
func (r *run) extendStrongTable(ctx context.Context) error {
	var out struct{ Table struct{ TableArn string } }
	if err := r.request(ctx, 0, "DescribeTable", fmt.Sprintf(`{"TableName": %q}`, strongTable), &out); err != nil {
		return err
	}
	if err := r.request(ctx, 0, "TagResource", fmt.Sprintf(`{"ResourceArn": %q, "Tags": %s}`, out.Table.TableArn, traffic.StrongExtensionsTags), nil); err != nil {
		return err
	}
	return r.enableTTL(ctx, strongTable)
}

// item has the attribute types that the workloads use.
type item map[string]value

type value struct {
	S, N string
	L    []value
}

// number returns the attribute n of a writer's item, or 0 if there is no item.
func (i item) number() int {
	n, _ := strconv.Atoi(i["n"].N)
	return n
}

// digest returns the attribute n and a checksum of all attributes, or "" if there is no item.
func (i item) digest() string {
	if len(i) == 0 {
		return ""
	}
	sum := crc32.NewIEEE()
	for _, name := range slices.Sorted(maps.Keys(i)) {
		fmt.Fprintln(sum, name, i[name].S, i[name].N, i[name].L)
	}
	return fmt.Sprintf("%s/%08x", i["n"].N, sum.Sum32())
}

// contents is the result of a scan.
type contents struct {
	// digests has all items, and indexed those that have the attribute n.
	digests, indexed map[string]string
	numbers          map[string]int
	// expiring counts the items with a TTL, and bytes the payloads.
	expiring, bytes int
}

// scan reads a table, or an index if the name is TABLE/INDEX.
func (d *deployment) scan(ctx context.Context, region int, name string) (contents, error) {
	c := contents{digests: map[string]string{}, indexed: map[string]string{}, numbers: map[string]int{}}
	table, index, isIndex := strings.Cut(name, "/")
	body := fmt.Sprintf(`{"TableName": %q, "ConsistentRead": true`, table)
	if isIndex {
		body = fmt.Sprintf(`{"TableName": %q, "IndexName": %q`, table, index)
	}
	for start := ""; ; {
		var page struct {
			Items            []item
			LastEvaluatedKey json.RawMessage
		}
		if err := d.request(ctx, region, "Scan", body+start+"}", &page); err != nil {
			return c, err
		}
		for _, i := range page.Items {
			if err := c.add(i); err != nil {
				return c, fmt.Errorf("scan of %s in %s: %w", name, d.Regions[region].Name, err)
			}
		}
		if page.LastEvaluatedKey == nil {
			return c, nil
		}
		start = `, "ExclusiveStartKey": ` + string(page.LastEvaluatedKey)
	}
}

func (c *contents) add(i item) error {
	key := i["id"].S
	if c.digests[key] != "" {
		return fmt.Errorf("%s is returned twice", key)
	}
	c.digests[key], c.numbers[key] = i.digest(), i.number()
	c.bytes += len(i["payload"].S)
	if i["n"].N != "" {
		c.indexed[key] = c.digests[key]
	}
	if i[traffic.MergeExpiry].N != "" {
		c.expiring++
	}
	return checkPayload(i)
}
