package integration

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

const (
	reads   = history.ConsumedReadCapacityUnits
	writes  = history.ConsumedWriteCapacityUnits
	latency = history.SuccessfulRequestLatency
)

type statisticsInput = sdk.GetMetricStatisticsInput

func (f *cloudWatchFixture) statistics(change func(*statisticsInput)) (*sdk.GetMetricStatisticsOutput, error) {
	in := &statisticsInput{
		Namespace: new(history.DynamoDB), MetricName: new(reads), Dimensions: tableDimension("orders"),
		StartTime: ago(10), EndTime: &now, Period: new(int32(60)), Statistics: []types.Statistic{types.StatisticSum},
	}
	change(in)
	return f.client.GetMetricStatistics(f.t.Context(), in)
}

func TestStatisticsAndPercentiles(t *testing.T) {
	f := newCloudWatchFixture(t)
	f.add(tableSeries(latency, "orders"), 2, 0, 1, 2, 3, 14)
	out := must.Get(f.statistics(func(in *statisticsInput) {
		in.MetricName, in.Statistics, in.ExtendedStatistics = new(latency), types.Statistic("").Values(), []string{"p0", "p50", "p99.9", "p100"}
	}))
	want := []types.Datapoint{{
		Timestamp: ago(2), Unit: types.StandardUnitMilliseconds,
		SampleCount: new(5.0), Sum: new(20.0), Average: new(4.0), Minimum: new(0.0), Maximum: new(14.0),
		ExtendedStatistics: map[string]float64{"p0": 0, "p50": 2, "p99.9": 3, "p100": 14},
	}}
	if diff := cmp.Diff(want, out.Datapoints, cmpopts.IgnoreUnexported(types.Datapoint{})); diff != "" || *out.Label != latency {
		t.Errorf("label %s: %s", *out.Label, diff)
	}
}

func TestStatisticsPeriods(t *testing.T) {
	f := newCloudWatchFixture(t)
	for _, minutes := range []int{0, 1, 4, 7, 11} {
		f.add(tableSeries(reads, "orders"), minutes, float64(100+minutes))
	}
	const day = 24 * 60
	for name, c := range map[string]struct {
		change func(*statisticsInput)
		want   string
	}{
		"the open minute is included": {func(*statisticsInput) {}, "11:53=107 11:56=104 11:59=101 12:00=100 "},
		"the end is exclusive":        {func(in *statisticsInput) { in.EndTime = ago(1) }, "11:53=107 11:56=104 "},
		"a period under a minute":     {func(in *statisticsInput) { in.StartTime, in.Period = ago(1), new(int32(10)) }, "11:59=101 12:00=100 "},
		"periods begin at the rounded start": {func(in *statisticsInput) {
			in.StartTime, in.Period = new(ago(7).Add(59*time.Second)), new(int32(300))
		}, "11:53=211 11:58=201 "},
		"after 15 days it is rounded to 5 minutes": {func(in *statisticsInput) {
			in.StartTime, in.Period = ago(20*day+12), new(int32(3600))
		}, "11:45=523 "},
		"after 63 days it is rounded to an hour": {func(in *statisticsInput) {
			in.StartTime, in.Period = ago(70*day+12), new(int32(7200))
		}, "11:00=523 "},
		"the future":     {func(in *statisticsInput) { in.StartTime, in.EndTime = ago(-5), ago(-9) }, ""},
		"the far past":   {func(in *statisticsInput) { in.StartTime, in.EndTime = new(time.Unix(-90, 0)), new(time.Unix(90, 0)) }, ""},
		"the right unit": {func(in *statisticsInput) { in.StartTime, in.Unit = ago(0), types.StandardUnitCount }, "12:00=100 "},
		"another unit":   {func(in *statisticsInput) { in.Unit = types.StandardUnitBytes }, ""},
		"no dimensions":  {func(in *statisticsInput) { in.Dimensions = nil }, ""},
		"no percentiles": {func(in *statisticsInput) { in.Statistics, in.ExtendedStatistics = nil, []string{"p99"} }, ""},
	} {
		got := ""
		for _, d := range must.Get(f.statistics(c.change)).Datapoints {
			got += fmt.Sprintf("%s=%v ", d.Timestamp.UTC().Format("15:04"), *d.Sum)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestStatisticsValidation(t *testing.T) {
	f := newCloudWatchFixture(t)
	const value, combination = "InvalidParameterValue", "InvalidParameterCombination"
	for _, c := range []struct {
		change     func(*statisticsInput)
		code, text string
	}{
		{func(in *statisticsInput) { in.Period = new(int32(90)) }, value, "multiple of 60"},
		{func(in *statisticsInput) { in.Period = new(int32(0)) }, value, "multiple of 60"},
		{func(in *statisticsInput) { in.EndTime = in.StartTime }, value, "StartTime must be less"},
		{func(in *statisticsInput) { in.StartTime, in.EndTime = ago(1441), ago(0) }, combination, "up to 1441 datapoints"},
		{func(in *statisticsInput) { in.Statistics = nil }, combination, "At least one"},
		{func(in *statisticsInput) { in.Statistics = []types.Statistic{"Median"} }, value, "Statistics.member.1 must be a value in the set"},
		{func(in *statisticsInput) { in.Statistics = slices.Repeat(in.Statistics, 6) }, value, "greater than 5"},
		{func(in *statisticsInput) { in.ExtendedStatistics = []string{"tm99"} }, value, `"tm99"`},
		{func(in *statisticsInput) { in.ExtendedStatistics = []string{"p100.1"} }, value, `"p100.1"`},
		{func(in *statisticsInput) { in.Unit = "Furlongs" }, value, "Unit must be"},
		{func(in *statisticsInput) { in.Namespace = new("") }, value, "Namespace must have"},
		{func(in *statisticsInput) { in.Dimensions = slices.Repeat(in.Dimensions, 2) }, value, "more than once"},
	} {
		_, err := f.statistics(c.change)
		expectError(t, err, c.code, c.text)
	}
	must.Get(f.statistics(func(in *statisticsInput) { in.StartTime, in.EndTime = ago(1440), ago(0) }))
	_, err := f.statistics(func(in *statisticsInput) { in.Period = new(int32(61)) })
	if _, typed := errors.AsType[*types.InvalidParameterValueException](err); !typed {
		t.Errorf("the SDK does not recognize %v", err)
	}
}

func TestListMetrics(t *testing.T) {
	f := newCloudWatchFixture(t)
	index := tableSeries(reads, "orders")
	index.Dimensions = append(index.Dimensions, history.Dimension{Name: history.GlobalSecondaryIndexName, Value: "byDay"})
	f.add(tableSeries(writes, "orders"), 200, 1)
	f.add(index, 1, 1)
	f.add(tableSeries(reads, "users"), 1, 1)
	f.add(history.Series{Namespace: history.Roundtable, Name: "Plain"}, 1, 1)
	for want, in := range map[string]sdk.ListMetricsInput{
		"[orders byDay] [users] [orders] [] ": {},
		"[orders byDay] [users] [orders] ":    {Namespace: new(history.DynamoDB)},
		"[orders byDay] [users] ":             {MetricName: new(reads)},
		"[orders byDay] [users] [] ":          {RecentlyActive: types.RecentlyActivePt3h},
		"[orders byDay] [orders] ":            {Dimensions: []types.DimensionFilter{{Name: new(history.TableName), Value: new("orders")}}},
		"[orders byDay] ":                     {Dimensions: []types.DimensionFilter{{Name: new(history.GlobalSecondaryIndexName)}}},
		"[] 000000000000":                     {MetricName: new("Plain"), IncludeLinkedAccounts: new(true)},
		"":                                    {IncludeLinkedAccounts: new(true), OwningAccount: new("111111111111")},
	} {
		out, got := must.Get(f.client.ListMetrics(t.Context(), &in)), ""
		for _, m := range out.Metrics {
			var values []string
			for _, d := range m.Dimensions {
				values = append(values, *d.Value)
			}
			got += fmt.Sprint(values, " ")
		}
		for _, account := range out.OwningAccounts {
			got += account
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for text, in := range map[string]sdk.ListMetricsInput{
		"NextToken":      {NextToken: new("abcd")},
		"RecentlyActive": {RecentlyActive: "PT1H"},
		"OwningAccount":  {OwningAccount: new("000000000000")},
		"Dimensions":     {Dimensions: slices.Repeat([]types.DimensionFilter{{Name: new("a")}}, 11)},
	} {
		_, err := f.client.ListMetrics(t.Context(), &in)
		expectError(t, err, "InvalidParameterValue", text)
	}
}

func TestListPagesSurviveNewSeries(t *testing.T) {
	f := newCloudWatchFixture(t)
	var want, got []string
	for i := range 1000 {
		want = append(want, fmt.Sprintf("table%04d", i))
		f.add(tableSeries(reads, want[i]), 1, 1)
	}
	pages := 0
	for p := sdk.NewListMetricsPaginator(f.client, &sdk.ListMetricsInput{}); p.HasMorePages(); pages++ {
		for _, m := range must.Get(p.NextPage(t.Context())).Metrics {
			got = append(got, *m.Dimensions[0].Value)
		}
		f.add(tableSeries(reads, "earlier"), 1, 1)
	}
	if !slices.Equal(got, want) || pages != 2 {
		t.Errorf("%d pages have %d series", pages, len(got))
	}
}
