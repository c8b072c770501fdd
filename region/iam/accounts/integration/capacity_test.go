package integration

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// withMetrics is withTeams with the metric history. Each account has a provisioned table named orders.
func withMetrics(t *testing.T, o processtest.Options, test func(t *testing.T, n *processtest.Node, shop, bank caller)) {
	t.Parallel()
	withAccounts := processtest.WithAccounts(t)
	o.Partitions, o.Configure = 1, func(c *process.Config) {
		withAccounts(c)
		c.MetricHistory = true
	}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		shop, bank := n.CreateAccount("shop"), n.CreateAccount("bank")
		for _, c := range []caller{shop, bank, operator} {
			n.As(c).CreateTable("orders", func(in *dynamodb.CreateTableInput) {
				in.BillingMode = types.BillingModeProvisioned
				in.ProvisionedThroughput = &types.ProvisionedThroughput{ReadCapacityUnits: new(int64(5)), WriteCapacityUnits: new(int64(5))}
			})
		}
		test(t, n, shop, bank)
	})
}

func TestAutoScalingIsPerAccount(t *testing.T) {
	withMetrics(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, n *processtest.Node, shop, bank caller) {
		scaling := func(c caller, operation, members string, want ...string) string {
			t.Helper()
			return expect(t, n, c, awsjson.AutoScalingPrefix+operation, "{"+members+"}", want...)
		}
		const all = `"ServiceNamespace": "dynamodb"`
		const target = all + `, "ResourceId": "table/orders", "ScalableDimension": "dynamodb:table:WriteCapacityUnits"`
		const bounds = `, "MinCapacity": 7, "MaxCapacity": 20`
		registered := scaling(shop, "RegisterScalableTarget", target+bounds+`, "Tags": {"team": "shop"}`, shop.Account+":scalable-target/")
		byARN := `"ResourceARN": "` + regexp.MustCompile(`arn:[^"]+`).FindString(registered) + `"`
		scaling(shop, "ListTagsForResource", byARN, `"team":"shop"`)
		scaling(shop, "PutScalingPolicy", target+`, "PolicyName": "track", "PolicyType": "TargetTrackingScaling", "TargetTrackingScalingPolicyConfiguration":
			{"TargetValue": 70, "PredefinedMetricSpecification": {"PredefinedMetricType": "DynamoDBWriteCapacityUtilization"}}`,
			shop.Account+":scalingPolicy:", "/dynamodb/table/orders:policyName/track")
		scaling(shop, "PutScheduledAction", target+`, "ScheduledActionName": "night", "Schedule": "rate(1 day)", "ScalableTargetAction": {"MaxCapacity": 30}`)
		scaling(shop, "RegisterScalableTarget", strings.Replace(target, "orders", "missing", 1)+bounds, "does not exist: table/missing")
		expect(t, n, shop, "DescribeTable", `{"TableName": "orders"}`, `"WriteCapacityUnits":7`)

		for _, list := range []string{"ScalableTargets", "ScalingPolicies", "ScheduledActions", "ScalingActivities"} {
			scaling(shop, "Describe"+list, all, `"ResourceId":"table/orders"`)
			scaling(bank, "Describe"+list, all, `"`+list+`":[]`)
			scaling(operator, "Describe"+list, all, `"`+list+`":[]`)
		}
		for _, other := range []caller{bank, operator} {
			expect(t, n, other, "DescribeTable", `{"TableName": "orders"}`, `"WriteCapacityUnits":5`)
			scaling(other, "DeregisterScalableTarget", target, "ObjectNotFoundException")
			scaling(other, "DeregisterScalableTarget", strings.Replace(target, "orders", shop.Account+":orders", 1), "ValidationException")
			scaling(other, "ListTagsForResource", byARN, "ResourceNotFoundException")
			scaling(other, "TagResource", strings.Replace(byARN, shop.Account, other.Account, 1)+`, "Tags": {"a": "b"}`, "ResourceNotFoundException")
		}

		n.As(shop).AddReplicas("orders", "us")
		expect(t, n, shop, "UpdateTableReplicaAutoScaling", `{"TableName": "orders", "ProvisionedWriteCapacityAutoScalingUpdate":
			{"MinimumUnits": 7, "MaximumUnits": 40, "ScalingPolicyUpdate": {"TargetTrackingScalingPolicyConfiguration": {"TargetValue": 50}}}}`)
		expect(t, n, shop, "DescribeTableReplicaAutoScaling", `{"TableName": "orders"}`,
			`"TableName":"orders"`, `"MaximumUnits":40`, `"DynamoDBWriteCapacityUtilization:table/orders"`, "iam::"+shop.Account+":role/")
		expect(t, n, bank, "DescribeTableReplicaAutoScaling", `{"TableName": "orders"}`, "name: 'orders' does not exist")
		expect(t, n, operator, "DescribeTableReplicaAutoScaling", `{"TableName": "`+shop.Account+`:orders"}`, "ValidationException")
	})
}

func TestContributorInsightsArePerAccount(t *testing.T) {
	withMetrics(t, processtest.Options{}, func(t *testing.T, n *processtest.Node, shop, bank caller) {
		enable := func(c caller, table, want string) string {
			t.Helper()
			expect(t, n, c, "UpdateContributorInsights", `{"TableName": "`+table+`", "ContributorInsightsAction": "ENABLE"}`, `"TableName":"`+table+`"`)
			return expect(t, n, c, "DescribeContributorInsights", `{"TableName": "`+table+`"}`, `"TableName":"`+table+`"`, want)
		}
		rule := regexp.MustCompile(`DynamoDBContributorInsights-PKC-orders-\d+`).FindString(enable(shop, "orders", "PKC-orders-"))
		n.As(shop).Put("orders", item("shop"))
		report := fmt.Sprintf(`{"RuleName": %q, "StartTime": %d, "EndTime": %d, "Period": 60}`, rule, time.Now().Unix()-300, time.Now().Unix()+300)
		expect(t, n, shop, awsjson.CloudWatchPrefix+"GetInsightRuleReport", report, `"Keys":["a"]`)
		expect(t, n, shop, awsjson.CloudWatchPrefix+"DescribeInsightRules", `{}`, rule)
		expect(t, n, shop, "ListContributorInsights", `{}`, `"TableName":"orders"`)
		for _, other := range []caller{bank, operator} {
			expect(t, n, other, awsjson.CloudWatchPrefix+"GetInsightRuleReport", report, "does not exist")
			expect(t, n, other, awsjson.CloudWatchPrefix+"DescribeInsightRules", `{}`, `"InsightRules":[]`)
			expect(t, n, other, "ListContributorInsights", `{}`, `"ContributorInsightsSummaries":[]`)
		}

		// Each table has two of the account's 20 rules.
		for i, want := range append(strings.Fields(strings.Repeat("ENABLED ", 9)), "for a member account") {
			n.As(shop).CreateTable(fmt.Sprint("table", i))
			enable(shop, fmt.Sprint("table", i), want)
		}
		enable(bank, "orders", "ENABLED")
	})
}

func TestMetricsArePerAccount(t *testing.T) {
	withMetrics(t, processtest.Options{}, func(t *testing.T, n *processtest.Node, shop, bank caller) {
		n.As(shop).CreateTable("carts")
		requests := map[caller]int{shop: 1, bank: 2, operator: 4}
		for c, count := range requests {
			for range count {
				n.As(c).Put("orders", item("a"))
				expect(t, n, c, "GetItem", `{"TableName": "orders"}`, "ValidationException")
			}
		}
		expectSum := func(c caller, namespace, metric, table, want string) {
			t.Helper()
			series := fmt.Sprintf(`"Namespace": %q, "MetricName": %q`, namespace, metric)
			if table != "" {
				series += `, "Dimensions": [{"Name": "TableName", "Value": "` + table + `"}]`
			}
			times := fmt.Sprintf(`"StartTime": %d, "EndTime": %d`, time.Now().Unix()-600, time.Now().Unix()+600)
			expect(t, n, c, awsjson.CloudWatchPrefix+"GetMetricData", `{`+times+`, "MetricDataQueries": [{"Id": "e", "Expression": "m * 1"},
				{"Id": "m", "AccountId": "`+c.Account+`", "ReturnData": false, "MetricStat": {"Period": 3600, "Stat": "Sum", "Metric": {`+series+`}}}]}`, `"Values":[`+want+`]`)
			if want = `"Sum":` + want; want == `"Sum":` {
				want = `"Datapoints":[]`
			}
			expect(t, n, c, awsjson.CloudWatchPrefix+"GetMetricStatistics", `{`+times+`, `+series+`, "Period": 3600, "Statistics": ["Sum"]}`, want)
		}
		for range 2 { // from memory, and then as stored
			for c, count := range requests {
				expectSum(c, "AWS/DynamoDB", "ConsumedWriteCapacityUnits", "orders", fmt.Sprint(count))
				expectSum(c, "AWS/DynamoDB", "UserErrors", "", fmt.Sprint(count))
				expectSum(c, "Roundtable", "InvalidRequests", "orders", fmt.Sprint(count))
				expectSum(c, "AWS/DynamoDB", "ConsumedWriteCapacityUnits", shop.Account+":orders", "")
				listed := expect(t, n, c, awsjson.CloudWatchPrefix+"ListMetrics", `{"IncludeLinkedAccounts": true}`, `"Value":"orders"`, `"`+c.Account+`"`)
				if strings.Contains(listed, "carts") != (c == shop) || strings.Contains(listed, ":orders") || strings.Count(listed, "UserErrors") != 1 {
					t.Errorf("account %s lists %s", c.Account, listed)
				}
				expect(t, n, c, awsjson.CloudWatchPrefix+"ListMetrics", `{"Dimensions": [{"Name": "TableName", "Value": "orders"}]}`, `"Value":"orders"`)
				expect(t, n, c, awsjson.CloudWatchPrefix+"ListMetrics", `{"Dimensions": [{"Name": "TableName", "Value": "`+shop.Account+`:carts"}]}`, `"Metrics":[]`)
			}
			time.Sleep(90 * time.Second)
		}
	})
}
