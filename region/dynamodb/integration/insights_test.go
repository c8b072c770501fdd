package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	cwtypes "github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
)

func errorCode(err error) string {
	if refusal, ok := errors.AsType[smithy.APIError](err); ok {
		return refusal.ErrorCode()
	}
	return fmt.Sprint(err)
}

func withSortKeyAndIndex(in *dynamodb.CreateTableInput) {
	in.AttributeDefinitions = append(in.AttributeDefinitions,
		types.AttributeDefinition{AttributeName: aws.String("sk"), AttributeType: types.ScalarAttributeTypeN},
		types.AttributeDefinition{AttributeName: aws.String("status"), AttributeType: types.ScalarAttributeTypeS})
	in.KeySchema = append(in.KeySchema, types.KeySchemaElement{AttributeName: aws.String("sk"), KeyType: types.KeyTypeRange})
	in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
		IndexName: aws.String("by-status"), Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
		KeySchema: []types.KeySchemaElement{{AttributeName: aws.String("status"), KeyType: types.KeyTypeHash}},
	}}
}

func orderKey(pk string, sk int) processtest.Item {
	return processtest.Item{"pk": processtest.S(pk), "sk": &types.AttributeValueMemberN{Value: fmt.Sprint(sk)}}
}

func putOrder(n *processtest.Node, pk string, sk int) {
	order := orderKey(pk, sk)
	order["status"] = processtest.S("open")
	n.Put("orders", order)
}

// enableInsights returns the names of the rules.
func enableInsights(t *testing.T, n *processtest.Node, table string, index *string) []string {
	t.Helper()
	must.Get(n.Client.UpdateContributorInsights(t.Context(), &dynamodb.UpdateContributorInsightsInput{
		TableName: &table, IndexName: index, ContributorInsightsAction: types.ContributorInsightsActionEnable,
	}))
	in := &dynamodb.DescribeContributorInsightsInput{TableName: &table, IndexName: index}
	return must.Get(dynamodb.NewContributorInsightsEnabledWaiter(n.Client).WaitForOutput(t.Context(), in, 5*time.Minute)).ContributorInsightsRuleList
}

func cloudWatchAs(d *processtest.Deployment, n *processtest.Node, user string) *cloudwatch.Client {
	return cloudwatch.New(cloudwatch.Options{
		Region: n.Region, BaseEndpoint: &n.URL, HTTPClient: d.HTTP, RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(user, "secret", ""),
	})
}

func lastHour(rule string) *cloudwatch.GetInsightRuleReportInput {
	return &cloudwatch.GetInsightRuleReportInput{
		RuleName: &rule, StartTime: aws.Time(time.Now().Add(-time.Hour)), EndTime: aws.Time(time.Now().Add(time.Minute)), Period: aws.Int32(60),
	}
}

func contributors(report *cloudwatch.GetInsightRuleReportOutput) string {
	var all []string
	for _, c := range report.Contributors {
		all = append(all, fmt.Sprint(strings.Join(c.Keys, "/"), "=", *c.ApproximateAggregateValue))
	}
	return strings.Join(all, " ")
}

// hotKeys calls the operations port as a local operator.
func hotKeys(ctx context.Context, d *processtest.Deployment, n *processtest.Node, query string) (*insights.Report, error) {
	req := must.Get(http.NewRequestWithContext(ctx, http.MethodGet, n.OperationsURL+"/hot-keys/"+query, nil))
	req.Host = "localhost"
	return send(d, req)
}

func send(d *processtest.Deployment, req *http.Request) (*insights.Report, error) {
	resp, err := d.HTTP.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body := must.Get(io.ReadAll(resp.Body))
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%d %s", resp.StatusCode, body)
	}
	report := new(insights.Report)
	return report, json.Unmarshal(body, report)
}

func TestInsightsOnThreeNodes(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3}}, func(t *testing.T, d *processtest.Deployment) {
		nodes := []*processtest.Node{d.At("eu-1"), d.At("eu-2"), d.At("eu-3")}
		nodes[0].CreateTable("orders", withSortKeyAndIndex)
		checkSampling(t, d, nodes)

		rules := append(enableInsights(t, nodes[0], "orders", nil), enableInsights(t, nodes[1], "orders", aws.String("by-status"))...)
		checkLists(t, d, nodes[2], rules)
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + time.Second)))
		for i, n := range nodes {
			putOrder(n, "hot", 1)
			must.Get(n.Client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: aws.String("orders"), Key: orderKey("hot", 2)}))
			for range i {
				must.Get(n.Client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: aws.String("orders"), Key: orderKey("hot", 1)}))
			}
		}
		time.Sleep(time.Minute)
		putOrder(nodes[2], "cold", 1)
		client := cloudWatchAs(d, nodes[1], "key")
		// Writing an item again unchanged leaves the index alone.
		for i, want := range []string{"hot=12 cold=3", "hot/1=10.5 cold/1=3 hot/2=1.5", "", "", "open=6", ""} {
			if got := contributors(must.Get(client.GetInsightRuleReport(t.Context(), lastHour(rules[i])))); got != want {
				t.Errorf("%s reports %q, want %q", rules[i], got, want)
			}
		}
		checkDatapoints(t, client, rules[1])

		d.Stop("eu-3")
		report := must.Get(hotKeys(t.Context(), d, nodes[0], "orders?history=1h"))
		table := report.Sections[0]
		if len(report.Missing) != 1 || report.Missing[0].Node != "eu-3" || len(report.Sections) != 2 || table.Sampled ||
			table.WriteUnits != 2 || table.ReadUnits != 1.5 || table.End.Sub(table.Start) > 5*time.Minute {
			t.Errorf("without a node, the report is %+v", report)
		}
		if got := contributors(must.Get(client.GetInsightRuleReport(t.Context(), lastHour(rules[0])))); got != "hot=7.5" {
			t.Errorf("without a node, CloudWatch reports %q", got)
		}

		d.Await("insights to be disabled", func() bool {
			_, err := nodes[0].Client.UpdateContributorInsights(t.Context(), &dynamodb.UpdateContributorInsightsInput{
				TableName: aws.String("orders"), ContributorInsightsAction: types.ContributorInsightsActionDisable,
			})
			return err == nil
		})
		d.Await("the rule to be gone", func() bool {
			_, err := client.GetInsightRuleReport(t.Context(), lastHour(rules[0]))
			_, gone := errors.AsType[*cwtypes.ResourceNotFoundException](err)
			return gone
		})
		again := enableInsights(t, nodes[1], "orders", nil)
		if got := contributors(must.Get(client.GetInsightRuleReport(t.Context(), lastHour(again[0])))); got != "" {
			t.Errorf("keys survived disabling: %s", got)
		}
	})
}

func checkSampling(t *testing.T, d *processtest.Deployment, nodes []*processtest.Node) {
	putOrder(nodes[0], "before", 1)
	sampled := make(chan *insights.Report)
	go func() { sampled <- must.Get(hotKeys(t.Context(), d, nodes[0], "orders?history=1h&sample=4s")) }()
	time.Sleep(time.Second)
	for i, n := range nodes {
		putOrder(n, "sampled", i)
	}
	report := <-sampled
	table, index := report.Sections[0], report.Sections[1]
	if len(report.Missing) > 0 || !table.Sampled || table.End.Sub(table.Start) != 4*time.Second || table.Accesses != 3 ||
		table.DistinctPartitionKeys != 1 || len(table.Items) != 3 || index.Index != "by-status" || index.WriteUnits != 3 {
		t.Fatalf("the sample is %+v", report)
	}
	if key := table.PartitionKeys[0]; string(key.Key) != `{"pk":{"S":"sampled"}}` || key.Value != 9 || key.WriteUnits != 3 || key.Share != 1 {
		t.Errorf("the hottest key is %+v", key)
	}
	for _, query := range []string{
		"orders", "orders?sample=1h", "orders?history=25h", "orders?sample=x", "orders?sample=1s&limit=101", "orders?sample=1s&limt=1",
		"orders?sample=1s&index=none", "none?sample=1s",
	} {
		if _, err := hotKeys(t.Context(), d, nodes[0], query); !strings.HasPrefix(fmt.Sprint(err), "400 ") {
			t.Errorf("%s: got %v, want status 400", query, err)
		}
	}

	// Callers that die while they hold all samples must not keep others out.
	dying, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	for range 16 {
		go func() { _, _ = hotKeys(dying, d, nodes[0], "orders?sample=3s") }()
	}
	<-dying.Done()
	if _, err := hotKeys(t.Context(), d, nodes[1], "orders?sample=1s"); !strings.Contains(fmt.Sprint(err), "too many samples") {
		t.Errorf("a seventeenth sample: %v", err)
	}
	d.Await("the samples to end", func() bool {
		report, err := hotKeys(t.Context(), d, nodes[1], "orders?sample=1s")
		return err == nil && len(report.Missing) == 0
	})
}

func checkLists(t *testing.T, d *processtest.Deployment, n *processtest.Node, rules []string) {
	var listed []string
	pages := dynamodb.NewListContributorInsightsPaginator(n.Client, &dynamodb.ListContributorInsightsInput{MaxResults: 1})
	for pages.HasMorePages() {
		for _, s := range must.Get(pages.NextPage(t.Context())).ContributorInsightsSummaries {
			listed = append(listed, fmt.Sprint(*s.TableName, "/", aws.ToString(s.IndexName), " ", s.ContributorInsightsStatus))
		}
	}
	if got := strings.Join(listed, ", "); got != "orders/ ENABLED, orders/by-status ENABLED" {
		t.Errorf("listed %s", got)
	}
	described := map[string]bool{}
	rulePages := cloudwatch.NewDescribeInsightRulesPaginator(cloudWatchAs(d, n, "key"), &cloudwatch.DescribeInsightRulesInput{MaxResults: aws.Int32(4)})
	for rulePages.HasMorePages() {
		for _, r := range must.Get(rulePages.NextPage(t.Context())).InsightRules {
			described[*r.Name] = true
		}
	}
	for i, name := range []string{"PKC-orders-", "SKC-orders-", "PKT-orders-", "SKT-orders-", "PKC-orders-by-status-", "PKT-orders-by-status-"} {
		if !strings.HasPrefix(rules[i], "DynamoDBContributorInsights-"+name) || !described[rules[i]] || len(described) != len(rules) {
			t.Errorf("rule %d is %s, and CloudWatch describes %v", i, rules[i], described)
		}
	}
}

func checkDatapoints(t *testing.T, client *cloudwatch.Client, rule string) {
	in := lastHour(rule)
	in.MaxContributorCount, in.OrderBy = aws.Int32(1), aws.String("Maximum")
	in.Metrics = []string{"Sum", "SampleCount", "Minimum", "Maximum", "Average", "UniqueContributors", "MaxContributorValue"}
	report := must.Get(client.GetInsightRuleReport(t.Context(), in))
	if *report.AggregateValue != 15 || *report.ApproximateUniqueCount != 3 || *report.AggregationStatistic != "SUM" ||
		fmt.Sprint(report.KeyLabels) != "[pk sk]" || contributors(report) != "hot/1=10.5" || len(report.MetricDatapoints) != 2 {
		t.Fatalf("the report is %s", must.Get(json.Marshal(report)))
	}
	// The first minute has all but the last write.
	p, top := report.MetricDatapoints[0], report.Contributors[0].Datapoints[0]
	got := fmt.Sprint(*p.Sum, *p.SampleCount, *p.Minimum, *p.Maximum, *p.Average*9, *p.UniqueContributors, *p.MaxContributorValue)
	if got != "12 9 0.5 3 12 2 10.5" || p.Timestamp.Second() != 0 || !top.Timestamp.Equal(*p.Timestamp) || *top.ApproximateValue != 10.5 {
		t.Errorf("the datapoints are %s", must.Get(json.Marshal(report)))
	}
	for name, edit := range map[string]func(*cloudwatch.GetInsightRuleReportInput){
		"Period":              func(in *cloudwatch.GetInsightRuleReportInput) { in.Period = aws.Int32(90) },
		"StartTime":           func(in *cloudwatch.GetInsightRuleReportInput) { in.StartTime = in.EndTime },
		"MaxContributorCount": func(in *cloudwatch.GetInsightRuleReportInput) { in.MaxContributorCount = aws.Int32(101) },
		"OrderBy":             func(in *cloudwatch.GetInsightRuleReportInput) { in.OrderBy = aws.String("Average") },
		"Metrics":             func(in *cloudwatch.GetInsightRuleReportInput) { in.Metrics = []string{"p99"} },
	} {
		in := lastHour(rule)
		edit(in)
		_, err := client.GetInsightRuleReport(t.Context(), in)
		if _, ok := errors.AsType[*cwtypes.InvalidParameterValueException](err); !ok || !strings.Contains(err.Error(), name) {
			t.Errorf("invalid %s: %v", name, err)
		}
	}
}

func TestInsightsSettingsArePerReplica(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		for table, spread := range map[string]func(){
			"global": func() { eu.AddReplicas("global", "us") },
			"strong": func() { eu.MakeStrong("strong", "us", "ap") },
		} {
			eu.CreateTable(table)
			rules := map[*processtest.Node]string{eu: enableInsights(t, eu, table, nil)[0]}
			spread()
			described := must.Get(us.Client.DescribeContributorInsights(t.Context(), &dynamodb.DescribeContributorInsightsInput{TableName: &table}))
			if described.ContributorInsightsStatus != types.ContributorInsightsStatusDisabled {
				t.Errorf("the new replica of %s is %s", table, described.ContributorInsightsStatus)
			}
			rules[us] = enableInsights(t, us, table, nil)[0]
			for n := range rules {
				n.Put(table, processtest.Item{"pk": processtest.S(n.Region)})
			}
			d.Await("replication", func() bool { return len(eu.Scan(table)) == 2 && len(us.Scan(table)) == 2 })
			for n, rule := range rules {
				if got := contributors(must.Get(cloudWatchAs(d, n, "key").GetInsightRuleReport(t.Context(), lastHour(rule)))); got != n.Region+"=3" {
					t.Errorf("%s in %s reports %q", table, n.Region, got)
				}
			}
		}
	})
}

func TestThrottledKeys(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("orders", withSortKeyAndIndex, func(in *dynamodb.CreateTableInput) {
			in.OnDemandThroughput = &types.OnDemandThroughput{MaxWriteRequestUnits: aws.Int64(1)}
			in.Tags = []types.Tag{{Key: aws.String(catalog.ThrottlingTag), Value: aws.String("enforce")}}
		})
		must.Get(n.Client.UpdateContributorInsights(t.Context(), &dynamodb.UpdateContributorInsightsInput{
			TableName: aws.String("orders"), ContributorInsightsAction: types.ContributorInsightsActionEnable,
			ContributorInsightsMode: types.ContributorInsightsModeThrottledKeys,
		}))
		order := orderKey("hot", -5)
		order["filler"] = processtest.S(strings.Repeat("x", 200<<10))
		throttles := 0
		d.Await("three throttled writes", func() bool {
			if _, err := n.Client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: order}); err != nil {
				throttles++
			}
			return throttles == 3
		})
		described := must.Get(n.Client.DescribeContributorInsights(t.Context(), &dynamodb.DescribeContributorInsightsInput{TableName: aws.String("orders")}))
		var got []string
		for _, rule := range described.ContributorInsightsRuleList {
			report := must.Get(cloudWatchAs(d, n, "key").GetInsightRuleReport(t.Context(), lastHour(rule)))
			got = append(got, *report.AggregationStatistic+" "+contributors(report))
		}
		if want := "COUNT hot=3, COUNT hot/-5=3"; strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	})
}

func TestQuotaOfInsightRules(t *testing.T) {
	processtest.Run(t, processtest.Options{Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		for i := range 17 {
			n.CreateTable(fmt.Sprint("table", i), withSortKeyAndIndex)
			enableInsights(t, n, fmt.Sprint("table", i), nil)
			if i < 16 {
				enableInsights(t, n, fmt.Sprint("table", i), aws.String("by-status"))
			}
		}
		table, index := aws.String("table16"), aws.String("by-status")
		must.Get(n.Client.UpdateContributorInsights(t.Context(), &dynamodb.UpdateContributorInsightsInput{
			TableName: table, IndexName: index, ContributorInsightsAction: types.ContributorInsightsActionEnable,
		}))
		got := must.Get(n.Client.DescribeContributorInsights(t.Context(), &dynamodb.DescribeContributorInsightsInput{TableName: table, IndexName: index}))
		if got.ContributorInsightsStatus != types.ContributorInsightsStatusFailed || *got.FailureException.ExceptionName != "LimitExceededException" {
			t.Fatalf("beyond the quota: %+v", got)
		}
		must.Get(n.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String("table0")}))
		enableInsights(t, n, *table, index)
	})
}
