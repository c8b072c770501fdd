package clients

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// TestCapacity drives throttling, auto scaling, Contributor Insights and CloudWatch. The AWS CLI
// takes a second to start, so it continues with the tables that boto3 has set up.
func TestCapacity(t *testing.T) {
	harness.SoakOnly(t)
	needs(t, "boto3", "python3", "-c", "import boto3")
	needs(t, "the AWS CLI", "aws", "--version")
	d := harness.Start(t, local.Options{Regions: 2, Nodes: 1, Args: []string{"--throttling", "enforce"}})
	args := []string{"testdata/boto3_capacity.py"}
	for _, r := range d.Regions {
		args = append(args, r.Name+"="+r.Nodes[0].Endpoint())
	}
	program(t, nil, "python3", args...)

	for name, visit := range map[string]func(*testing.T, cli){
		"throttling":           throttlingWithCLI,
		"auto scaling":         autoScalingWithCLI,
		"replica auto scaling": replicaScalingWithCLI,
		"contributor insights": insightsWithCLI,
		"cloudwatch":           metricsWithCLI,
		"roundtable advise":    adviseOnTraffic,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			visit(t, cli{t: t, ctx: within(t, 3*time.Minute), region: d.Regions[0]})
		})
	}
}

func expectAt(t *testing.T, answer any, path string, want any) {
	t.Helper()
	if got := at(answer, path); got != want {
		t.Errorf("%s is %v, want %v, in %v", path, got, want, answer)
	}
}

// lastMinutes returns the flags for a window around now.
func lastMinutes() []string {
	now := time.Now().UTC()
	return []string{"--start-time", now.Add(-10 * time.Minute).Format(time.RFC3339), "--end-time", now.Add(5 * time.Minute).Format(time.RFC3339)}
}

func throttlingWithCLI(t *testing.T, c cli) {
	c.noRetries = true
	file := func(format string) string {
		path := filepath.Join(t.TempDir(), "request.json")
		item := fmt.Sprintf(`{"pk": {"S": "large"}, "v": {"S": "%s"}}`, strings.Repeat("x", 399<<10))
		must(t, os.WriteFile(path, fmt.Appendf(nil, format, item), 0o600))
		return "file://" + path
	}
	// Should capacity have come back since boto3 used it up, the large item uses it up again.
	must(t, local.Until(c.ctx, "a throttled write", func(context.Context) (bool, error) {
		_, err := c.try("put-item", "--table-name", "limited", "--item", file("%s"))
		return err != nil && strings.Contains(err.Error(), "(ProvisionedThroughputExceededException)"), err
	}))
	batch := file(`{"limited": [{"PutRequest": {"Item": %s}}], "spare": [{"PutRequest": {"Item": {"pk": {"S": "b"}}}}]}`)
	must(t, local.Until(c.ctx, "an unprocessed item", func(context.Context) (bool, error) {
		answer := c.run("batch-write-item", "--request-items", batch)
		expectAt(t, answer, "UnprocessedItems.spare", nil)
		return at(answer, "UnprocessedItems.limited.0.PutRequest.Item.pk.S") == "large", nil
	}))
}

func autoScalingWithCLI(t *testing.T, c cli) {
	c.service = "application-autoscaling"
	reads := func(args ...string) map[string]any {
		return c.run(append(args, "--service-namespace", "dynamodb", "--resource-id", "table/limited", "--scalable-dimension", "dynamodb:table:ReadCapacityUnits")...)
	}
	reads("register-scalable-target", "--min-capacity", "1", "--max-capacity", "10")
	policy := reads("put-scaling-policy", "--policy-name", "reads", "--policy-type", "TargetTrackingScaling", "--target-tracking-scaling-policy-configuration",
		"TargetValue=50,PredefinedMetricSpecification={PredefinedMetricType=DynamoDBReadCapacityUtilization}")
	if arn, _ := policy["PolicyARN"].(string); !strings.HasSuffix(arn, "policyName/reads") {
		t.Errorf("the policy is %v", policy)
	}
	targets := c.run("describe-scalable-targets", "--service-namespace", "dynamodb", "--resource-ids", "table/limited")
	expectAt(t, targets, "ScalableTargets.0.MaxCapacity", 10.0)
}

func replicaScalingWithCLI(t *testing.T, c cli) {
	c.run("update-table-replica-auto-scaling", "--table-name", "scaled", "--provisioned-write-capacity-auto-scaling-update",
		"MinimumUnits=25,MaximumUnits=90,ScalingPolicyUpdate={TargetTrackingScalingPolicyConfiguration={TargetValue=50}}")
	must(t, local.Until(c.ctx, "the new maximum in both regions", func(context.Context) (bool, error) {
		answer := c.run("describe-table-replica-auto-scaling", "--table-name", "scaled")
		const maximum = "TableAutoScalingDescription.Replicas.%d.ReplicaProvisionedWriteCapacityAutoScalingSettings.MaximumUnits"
		return at(answer, fmt.Sprintf(maximum, 0)) == 90.0 && at(answer, fmt.Sprintf(maximum, 1)) == 90.0, errOr(nil, answer)
	}))
}

func insightsWithCLI(t *testing.T, c cli) {
	updated := c.run("update-contributor-insights", "--table-name", "spare", "--contributor-insights-action", "ENABLE")
	expectAt(t, updated, "TableName", "spare")
	rule, _ := at(c.run("describe-contributor-insights", "--table-name", "limited"), "ContributorInsightsRuleList.0").(string)
	c.service = "cloudwatch"
	report := c.run(append([]string{"get-insight-rule-report", "--rule-name", rule, "--period", "60"}, lastMinutes()...)...)
	expectAt(t, report, "Contributors.0.Keys.0", "large")
}

func metricsWithCLI(t *testing.T, c cli) {
	c.service = "cloudwatch"
	metric := []string{"--namespace", "AWS/DynamoDB", "--metric-name", "ConsumedWriteCapacityUnits", "--dimensions", "Name=TableName,Value=scaled"}
	expectAt(t, c.run(append([]string{"list-metrics"}, metric...)...), "Metrics.0.MetricName", "ConsumedWriteCapacityUnits")
	statistics := c.run(slices.Concat([]string{"get-metric-statistics", "--period", "3600", "--statistics", "Sum"}, metric, lastMinutes())...)
	expectAt(t, statistics, "Datapoints.0.Sum", 3.0)
	data := c.run(append([]string{"get-metric-data", "--metric-data-queries", `[{"Id": "units", "MetricStat": {"Period": 3600, "Stat": "Sum", "Metric":
		{"Namespace": "AWS/DynamoDB", "MetricName": "ConsumedWriteCapacityUnits", "Dimensions": [{"Name": "TableName", "Value": "scaled"}]}}}]`}, lastMinutes()...)...)
	expectAt(t, data, "MetricDataResults.0.Values.0", 3.0)
}

func adviseOnTraffic(t *testing.T, c cli) {
	n := c.region.Nodes[0]
	cmd := exec.CommandContext(c.ctx, n.Binary, "advise", "limited", "--json", "--endpoint-url", n.Endpoint(), "--region", n.Region, "--endpoint", n.Operations)
	cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID=any", "AWS_SECRET_ACCESS_KEY=any", "AWS_CONFIG_FILE=/dev/null")
	out, err := cmd.CombinedOutput()
	var report struct {
		Checks []struct{ Check, Status string }
	}
	if err != nil || json.Unmarshal(out, &report) != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for check, status := range map[string]string{"item-size": "finding", "pitr": "finding", "key-skew": "insufficient-data"} {
		if !slices.Contains(report.Checks, struct{ Check, Status string }{check, status}) {
			t.Errorf("%s is not %s in %s", check, status, out)
		}
	}
}
