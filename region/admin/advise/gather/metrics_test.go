package gather

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"
	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/region/admin/advise"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/storage/limits"
)

var start = time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }

// fakeCloudWatch answers in two pages, and refuses queries for series that cannot exist.
type fakeCloudWatch struct {
	// points is by metric name, statistic and further dimension values, and then by minute.
	points map[string]map[int]float64
	// last is the status in the second page.
	last types.StatusCode
}

func (f fakeCloudWatch) GetMetricData(_ context.Context, in *cloudwatch.GetMetricDataInput, _ ...func(*cloudwatch.Options)) (*cloudwatch.GetMetricDataOutput, error) {
	if len(in.MetricDataQueries) > 500 {
		return nil, fmt.Errorf("%d queries", len(in.MetricDataQueries))
	}
	out, status, page := &cloudwatch.GetMetricDataOutput{}, f.last, 1
	if in.NextToken == nil {
		out.NextToken, status, page = aws.String("more"), types.StatusCodePartialData, 0
	}
	for _, q := range in.MetricDataQueries {
		m := q.MetricStat.Metric
		key, names := *m.MetricName+" "+*q.MetricStat.Stat, []string{}
		for _, d := range m.Dimensions {
			names = append(names, *d.Name)
			key += strings.TrimPrefix(" "+*d.Value, " orders")
		}
		known, _ := history.Lookup(*m.Namespace, *m.MetricName)
		if !slices.ContainsFunc(known.Dimensions, func(d []string) bool { return slices.Equal(d, names) }) {
			return nil, fmt.Errorf("%s has no metric %s by %v", *m.Namespace, *m.MetricName, names)
		}
		result := types.MetricDataResult{Id: q.Id, StatusCode: status}
		for n, v := range f.points[key] {
			if n%2 == page {
				result.Timestamps, result.Values = append(result.Timestamps, minute(n)), append(result.Values, v)
			}
		}
		out.MetricDataResults = append(out.MetricDataResults, result)
	}
	return out, nil
}

func TestReadMetrics(t *testing.T) {
	client := fakeCloudWatch{last: types.StatusCodeComplete, points: map[string]map[int]float64{
		"RecordedMinutes Sum":                      {0: 1, 1: 1, 3: 1, 4: 1},
		"ConsumedReadCapacityUnits Sum":            {0: 10, 2: 99, 4: 40, 5: 99},
		"ConsumedWriteCapacityUnits Sum":           {1: 7, 3: 8, 4: 9},
		"ItemCount SampleCount new":                {2: 1, 3: 1, 4: 1},
		"ConsumedWriteCapacityUnits Sum new":       {4: 5},
		"ItemSize Maximum":                         {0: 900, 61: 500},
		"ScannedItemCount Sum lsi Query":           {0: 30, 61: 12},
		"ObservedWriteThrottleEvents Sum KeyRange": {0: 2},
		"ReadKeyRangeThroughputThrottleEvents Sum": {0: 3},
		"StreamRecordAge Maximum":                  {0: 9000, 1: 2000},
	}}
	o := &advise.Observation{Table: "orders", Resources: []advise.Resource{{}, {Index: "new"}, {Index: "lsi", Local: true}}}
	if err := readMetrics(t.Context(), client, o, minute(1).Add(time.Second)); err != nil {
		t.Fatal(err)
	}
	want := &advise.Observation{
		Table: "orders",
		Resources: []advise.Resource{
			// Idle minutes count as 0. Those that were not recorded, or precede an index, are left out.
			{ReadUnits: []float64{10, 0, 0, 40}, WriteUnits: []float64{0, 7, 8, 9}, PartitionThrottles: 5},
			{Index: "new", ReadUnits: []float64{0, 0}, WriteUnits: []float64{0, 5}},
			{Index: "lsi", Local: true, ReadUnits: []float64{}, WriteUnits: []float64{}, Queries: advise.Pages{Scanned: 42}},
		},
		ItemSizes:   advise.ItemSizes{MaxBytes: 900},
		StreamReads: []advise.StreamRead{{Minute: minute(1), Age: 2 * time.Second}}, FirstUnreadWrite: minute(3),
	}
	if diff := cmp.Diff(want, o); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestIncompleteMetricsAreNotUsed(t *testing.T) {
	for _, status := range []types.StatusCode{types.StatusCodePartialData, types.StatusCodeInternalError, types.StatusCodeForbidden} {
		client := fakeCloudWatch{last: status, points: map[string]map[int]float64{"ReadKeyRangeThroughputThrottleEvents Sum": {0: 3}}}
		o := &advise.Observation{Table: "orders", Resources: []advise.Resource{{}}}
		if err := readMetrics(t.Context(), client, o, start); err == nil || o.Resources[0].PartitionThrottles != 0 {
			t.Errorf("%s: got %+v, %v", status, o, err)
		}
	}
}

func TestMostIndexesFitOneRequest(t *testing.T) {
	o := &advise.Observation{Table: "orders", Resources: []advise.Resource{{}}}
	for i := range limits.MaxGlobalIndexes + limits.MaxLocalIndexes {
		o.Resources = append(o.Resources, advise.Resource{Index: fmt.Sprint("index", i), Local: i < limits.MaxLocalIndexes})
	}
	if err := readMetrics(t.Context(), fakeCloudWatch{last: types.StatusCodeComplete}, o, start); err != nil {
		t.Fatal(err)
	}
}
