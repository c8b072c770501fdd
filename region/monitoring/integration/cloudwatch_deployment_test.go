package integration

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestMetricsOfADeployment(t *testing.T) {
	options := processtest.Options{Configure: func(c *process.Config) { c.MetricHistory = true }}
	processtest.Run(t, options, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("orders")
		for range 3 {
			n.Put("orders", processtest.Item{"pk": processtest.S("a")})
		}
		client := sdk.New(sdk.Options{
			Region: n.Region, BaseEndpoint: &n.URL, HTTPClient: d.HTTP, Retryer: aws.NopRetryer{},
			Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
		})
		// The periods reach far before the history, and are not aligned with its hours.
		start, end := time.Now().Add(-400*24*time.Hour+7*time.Minute), time.Now().Add(time.Hour)
		var sums [3]float64
		d.Await("three write units", func() bool {
			out := must.Get(client.GetMetricData(t.Context(), &dataInput{StartTime: &start, EndTime: &end, MetricDataQueries: []types.MetricDataQuery{
				metricQuery("minutes", writes, "orders", "Sum", 60),
				metricQuery("decades", writes, "orders", "Sum", 2147483640),
				expression("filled", "FILL(minutes, 0)"),
			}}))
			sums = [3]float64{}
			for i, r := range out.MetricDataResults {
				for _, v := range r.Values {
					sums[i] += v
				}
			}
			return sums == [3]float64{3, 3, 3}
		})
		listed := must.Get(client.ListMetrics(t.Context(), &sdk.ListMetricsInput{MetricName: new(latency), Dimensions: []types.DimensionFilter{
			{Name: new(history.TableName), Value: new("orders")}, {Name: new(history.Operation)},
		}}))
		if len(listed.Metrics) != 1 {
			t.Fatalf("%d latencies are listed", len(listed.Metrics))
		}
		m := listed.Metrics[0]
		out := must.Get(client.GetMetricStatistics(t.Context(), &statisticsInput{
			Namespace: m.Namespace, MetricName: m.MetricName, Dimensions: m.Dimensions,
			StartTime: &start, EndTime: &end, Period: new(int32(2147483640)), ExtendedStatistics: []string{"p99"},
		}))
		if len(out.Datapoints) != 1 || out.Datapoints[0].Unit != types.StandardUnitMilliseconds || len(out.Datapoints[0].ExtendedStatistics) != 1 {
			t.Errorf("the latency is %+v", out.Datapoints)
		}
	})
}
