package integration

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage"
	stored "github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// quotaDelay lets all nodes and regions read a quota, and measure the use.
const quotaDelay = 8 * time.Second

func setQuotas(t *testing.T, n *processtest.Node, c caller, query string) {
	t.Helper()
	if status, text := n.Operate(operator, "POST /accounts/"+c.Account+"/quotas?"+query); status != http.StatusOK {
		t.Fatalf("set %s: %s", query, text)
	}
	time.Sleep(quotaDelay)
}

// quotaProblems returns the problems about quotas, with their tables.
func quotaProblems(t *testing.T, n *processtest.Node) (all string) {
	for _, p := range n.Status(t.Context()).Problems {
		if strings.HasPrefix(p.Code, "quota_") {
			all += fmt.Sprintln(p.Code, p.Subject.Kind, p.Tables)
		}
	}
	return all
}

func newQuotaTable(name string) string {
	return `{"TableName": "` + name + `", "BillingMode": "PAY_PER_REQUEST", "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
		"AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}]}`
}

func putBytes(table, key string, bytes int) string {
	return fmt.Sprintf(`{"TableName": %q, "Item": {"pk": {"S": %q}, "owner": {"S": %q}}}`, table, key, strings.Repeat("x", bytes))
}

func withOwnerIndex(in *dynamodb.CreateTableInput) {
	in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: new("owner"), AttributeType: types.ScalarAttributeTypeS})
	in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
		IndexName: new("owners"), KeySchema: []types.KeySchemaElement{{AttributeName: new("owner"), KeyType: types.KeyTypeHash}},
		Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
	}}
}

// beginLoad creates a table as a restore does.
func beginLoad(t *testing.T, n *processtest.Node, c caller, name string, state catalog.Loading, bytes int64) (*catalog.Table, error) {
	table := schema.Table{Name: schema.QualifiedName(c.Account, name), Partition: schema.KeyAttribute{Name: "pk", Kind: stored.S}, BillingMode: schema.PayPerRequest}
	state.Job = name
	return restore.NewLoader(n.Node()).Create(t.Context(), table, state, bytes)
}

func scrapeOf(t *testing.T, n *processtest.Node) string {
	_, text := n.Operate(operator, "GET /metrics")
	return text
}

// hasSeries checks that one line of a scrape has all the texts.
func hasSeries(t *testing.T, scrape string, want ...string) {
	t.Helper()
	for line := range strings.Lines(scrape) {
		if !slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(line, w) }) {
			return
		}
	}
	t.Errorf("no series has %q", want)
}

func TestQuotasOfTablesAndPartitions(t *testing.T) {
	t.Parallel()
	accounts := processtest.WithAccounts(t)
	o := processtest.Options{Regions: map[string]int{"eu": 3}, Configure: func(c *process.Config) {
		accounts(c)
		c.Node.AutoSplit.PartitionBytes = 20_000
	}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		shop, bank := n.CreateAccount("shop"), n.CreateAccount("bank")
		setQuotas(t, n, shop, "tables=2&partitions=-1")
		n.As(shop).CreateTable("orders")
		answers := loop.Map([]int{0, 1, 2, 3, 4, 5}, func(i int) string {
			_, text := d.At(d.NodesOf("eu")[i%3]).Call(shop, "CreateTable", newQuotaTable(fmt.Sprint("race", i)))
			return text
		})
		refused := slices.DeleteFunc(answers, func(text string) bool { return strings.Contains(text, "TableDescription") })
		if len(refused) != 5 {
			t.Fatalf("%d of 6 concurrent requests for the last table were refused", len(refused))
		}
		for _, text := range refused {
			contains(t, text, "LimitExceededException", "its quota of tables is 2", "An operator can raise")
		}
		expect(t, n, shop, "CreateTable", newQuotaTable("orders"), "ResourceInUseException")
		n.As(bank).CreateTable("orders")

		setQuotas(t, n, shop, "tables=10&partitions=5")
		expect(t, n, shop, "CreateTable", newQuotaTable("third"), "LimitExceededException", "would have 6 partitions", "quota of partitions is 5")
		contains(t, quotaProblems(t, n), "quota_near partitions")
		for i := range 200 {
			n.As(shop).Put("orders", processtest.Item{"pk": processtest.S(fmt.Sprint(i)), "owner": processtest.S(strings.Repeat("x", 300))})
		}
		time.Sleep(time.Minute)
		if got := len(n.As(shop).Record("orders").Partitions); got != 3 {
			t.Errorf("the table has %d partitions, with a quota for 3", got)
		}
		contains(t, quotaProblems(t, n), "quota_reached partitions")
		d.Await("the status to explain the wait", func() bool {
			return strings.Contains(fmt.Sprint(n.Status(t.Context()).Oversized), "the account has reached its quota of partitions")
		})
		expect(t, n, shop, "DescribeLimits", `{}`, `"partitions":{"Limit":5,"Used":5}`, `"tables":{"Limit":10,"Used":2}`)

		setQuotas(t, n, shop, "partitions=20")
		d.Await("the split", func() bool { return len(n.As(shop).Record("orders").Partitions) > 3 })
		_, err := beginLoad(t, n, shop, "large", catalog.Loading{}, 200_000)
		contains(t, err, "quota of partitions is 20")
		_, err = beginLoad(t, n, shop, "large", catalog.Loading{IgnoreQuotas: true}, 200_000)
		must.Succeed(t, err)
	})
}

func TestQuotaOfBytes(t *testing.T) {
	withTeams(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment, shop, bank caller) {
		eu, us := d.At("eu"), d.At("us")
		setQuotas(t, eu, shop, "bytes=10000")
		eu.As(shop).CreateTable("orders", withOwnerIndex)
		eu.As(shop).CreateTable("global")
		eu.As(shop).AddReplicas("global", "us")
		us.As(shop).CreateTable("later")
		eu.As(bank).CreateTable("orders")
		committed := `{"ClientRequestToken": "once", "TransactItems": [{"Put": ` + putBytes("orders", "a", 2000) + `}]}`
		expect(t, eu, shop, "TransactWriteItems", committed)
		time.Sleep(quotaDelay)
		if got := quotaProblems(t, eu); got != "" {
			t.Errorf("at 40%%: %s", got)
		}
		expect(t, eu, shop, "PutItem", putBytes("orders", "b", 2000))
		time.Sleep(quotaDelay)
		contains(t, quotaProblems(t, eu), fmt.Sprintf("quota_near bytes [%s:global %[1]s:orders]", shop.Account))
		loading := must.Get(beginLoad(t, eu, shop, "restored", catalog.Loading{}, 0))
		writer := must.Get(restore.NewLoader(eu.Node()).NewWriter(t.Context(), loading.ID))
		defer writer.Close()
		expect(t, eu, shop, "PutItem", putBytes("orders", "c", 2000))
		time.Sleep(3 * time.Second)

		contains(t, quotaProblems(t, eu), "quota_reached bytes")
		hasSeries(t, scrapeOf(t, eu), "roundtable_account_quota_used", shop.Account, `quota="bytes"`, "} 120")
		for target, body := range map[string]string{
			"PutItem":            putBytes("orders", "d", 1),
			"UpdateItem":         get("orders"),
			"ExecuteStatement":   `{"Statement": "INSERT INTO orders VALUE {'pk': 'd'}"}`,
			"BatchWriteItem":     `{"RequestItems": {"orders": [{"DeleteRequest": {"Key": {"pk": {"S": "a"}}}}, {"PutRequest": {"Item": {"pk": {"S": "d"}}}}]}}`,
			"TransactWriteItems": strings.Replace(committed, "once", "other", 1),
		} {
			expect(t, eu, shop, target, body, "ItemCollectionSizeLimitExceededException", "quota of 10,000 stored bytes in region eu")
		}
		expect(t, eu, shop, "UpdateTable", `{"TableName": "orders", "AttributeDefinitions": [{"AttributeName": "x", "AttributeType": "S"}], "GlobalSecondaryIndexUpdates":
			[{"Create": {"IndexName": "more", "KeySchema": [{"AttributeName": "x", "KeyType": "HASH"}], "Projection": {"ProjectionType": "ALL"}}}]}`, "LimitExceededException", "stored bytes")
		expect(t, us, shop, "UpdateTable", `{"TableName": "later", "ReplicaUpdates": [{"Create": {"RegionName": "eu"}}]}`, "LimitExceededException", "stored bytes in region eu")
		if _, err := beginLoad(t, eu, shop, "second", catalog.Loading{}, 0); storage.KindOf(err) != storage.LimitExceeded {
			t.Errorf("a new load: %v", err)
		}
		must.Succeed(t, writer.Put(t.Context(), []byte("never sent"), nil))
		if err := writer.Flush(t.Context()); storage.KindOf(err) != storage.LimitExceeded || !restore.Permanent(err) {
			t.Errorf("a running load: %v", err)
		}

		expect(t, eu, shop, "TransactWriteItems", committed)
		expect(t, eu, shop, "GetItem", get("orders"), "xxx")
		expect(t, eu, bank, "PutItem", putBytes("orders", "a", 20_000))
		expect(t, us, shop, "PutItem", putBytes("global", "a", 5))
		time.Sleep(quotaDelay)
		expect(t, eu, shop, "GetItem", get("global"), "xxxxx")

		expect(t, eu, shop, "DeleteItem", get("orders"))
		expect(t, eu, shop, "BatchWriteItem", `{"RequestItems": {"orders": [{"DeleteRequest": {"Key": {"pk": {"S": "b"}}}}]}}`)
		expect(t, eu, shop, "TransactWriteItems", `{"TransactItems": [{"Delete": {"TableName": "orders", "Key": {"pk": {"S": "c"}}}},
			{"ConditionCheck": {"TableName": "orders", "Key": {"pk": {"S": "z"}}, "ConditionExpression": "attribute_not_exists(pk)"}}]}`)
		time.Sleep(3 * time.Second)
		expect(t, eu, shop, "PutItem", putBytes("orders", "d", 1))
		if got := quotaProblems(t, eu); got != "" {
			t.Errorf("after the deletions: %s", got)
		}

		setQuotas(t, eu, shop, "tables=2")
		expect(t, us, shop, "UpdateTable", `{"TableName": "later", "ReplicaUpdates": [{"Create": {"RegionName": "eu"}}]}`, "LimitExceededException", "quota of tables is 2")
	})
}

// With five nodes, some do not hold the item's partition.
func TestQuotasCountStreamsAndDeletedTables(t *testing.T) {
	withTeams(t, processtest.Options{Regions: map[string]int{"eu": 5}}, func(t *testing.T, d *processtest.Deployment, shop, _ caller) {
		n := d.At("eu")
		everywhere := func(target, body string, want ...string) {
			t.Helper()
			time.Sleep(35 * time.Second)
			for _, id := range d.NodesOf("eu") {
				expect(t, d.At(id), shop, target, body, want...)
			}
		}
		n.As(shop).CreateTable("plain")
		n.As(shop).CreateTable("orders", func(in *dynamodb.CreateTableInput) {
			in.StreamSpecification = &types.StreamSpecification{StreamEnabled: new(true), StreamViewType: types.StreamViewTypeNewImage}
		})
		partitions := len(n.As(shop).Record("plain").Partitions) + len(n.As(shop).Record("orders").Partitions)
		for i := range 10 {
			expect(t, n, shop, "PutItem", putBytes("orders", "a", 2000+i))
		}
		setQuotas(t, n, shop, fmt.Sprint("bytes=10000&partitions=", partitions))
		put := putBytes("plain", "a", 1)
		everywhere("PutItem", put, "quota of 10,000 stored bytes", "roundtable purge")

		expect(t, n, shop, "DeleteTable", `{"TableName": "orders"}`)
		everywhere("PutItem", put, "quota of 10,000 stored bytes")
		expect(t, n, shop, "DescribeLimits", `{}`, `"tables":{"Limit":50,"Used":1}`)
		expect(t, n, shop, "CreateTable", newQuotaTable("orders"), "LimitExceededException", "Those of a deleted table count")

		if status, text := n.Operate(operator, "POST /purge/"+shop.Account+":orders/stream?older-than=0s&deleted=true"); status != http.StatusOK {
			t.Fatalf("purge: %s", text)
		}
		everywhere("PutItem", put)
	})
}

func TestQuotasCountStrongTables(t *testing.T) {
	withTeams(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}, func(t *testing.T, d *processtest.Deployment, shop, bank caller) {
		eu, us := d.At("eu"), d.At("us")
		setQuotas(t, eu, shop, "bytes=1000&partitions=2")
		eu.As(shop).CreateTable("strong")
		eu.As(shop).MakeStrong("strong", "us", "ap")
		expect(t, eu, shop, "PutItem", putBytes("strong", "a", 1000))
		time.Sleep(quotaDelay)
		expect(t, us, shop, "DescribeLimits", `{}`, `"partitions":{"Limit":2,"Used":2}`, `"tables":{"Limit":50,"Used":1}`)
		expect(t, us, shop, "PutItem", putBytes("strong", "b", 1), "stored bytes in region us")
		at := must.Get(us.Clusters().LocateByName(t.Context(), shop.Account+":strong"))
		_, err := at.Node.Splitter.Begin(t.Context(), at.Table.Partitions[0].Group, []byte{1}, catalog.SplitManual)
		contains(t, err, "quota of partitions is 2")

		eu.As(bank).CreateTable("witnessed")
		expect(t, eu, bank, "UpdateTable", `{"TableName": "witnessed", "MultiRegionConsistency": "STRONG",
			"ReplicaUpdates": [{"Create": {"RegionName": "us"}}], "GlobalTableWitnessUpdates": [{"Create": {"RegionName": "ap"}}]}`)
		eu.As(bank).AwaitActive("witnessed")
		us.As(bank).AwaitActive("witnessed")
		expect(t, eu, bank, "PutItem", putBytes("witnessed", "a", 1000))
		time.Sleep(quotaDelay)
		for _, n := range []*processtest.Node{eu, d.At("ap")} {
			expect(t, n, bank, "DescribeLimits", `{}`, `"bytes":{"Limit":10737418240,"Used":1008}`)
		}
	})
}

func TestQuotasOfThroughput(t *testing.T) {
	withTeams(t, processtest.Options{Regions: map[string]int{"eu": 3}}, func(t *testing.T, d *processtest.Deployment, shop, bank caller) {
		n := d.At("eu")
		setQuotas(t, n, shop, "write-units=20&read-units=7")
		n.As(shop).CreateTable("orders", withOwnerIndex, func(in *dynamodb.CreateTableInput) {
			in.Tags = []types.Tag{{Key: new(catalog.ThrottlingTag), Value: new("off")}}
		})
		n.As(shop).CreateTable("carts", withOwnerIndex, func(in *dynamodb.CreateTableInput) {
			in.Tags = []types.Tag{{Key: new(catalog.ThrottlingTag), Value: new("enforce")}}
		})
		n.As(bank).CreateTable("orders")
		expect(t, n, shop, "DescribeLimits", `{}`, `"AccountMaxReadCapacityUnits":7,`, `"AccountMaxWriteCapacityUnits":20,`, `"write-units":{"Limit":20}`)
		if text := expect(t, n, operator, "DescribeLimits", `{}`, "80000", "40000"); strings.Contains(text, "Roundtable") {
			t.Errorf("the management account has quotas: %s", text)
		}

		// Each write costs one unit in its table, and one in the index.
		admitted, began := 0, time.Now()
		for i := range 200 {
			at := d.At(d.NodesOf("eu")[i%3])
			if status, text := at.Call(shop, "PutItem", putBytes([]string{"orders", "carts"}[i%2], fmt.Sprint(i), 1)); status == http.StatusOK {
				admitted++
			} else {
				contains(t, text, "ThrottlingException", "TableWriteAccountLimitExceeded", tableARN(shop, ""))
			}
			time.Sleep(25 * time.Millisecond)
		}
		if want := 10 * (1 + time.Since(began).Seconds()); float64(admitted) < 0.8*want || float64(admitted) > 1.2*want {
			t.Errorf("%d writes were admitted, want about %.0f", admitted, want)
		}
		// The default quota allows one key more than DynamoDB's 1,000 units a second.
		for range 8 {
			expect(t, n, bank, "PutItem", putBytes("orders", "hot", 300<<10))
		}
		scrape := scrapeOf(t, n)
		hasSeries(t, scrape, "roundtable_account_quota_limit", shop.Account, `quota="write-units"`, "} 20\n")
		hasSeries(t, scrape, "roundtable_account_quota_consumed", bank.Account, `quota="write-units"`, "} 2408\n")

		// The race detector checks that statements do not settle their charges while others are admitted.
		var selects []string
		for i := range 25 {
			selects = append(selects, fmt.Sprintf(`{"Statement": "SELECT pk FROM orders WHERE pk = '%d'", "ConsistentRead": true}`, i))
		}
		selects[0] = strings.Replace(selects[0], "'0'", "'hot'", 1)
		expect(t, n, bank, "BatchExecuteStatement", `{"Statements": [`+strings.Join(selects, ",")+`]}`, `"hot"`)

		setQuotas(t, n, shop, "write-units=-1&read-units=0")
		expect(t, n, shop, "PutItem", putBytes("orders", "a", 1))
		expect(t, n, shop, "GetItem", get("orders"), "ThrottlingException", "TableReadAccountLimitExceeded")
		expect(t, n, shop, "Scan", `{"TableName": "carts", "IndexName": "owners"}`, "IndexReadAccountLimitExceeded")
		expect(t, n, shop, "TransactGetItems", `{"TransactItems": [{"Get": `+get("orders")+`}]}`, "TransactionCanceledException", "ThrottlingError")
		expect(t, n, bank, "GetItem", get("orders"))
		hasSeries(t, scrapeOf(t, n), "roundtable_table_throttle_events_total", shop.Account+":orders", `index=""`, `kind="read"`, `limit="Account"`, "} 2\n")
	})
}
