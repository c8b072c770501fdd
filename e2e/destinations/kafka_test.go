package destinations

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/destinations/servers"
	"github.com/roundtabledb/roundtable/e2e/destinations/topic"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/destination/kafka"
)

const (
	kafkaTable = "orders"
	// The table begins with kafkaItems of 4 KB, of which clients write the first kafkaHotItems.
	kafkaItems, kafkaHotItems = 10_000, 500
)

// kafkaRun is a table that is sent to a real broker.
type kafkaRun struct {
	t      *testing.T
	region *local.Region
	client *dynamodb.Client
	broker *servers.KafkaServer
	// values numbers the attempts to write, and written counts those that succeeded.
	values, written atomic.Int64
}

// make soak runs this test. Clients write while nodes and the broker are killed and partitions split.
func TestKafkaSurvivesCrashes(t *testing.T) {
	seed, err := strconv.ParseUint(os.Getenv("KAFKA_SEED"), 10, 64)
	if err != nil {
		t.Skip("set KAFKA_SEED, or run make soak ONLY=kafka")
	}
	ctx, random := t.Context(), rand.New(rand.NewPCG(seed, 0))
	k := startKafkaRun(t)
	initial := k.scan()
	k.command("create", "events", "--table", kafkaTable, "--to", "main", "--topic", "changes", "--existing-items")
	stop := k.startWriters(seed)
	defer stop()

	var d kafka.Description
	// await backs off, so it could miss the backfill.
	backfill, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	must.Succeed(t, local.Until(backfill, "some of the existing items", func(context.Context) (bool, error) {
		d = k.command("describe", "events")
		return d.Backlog != nil && d.Backlog.Progress > 0, nil
	}))
	must.Succeed(t, local.Kill(k.region.Nodes...))
	t.Logf("killed all nodes with %.0f%% of the existing items sent", 100*d.Backlog.Progress)
	must.Succeed(t, local.Restart(ctx, k.region.Nodes...))

	partitions := 2
	split := func() {
		partitions++
		must.Succeed(t, harness.Split(ctx, k.region.Nodes[0], kafkaTable, partitions))
	}
	failOver := func() {
		leader := killLeader(t, k.region, kafkaTable)
		k.awaitWrites()
		must.Succeed(t, local.Restart(ctx, leader))
	}
	withoutBroker := func(meanwhile func()) func() {
		return func() {
			must.Succeed(t, k.broker.Kill())
			k.awaitWrites()
			meanwhile()
			must.Succeed(t, k.broker.Start(ctx))
		}
	}
	faults := []func(){split, failOver, failOver, withoutBroker(func() {}), withoutBroker(split), withoutBroker(failOver)}
	for _, i := range random.Perm(len(faults)) {
		k.awaitBacklog(64 << 10) // so that the fault meets a transaction
		sleep(ctx, time.Duration(random.IntN(2000))*time.Millisecond)
		faults[i]()
		k.awaitWrites()
	}
	stop()
	if d := k.awaitBacklog(0); d.Gap != "" {
		t.Error(d.Gap)
	}
	k.check(initial)
}

func startKafkaRun(t *testing.T) *kafkaRun {
	k := &kafkaRun{t: t, broker: servers.Kafka(t, "kafka/pom.xml")}
	await(t, "the topic", func(ctx context.Context) (bool, error) {
		err := k.broker.CreateTopic(ctx, "changes", 4)
		return err == nil, err
	})
	right, wrong := filepath.Join(t.TempDir(), "right"), filepath.Join(t.TempDir(), "wrong")
	must.Succeed(t, os.WriteFile(right, []byte(servers.KafkaPassword), 0o600))
	must.Succeed(t, os.WriteFile(wrong, []byte("wrong"), 0o600))
	url := fmt.Sprintf("kafka://%s@%s?sasl=plain", servers.KafkaUser, k.broker.Address())
	k.region, k.client = startRegion(t, "--partitions", "2", "--kafka-cluster", "main="+url+",wrong="+url, "--kafka-password-file", "main="+right+",wrong="+wrong)
	_, err := k.client.CreateTable(t.Context(), &dynamodb.CreateTableInput{
		TableName: aws.String(kafkaTable), BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: "S"}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: "HASH"}},
	})
	if sdk.Code(err) != "ResourceInUseException" { // the SDK may have repeated it
		must.Succeed(t, err)
	}
	must.Succeed(t, sdk.AwaitActive(t.Context(), k.client, kafkaTable, 0))
	for first := 0; first < kafkaItems; first += 25 {
		batch := map[string][]types.WriteRequest{}
		for i := range 25 {
			batch[kafkaTable] = append(batch[kafkaTable], types.WriteRequest{PutRequest: &types.PutRequest{Item: k.item(first+i, 4000)}})
		}
		for len(batch) > 0 {
			batch = must.Get(k.client.BatchWriteItem(t.Context(), &dynamodb.BatchWriteItemInput{RequestItems: batch})).UnprocessedItems
		}
	}
	for _, c := range [][3]string{{"wrong", "changes", "SASL_AUTHENTICATION_FAILED"}, {"main", "absent", "the topic does not exist"}} {
		out, err := roundtable(t, "kafka", "create", "events", "--table", kafkaTable, "--to", c[0], "--topic", c[1], "--endpoint", k.region.Nodes[0].Operations)
		if err == nil || !strings.Contains(out, c[2]) {
			t.Errorf("%v: %v: %s", c, err, out)
		}
	}
	return k
}

func (k *kafkaRun) item(key, padding int) map[string]types.AttributeValue {
	text := func(s string) types.AttributeValue { return &types.AttributeValueMemberS{Value: s} }
	return map[string]types.AttributeValue{"pk": text(fmt.Sprint("k", key)), "v": text(fmt.Sprint(k.values.Add(1))), "padding": text(strings.Repeat("x", padding))}
}

// command runs roundtable kafka until it succeeds.
func (k *kafkaRun) command(args ...string) (d kafka.Description) {
	k.t.Helper()
	await(k.t, "roundtable kafka "+args[0], func(context.Context) (bool, error) {
		out, err := roundtable(k.t, slices.Concat([]string{"kafka"}, args, []string{"--json", "--endpoint", k.region.Nodes[0].Operations})...)
		return err == nil && json.Unmarshal([]byte(out), &d) == nil, fmt.Errorf("%v: %s", err, out)
	})
	return d
}

func (k *kafkaRun) awaitBacklog(atMost int64) (d kafka.Description) {
	k.t.Helper()
	await(k.t, "the backlog to be sent", func(ctx context.Context) (bool, error) {
		sleep(ctx, pollInterval)
		d = k.command("describe", "events")
		return d.Backlog != nil && d.Backlog.Bytes <= atMost && (atMost > 0 || !d.Loading), fmt.Errorf("%+v, %+v", d, d.Backlog)
	})
	return d
}

// startWriters returns a function that stops them. A write may fail, and take effect or not.
func (k *kafkaRun) startWriters(seed uint64) (stop func()) {
	ctx, client := k.t.Context(), sdk.Client(k.region, sdk.Once)
	var writers sync.WaitGroup
	var stopped atomic.Bool
	for i := range uint64(4) {
		writers.Go(func() {
			for random := rand.New(rand.NewPCG(seed, i+1)); !stopped.Load(); sleep(ctx, 10*time.Millisecond) {
				var err error
				if item := k.item(random.IntN(1+random.IntN(kafkaHotItems)), 0); random.IntN(5) > 0 {
					_, err = client.PutItem(ctx, &dynamodb.PutItemInput{TableName: aws.String(kafkaTable), Item: item})
				} else {
					_, err = client.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: aws.String(kafkaTable), Key: map[string]types.AttributeValue{"pk": item["pk"]}})
				}
				if err == nil {
					k.written.Add(1)
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		writers.Wait()
	}
}

func (k *kafkaRun) awaitWrites() {
	k.t.Helper()
	goal := k.written.Load() + 300
	await(k.t, "more writes", func(context.Context) (bool, error) { return k.written.Load() >= goal, nil })
}

func (k *kafkaRun) scan() map[string]string {
	values := map[string]string{}
	pages := dynamodb.NewScanPaginator(k.client, &dynamodb.ScanInput{TableName: aws.String(kafkaTable), ConsistentRead: aws.Bool(true), ProjectionExpression: aws.String("pk, v")})
	for pages.HasMorePages() {
		for _, item := range must.Get(pages.NextPage(k.t.Context())).Items {
			values[item["pk"].(*types.AttributeValueMemberS).Value] = item["v"].(*types.AttributeValueMemberS).Value
		}
	}
	return values
}

// check also reads the records of aborted transactions, which must not be the last either.
func (k *kafkaRun) check(initial map[string]string) {
	t, values := k.t, k.scan()
	for name, level := range map[string]kgo.IsolationLevel{"committed": kgo.ReadCommitted(), "all": kgo.ReadUncommitted()} {
		reader := must.Get(topic.NewReader("changes", append(k.broker.ClientOptions(), kgo.FetchIsolationLevel(level))...))
		defer reader.Close()
		await(t, name+" records to end with the table", func(ctx context.Context) (bool, error) {
			must.Succeed(t, reader.Poll(t.Context(), 3*time.Second))
			err := topic.CheckLast(reader.Records, values)
			return err == nil, err
		})
		if name == "committed" {
			must.Succeed(t, topic.CheckOrder(reader.Records, initial))
		}
		t.Logf("%s records: %d, for %d existing items and %d writes", name, len(reader.Records), len(initial), k.written.Load())
	}
}
