package clients

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/google/go-cmp/cmp"
	"github.com/guregu/dynamo/v2"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/clients/known"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// TestDevelopment shows that the clients that people have work against
// `roundtable dev`, where they are pointed at first.
func TestDevelopment(t *testing.T) {
	endpoint := development(t, "--in-memory")
	for _, c := range known.Clients {
		if c.Shown == kclProgram {
			continue // TestGrowth runs it, against shards that split
		}
		t.Run(c.Name, func(t *testing.T) {
			run := visits[c.Name]
			if run == nil {
				t.Fatal("nothing runs it")
			}
			run(t, endpoint, c)
		})
	}
}

// visits is how each client is run.
var visits = map[string]func(t *testing.T, endpoint string, c known.Client){
	"aws-sdk-go-v2": func(t *testing.T, endpoint string, _ known.Client) {
		builders(t, endpoint)
		tableLifecycle(t, endpoint)
	},
	"aws-sdk-go-v2, streams": func(t *testing.T, endpoint string, _ known.Client) {
		goStream(t, endpoint)
		leasedStream(t, endpoint)
	},
	"guregu/dynamo": func(t *testing.T, endpoint string, _ known.Client) { guregu(t, endpoint) },
	"boto3": func(t *testing.T, endpoint string, c known.Client) {
		needs(t, "boto3", "python3", "-c", "import boto3")
		program(t, nil, "python3", c.Shown, endpoint)
		program(t, nil, "python3", "testdata/boto3_values.py", endpoint)
		program(t, nil, "python3", "testdata/boto3_pages.py", endpoint)
	},
	"boto3, streams": func(t *testing.T, endpoint string, c known.Client) {
		needs(t, "boto3", "python3", "-c", "import boto3")
		boto3Stream(t, endpoint, c.Shown)
	},
	"AWS CLI": func(t *testing.T, endpoint string, c known.Client) {
		needs(t, "the AWS CLI", "aws", "--version")
		program(t, nil, "sh", "-e", c.Shown, endpoint)
		if !testing.Short() {
			program(t, nil, "sh", "-e", "testdata/cli_pages.sh", endpoint)
		}
	},
	"@aws-sdk/client-dynamodb":   javascript,
	"@aws-sdk/lib-dynamodb":      javascript,
	"ElectroDB":                  javascript,
	"Dynamoose":                  javascript,
	"PynamoDB":                   python,
	"AWS SDK 2, enhanced client": java,
}

// TestHasty does what tests written for DynamoDB Local do, which do not wait for
// tables.
func TestHasty(t *testing.T) {
	t.Run("in memory", func(t *testing.T) { hasty(t, development(t, "--in-memory")) })
	t.Run("on disk", func(t *testing.T) { hasty(t, development(t, "--data", t.TempDir())) })
}

// development runs `roundtable dev` for a test, and returns where.
func development(t *testing.T, args ...string) string {
	t.Helper()
	port := harness.ClaimPorts(t).Next(t)
	p := harness.Run(t, "dev", append([]string{"dev", "--port", fmt.Sprint(port)}, args...)...)
	must(t, local.Until(within(t, time.Minute), "dev to be ready", func(context.Context) (bool, error) {
		select {
		case <-p.Done():
			return false, &local.GiveUp{Reason: "it ended: " + p.Output()}
		default:
			return strings.Contains(p.Output(), "is ready on"), nil
		}
	}))
	return fmt.Sprintf("http://127.0.0.1:%d", port)
}

// hasty uses a table as soon as it was created, and its name as soon as it was
// deleted.
func hasty(t *testing.T, endpoint string) {
	ctx := within(t, 2*time.Minute)
	c := dynamodb.New(dynamodb.Options{
		Region: "eu-central-1", BaseEndpoint: aws.String(endpoint), RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider("any", "any", ""),
	})
	name, key := aws.String("locks"), aws.String("key")
	rounds := 100
	if testing.Short() {
		rounds = 25
	}
	for range rounds {
		_, err := c.CreateTable(ctx, &dynamodb.CreateTableInput{
			TableName: name, BillingMode: types.BillingModePayPerRequest,
			AttributeDefinitions: []types.AttributeDefinition{{AttributeName: key, AttributeType: types.ScalarAttributeTypeS}},
			KeySchema:            []types.KeySchemaElement{{AttributeName: key, KeyType: types.KeyTypeHash}},
		})
		must(t, err)
		_, err = c.PutItem(ctx, &dynamodb.PutItemInput{
			TableName: name, Item: map[string]types.AttributeValue{"key": &types.AttributeValueMemberS{Value: "mine"}},
		})
		must(t, err)
		_, err = c.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: name})
		must(t, err)
	}
}

// reading is an item as a program that uses guregu/dynamo declares it.
type reading struct {
	Sensor  string    `dynamo:"sensor,hash"`
	Time    time.Time `dynamo:"time,range"`
	Celsius float64   `dynamo:"celsius"`
	Labels  []string  `dynamo:"labels,set"`
	Notes   map[string]string
	Count   int `dynamo:"count"`
}

// alarm is an item with indexes: by-level has keys of its own, by-minute the table's
// partition key.
type alarm struct {
	Sensor string `dynamo:"sensor,hash"`
	ID     int    `dynamo:"id,range"`
	Level  string `dynamo:"level,omitempty" index:"by-level,hash"`
	Minute int    `dynamo:"minute" index:"by-level,range" localIndex:"by-minute,range"`
	Note   string `dynamo:"note"`
}

func ids(alarms []alarm) []int {
	var all []int
	for _, a := range alarms {
		all = append(all, a.ID)
	}
	return all
}

func guregu(t *testing.T, endpoint string) {
	db := dynamo.NewFromIface(dynamodb.New(dynamodb.Options{
		Region: "eu-central-1", BaseEndpoint: aws.String(endpoint),
		Credentials: credentials.NewStaticCredentialsProvider("any", "any", ""),
	}))
	t.Run("items", func(t *testing.T) { guregusItems(t, db) })
	t.Run("indexes", func(t *testing.T) { guregusIndexes(t, db) })
}

func guregusIndexes(t *testing.T, db *dynamo.DB) {
	ctx := within(t, time.Minute)
	must(t, db.CreateTable("alarms", alarm{}).OnDemand(true).Project("by-minute", dynamo.KeysOnlyProjection).Wait(ctx))
	table := db.Table("alarms")
	var all []any
	for id := range 24 {
		all = append(all, alarm{Sensor: []string{"roof", "cellar"}[id%2], ID: id, Level: []string{"red", "amber", ""}[id%3], Minute: 100 - id, Note: "a"})
	}
	_, err := table.Batch("sensor", "id").Write().Put(all...).Run(ctx)
	must(t, err)

	var got []alarm
	red := func() *dynamo.Query {
		return table.Get("level", "red").Index("by-level").Range("minute", dynamo.Less, 95)
	}
	next, err := red().SearchLimit(2).AllWithLastEvaluatedKey(ctx, &got)
	must(t, err)
	must(t, red().StartFrom(next).All(ctx, &got)) // after what is there
	if diff := cmp.Diff([]int{21, 18, 15, 12, 9, 6}, ids(got)); diff != "" {
		t.Errorf("red (-want +got):\n%s", diff)
	}
	got = nil
	must(t, table.Get("sensor", "cellar").Index("by-minute").Order(dynamo.Descending).Consistent(true).Limit(3).All(ctx, &got))
	if diff := cmp.Diff([]alarm{{Sensor: "cellar", ID: 1, Minute: 99}, {Sensor: "cellar", ID: 3, Minute: 97}, {Sensor: "cellar", ID: 5, Minute: 95}}, got); diff != "" {
		t.Errorf("of the cellar (-want +got):\n%s", diff)
	}
	if n, err := table.Scan().Index("by-level").Count(ctx); err != nil || n != 16 {
		t.Errorf("%d alarms have a level, %v, want 16", n, err)
	}
	must(t, table.DeleteTable().Run(ctx))
}

func guregusItems(t *testing.T, db *dynamo.DB) {
	ctx := within(t, time.Minute)
	must(t, db.CreateTable("readings", reading{}).OnDemand(true).Wait(ctx))
	table := db.Table("readings")
	at := func(minute int) time.Time { return time.Date(2026, 11, 22, 10, minute, 0, 0, time.UTC) }

	first := reading{Sensor: "roof", Time: at(0), Celsius: 4.25, Labels: []string{"north", "outside"}, Notes: map[string]string{"a": "b"}, Count: 1}
	must(t, table.Put(first).If("attribute_not_exists(sensor)").Run(ctx))
	if err := table.Put(first).If("attribute_not_exists(sensor)").Run(ctx); !dynamo.IsCondCheckFailed(err) {
		t.Errorf("put twice: %v, want a failed condition", err)
	}
	var more []any
	for minute := 1; minute < 60; minute++ {
		more = append(more, reading{Sensor: "roof", Time: at(minute), Celsius: float64(minute) / 4, Count: minute})
	}
	if wrote, err := table.Batch("sensor", "time").Write().Put(more...).Run(ctx); err != nil || wrote != 59 {
		t.Fatalf("wrote %d, %v", wrote, err)
	}

	var got reading
	must(t, table.Get("sensor", "roof").Range("time", dynamo.Equal, at(0)).Consistent(true).One(ctx, &got))
	if diff := cmp.Diff(first, got); diff != "" {
		t.Errorf("read back (-put +got):\n%s", diff)
	}
	var some []reading
	must(t, table.Get("sensor", "roof").Range("time", dynamo.Between, at(10), at(19)).
		Filter("'count' > ? AND $ <> ?", 14, "celsius", 4.5).Order(dynamo.Descending).All(ctx, &some))
	var counts []int
	for _, r := range some {
		counts = append(counts, r.Count)
	}
	if diff := cmp.Diff([]int{19, 17, 16, 15}, counts); diff != "" {
		t.Errorf("queried (-want +got):\n%s", diff)
	}
	var all []reading
	must(t, table.Scan().SearchLimit(7).Consistent(true).All(ctx, &all))
	page, key, err := 0, dynamo.PagingKey(nil), error(nil)
	for {
		var part []reading
		if key, err = table.Scan().StartFrom(key).SearchLimit(7).AllWithLastEvaluatedKey(ctx, &part); err != nil {
			t.Fatal(err)
		}
		if page += len(part); key == nil {
			break
		}
	}
	if page != 60 {
		t.Errorf("paged through %d items, want 60", page)
	}

	var updated reading
	must(t, table.Update("sensor", "roof").Range("time", at(0)).Set("celsius", 5.5).Add("count", 10).
		AddStringsToSet("labels", "new").SetExpr("'Notes'.$ = ?", "c", "d").If("'count' = ?", 1).Value(ctx, &updated))
	if updated.Celsius != 5.5 || updated.Count != 11 || len(updated.Labels) != 3 || updated.Notes["c"] != "d" {
		t.Errorf("updated to %+v", updated)
	}
	must(t, table.Delete("sensor", "roof").Range("time", at(0)).OldValue(ctx, &got))
	if err := table.Get("sensor", "roof").Range("time", dynamo.Equal, at(0)).One(ctx, &got); !errors.Is(err, dynamo.ErrNotFound) {
		t.Errorf("read after the deletion: %v", err)
	}
	described, err := table.Describe().Run(ctx)
	must(t, err)
	if described.Status != dynamo.ActiveStatus || described.HashKey != "sensor" || described.RangeKey != "time" || !described.OnDemand {
		t.Errorf("described as %+v", described)
	}
	must(t, table.DeleteTable().Run(ctx))
}
