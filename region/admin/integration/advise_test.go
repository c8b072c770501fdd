package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin/advise"
	"github.com/roundtabledb/roundtable/region/admin/advise/gather"
	"github.com/roundtabledb/roundtable/region/admin/advise/pricing"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
	"github.com/roundtabledb/roundtable/region/process"
)

type refusal struct {
	code int
	text string
}

func (r refusal) Error() string { return fmt.Sprintf("%d: %s", r.code, r.text) }
func (r refusal) Denied() bool  { return r.code == http.StatusForbidden }

// gatherOptions reaches the region eu over the simulated network.
func gatherOptions(d *processtest.Deployment, key string) gather.Options {
	n := d.At("eu")
	hotKeys := func(ctx context.Context, table string, q insights.Query) (*insights.Report, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.OperationsURL+"/hot-keys/"+table+"?"+q.Encode(), nil)
		if err != nil {
			return nil, err
		}
		request.Host = "127.0.0.1" // an operator on the node's machine
		response, err := d.HTTP.Do(request)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK {
			return nil, refusal{response.StatusCode, string(body)}
		}
		report := new(insights.Report)
		return report, json.Unmarshal(body, report)
	}
	return gather.Options{Since: time.Hour, HotKeys: hotKeys, API: aws.Config{
		Region: n.Region, BaseEndpoint: &n.URL, HTTPClient: d.HTTP, Credentials: credentials.NewStaticCredentialsProvider(key, "secret", ""),
	}}
}

// analyze also returns the results by check and index, such as "key-skew/byState".
func analyze(t *testing.T, opts gather.Options) (advise.Report, map[string]advise.Result) {
	t.Helper()
	o, err := gather.Table(t.Context(), "orders", opts)
	must.Succeed(t, err)
	prices, err := pricing.Parse([]byte(pricing.DefaultFile))
	must.Succeed(t, err)
	report, results := advise.Analyze(o, prices), map[string]advise.Result{}
	for _, r := range report.Checks {
		results[strings.TrimSuffix(r.Check+"/"+r.Index, "/")] = r
	}
	return report, results
}

func expectStatuses(t *testing.T, results map[string]advise.Result, want map[string]advise.Status) {
	t.Helper()
	for name, status := range want {
		if results[name].Status != status {
			t.Errorf("%s: got %+v, want %s", name, results[name], status)
		}
	}
}

func withIndexAndStream(in *dynamodb.CreateTableInput) {
	in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: aws.String("state"), AttributeType: "S"})
	in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
		IndexName: aws.String("byState"), Projection: &types.Projection{ProjectionType: "KEYS_ONLY"},
		KeySchema: []types.KeySchemaElement{{AttributeName: aws.String("state"), KeyType: "HASH"}},
	}}
	in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: "NEW_AND_OLD_IMAGES"}
	in.Tags = []types.Tag{{Key: aws.String("roundtable:stream-retention"), Value: aws.String("2d")}}
}

// misuse writes 600 items with one index key and a large one, scans them twice for nothing, and
// writes one item in both regions at once.
func misuse(t *testing.T, d *processtest.Deployment) {
	eu, us := d.At("eu"), d.At("us")
	items := []processtest.Item{{"pk": processtest.S("large"), "v": processtest.S(strings.Repeat("x", 350<<10))}}
	for i := range 600 {
		items = append(items, processtest.Item{"pk": processtest.S(fmt.Sprint(i)), "state": processtest.S("open")})
	}
	eu.Put("orders", items...)
	for range 2 {
		in := &dynamodb.ScanInput{TableName: aws.String("orders"), FilterExpression: aws.String("attribute_exists(absent)")}
		for pages := dynamodb.NewScanPaginator(eu.Client, in); pages.HasMorePages(); {
			_, err := pages.NextPage(t.Context())
			must.Succeed(t, err)
		}
	}
	d.Net.Cut("eu-1", "us-1")
	for _, n := range []*processtest.Node{eu, us} {
		n.Put("orders", processtest.Item{"pk": processtest.S("contested"), "v": processtest.S(n.Region)})
		time.Sleep(time.Second)
	}
	d.Net.HealAll()
}

// readStream reads the oldest record of each shard.
func readStream(t *testing.T, d *processtest.Deployment) {
	table, err := d.At("eu").Client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("orders")})
	must.Succeed(t, err)
	client, arn := dynamodbstreams.NewFromConfig(gatherOptions(d, "key").API), table.Table.LatestStreamArn
	stream, err := client.DescribeStream(t.Context(), &dynamodbstreams.DescribeStreamInput{StreamArn: arn})
	must.Succeed(t, err)
	for _, shard := range stream.StreamDescription.Shards {
		it, err := client.GetShardIterator(t.Context(), &dynamodbstreams.GetShardIteratorInput{StreamArn: arn, ShardId: shard.ShardId, ShardIteratorType: "TRIM_HORIZON"})
		must.Succeed(t, err)
		_, err = client.GetRecords(t.Context(), &dynamodbstreams.GetRecordsInput{ShardIterator: it.ShardIterator, Limit: aws.Int32(1)})
		must.Succeed(t, err)
	}
}

func TestAdviceForAGlobalTableWithProblems(t *testing.T) {
	setup := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Partitions: 1, Configure: func(c *process.Config) { c.MetricHistory = true }}
	processtest.Run(t, setup, func(t *testing.T, d *processtest.Deployment) {
		eu, opts := d.At("eu"), gatherOptions(d, "key")
		eu.CreateTable("orders", withIndexAndStream)
		eu.AddReplicas("orders", "us")
		for _, index := range []*string{nil, aws.String("byState")} {
			_, err := eu.Client.UpdateContributorInsights(t.Context(), &dynamodb.UpdateContributorInsightsInput{
				TableName: aws.String("orders"), IndexName: index, ContributorInsightsAction: "ENABLE",
			})
			must.Succeed(t, err)
		}
		// Only the traffic of complete minutes is priced.
		d.Await("a complete minute", func() bool {
			report, _ := analyze(t, opts)
			return report.RecordedMinutes > 0
		})
		misuse(t, d)
		d.Await("the conflict", func() bool {
			_, results := analyze(t, opts)
			return results["conflicts"].Status == advise.Finding
		})
		d.Stop("us")
		time.Sleep(14 * time.Minute)
		readStream(t, d)
		var report advise.Report
		var results map[string]advise.Result
		d.Await("a cost estimate", func() bool {
			report, results = analyze(t, opts)
			return report.Cost.Status == advise.OK
		})
		t.Log(report.Text())

		expectStatuses(t, results, map[string]advise.Status{
			"key-cardinality": advise.OK, "key-cardinality/byState": advise.Finding, "key-skew/byState": advise.Finding,
			"scan-filter": advise.Finding, "query-filter": advise.NotApplicable, "unused-index/byState": advise.InsufficientData,
			"item-size": advise.Finding, "stream-lag": advise.OK, "conflicts": advise.Finding, "pitr": advise.Finding,
		})
		scans, stream := results["scan-filter"].Numbers, results["stream-lag"].Numbers
		if scans["scannedItems"] != 1202 || scans["matchedItems"] != 0 || stream["lagSeconds"] < 14*60 || stream["retentionSeconds"] != 48*3600 {
			t.Errorf("scans: %v, stream: %v", scans, stream)
		}
		// Two replicas each wrote 600 small items, one of 351 units, and the contested item twice.
		want := 2 * 953 / float64(report.RecordedMinutes) * 60 * 730 / 1e6 * 0.625
		if got := report.Cost.Plans[0].ReplicatedWrites; math.Abs(got-want) > 1e-9 {
			t.Errorf("replicated writes cost %v, want %v", got, want)
		}
	})
}

func TestAdviceWithoutPermissionsOrHistory(t *testing.T) {
	users := filepath.Join(t.TempDir(), "users.json")
	must.Succeed(t, os.WriteFile(users, []byte(`{"Users": {
		"admin": {"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}],
			"Policies": [{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}]},
		"viewer": {"AccessKeys": [{"AccessKeyId": "viewer", "SecretAccessKey": "secret"}],
			"Policies": [{"Statement": {"Effect": "Allow", "Action": "dynamodb:DescribeTable", "Resource": "*"}}]}}}`), 0o600))
	processtest.Run(t, processtest.Options{Configure: func(c *process.Config) { c.Credentials = users }}, func(t *testing.T, d *processtest.Deployment) {
		if _, err := gather.Table(t.Context(), "orders", gatherOptions(d, "key")); err == nil || !strings.Contains(err.Error(), "ResourceNotFoundException") {
			t.Errorf("without a table: %v", err)
		}
		d.At("eu").CreateTable("orders", withIndexAndStream)

		viewer := gatherOptions(d, "viewer")
		viewer.HotKeys = func(context.Context, string, insights.Query) (*insights.Report, error) {
			return nil, refusal{code: http.StatusForbidden}
		}
		report, results := analyze(t, viewer)
		for check, action := range map[string]string{
			"key-skew": "roundtable:ReadHotKeys", "scan-filter": "cloudwatch:GetMetricData", "pitr": "dynamodb:DescribeContinuousBackups",
		} {
			if r := results[check]; r.Status != advise.Denied || !strings.HasPrefix(r.Summary, "Needs the permission "+action) {
				t.Errorf("%+v", r)
			}
		}
		if report.Cost.Status != advise.Denied {
			t.Errorf("%+v", report.Cost)
		}

		// The history is off, and the keys are incomplete or those of another region.
		for _, keys := range []insights.Report{{Region: "us"}, {Region: "eu", Missing: []insights.MissingNode{{Node: "eu-2"}}}} {
			admin := gatherOptions(d, "key")
			admin.HotKeys = func(context.Context, string, insights.Query) (*insights.Report, error) { return &keys, nil }
			_, results = analyze(t, admin)
			expectStatuses(t, results, map[string]advise.Status{"key-skew": advise.Unavailable, "item-size": advise.Unavailable, "pitr": advise.Finding})
		}
	})
}
