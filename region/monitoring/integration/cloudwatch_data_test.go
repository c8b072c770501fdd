package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"
	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/e2e/must"
)

type dataInput = sdk.GetMetricDataInput

func expression(id, text string) types.MetricDataQuery {
	return types.MetricDataQuery{Id: &id, Expression: &text}
}

func hidden(q types.MetricDataQuery) types.MetricDataQuery {
	q.ReturnData = new(false)
	return q
}

func labeled(q types.MetricDataQuery, label string) types.MetricDataQuery {
	q.Label = &label
	return q
}

func lastMinutes(n int, queries ...types.MetricDataQuery) *dataInput {
	return &dataInput{StartTime: ago(n), EndTime: ago(0), MetricDataQueries: queries}
}

// readAll follows the pages of a request, and returns a line for each series and the number of pages.
func (f *cloudWatchFixture) readAll(in *dataInput) (lines []string, pages int) {
	f.t.Helper()
	for request := *in; ; pages++ {
		out, points := must.Get(f.client.GetMetricData(f.t.Context(), &request)), 0
		for i, r := range out.MetricDataResults {
			if pages == 0 {
				lines = append(lines, *r.Id+" '"+*r.Label+"'")
			}
			for j, at := range r.Timestamps {
				lines[i] += fmt.Sprintf(" %d=%v", ago(0).Sub(at)/time.Minute, r.Values[j])
			}
			if (r.StatusCode == types.StatusCodeComplete) != (out.NextToken == nil) {
				f.t.Errorf("status %s with the token %v", r.StatusCode, out.NextToken)
			}
			points += len(r.Values)
		}
		if in.MaxDatapoints != nil && points > int(*in.MaxDatapoints) {
			f.t.Errorf("a page has %d data points, with a limit of %d", points, *in.MaxDatapoints)
		}
		if out.NextToken == nil {
			return lines, pages + 1
		}
		request.NextToken = out.NextToken
	}
}

func TestMetricData(t *testing.T) {
	f := newCloudWatchFixture(t)
	f.add(tableSeries(reads, "orders"), 3, 100, 20)
	f.add(tableSeries(reads, "orders"), 1, 0)
	f.add(tableSeries(reads, "users"), 2, 30)
	f.add(tableSeries(latency, "orders"), 2, 1, 2, 9)
	orders, users := metricQuery("m1", reads, "orders", "Sum", 60), metricQuery("m2", reads, "users", "Sum", 60)
	for _, c := range []struct {
		in   *dataInput
		want []string
	}{
		{lastMinutes(4, orders), []string{"m1 '" + reads + "' 1=0 3=120"}},
		{lastMinutes(4, orders, users), []string{"m1 'orders' 1=0 3=120", "m2 'users' 2=30"}},
		{
			lastMinutes(4, metricQuery("a", latency, "orders", "p50", 120), metricQuery("b", reads, "orders", "p50", 60)),
			[]string{"a '" + latency + "' 2=2", "b '" + reads + "'"},
		},
		{
			lastMinutes(4, expression("rate", "FILL(total, 0)/PERIOD(m1)"), hidden(expression("total", "SUM(METRICS())")), hidden(orders), hidden(users)),
			[]string{"rate 'rate' 1=0 2=0.5 3=2 4=0"},
		},
		{
			lastMinutes(4, hidden(orders), hidden(users), expression("e", "METRICS()*2"), labeled(expression("f", "[m2]"), "<${LABEL}>")),
			[]string{"e 'e orders' 1=0 3=240", "e 'e users' 2=60", "f '<users>' 2=30"},
		},
		{
			lastMinutes(4, labeled(users, "${PROP('Dim.TableName')}: ${PROP('Stat')} per ${PROP('Period')} s")),
			[]string{"m2 'users: Sum per 60 s' 2=30"},
		},
		{
			&dataInput{StartTime: ago(1), EndTime: ago(-60), ScanBy: types.ScanByTimestampAscending, MetricDataQueries: []types.MetricDataQuery{expression("one", "TIME_SERIES(1)")}},
			[]string{"one 'one' 1=1 0=1"},
		},
	} {
		got, _ := f.readAll(c.in)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Error(diff)
		}
	}
}

func TestPagesAddUpToTheWhole(t *testing.T) {
	f := newCloudWatchFixture(t)
	for minutes := 1; minutes <= 12; minutes++ {
		f.add(tableSeries(reads, "orders"), minutes, float64(minutes))
		f.add(tableSeries(writes, "orders"), minutes*2, float64(minutes))
	}
	metrics := []types.MetricDataQuery{
		metricQuery("m1", reads, "orders", "Sum", 60), metricQuery("m2", writes, "orders", "Sum", 60), metricQuery("m3", writes, "orders", "Average", 300),
	}
	for _, queries := range [][]types.MetricDataQuery{metrics, append(metrics, expression("e1", "RATE(m2)+AVG(m1)"))} {
		for _, order := range types.ScanBy("").Values() {
			in := lastMinutes(30, queries...)
			in.ScanBy = order
			want, _ := f.readAll(in)
			points := strings.Count(fmt.Sprint(want), "=")
			for _, limit := range []int{1, 2, 7, points} {
				in.MaxDatapoints = new(int32(limit))
				got, pages := f.readAll(in)
				if diff := cmp.Diff(want, got); diff != "" || pages != (points+limit-1)/limit {
					t.Errorf("%s by %d: %d pages for %d data points: %s", order, limit, pages, points, diff)
				}
			}
		}
	}
}

// Twelve metrics by the minute have more periods in two weeks than one page reads.
func TestLongRangesAreReadInPieces(t *testing.T) {
	f := newCloudWatchFixture(t)
	const weeks, edge = 14 * 24 * 60, 100_800 / 12
	minutes := []int{1, weeks - 2*edge, weeks - 2*edge + 1, edge, edge + 1, weeks - edge, weeks - edge + 1, 2 * edge, 2*edge + 1, weeks}
	var points []string
	for _, m := range minutes {
		f.add(tableSeries(reads, "orders"), m, 1)
		points = append(points, fmt.Sprintf("%d=1", m))
	}
	in := &dataInput{StartTime: new(time.Unix(0, 0)), EndTime: ago(0)}
	for i := range 12 {
		in.MetricDataQueries = append(in.MetricDataQueries, labeled(metricQuery(fmt.Sprint("m", i), reads, "orders", "Sum", 60), "x"))
	}
	for _, order := range []types.ScanBy{types.ScanByTimestampDescending, types.ScanByTimestampAscending} {
		in.ScanBy = order
		lines, pages := f.readAll(in)
		for i, line := range lines {
			if want := fmt.Sprintf("m%d 'x' %s", i, strings.Join(points, " ")); line != want {
				t.Errorf("%s: got %s, want %s", order, line, want)
			}
		}
		if len(lines) != 12 || pages != 3 {
			t.Errorf("%s: %d series in %d pages", order, len(lines), pages)
		}
		slices.Reverse(points)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.largestRead > 100_800 {
		t.Errorf("one page read %d periods", f.largestRead)
	}
}

func TestPercentilesAreReadInSmallerPieces(t *testing.T) {
	f := newCloudWatchFixture(t)
	queries := []types.MetricDataQuery{metricQuery("a", reads, "orders", "p99", 60), metricQuery("b", reads, "orders", "Sum", 60)}
	f.readAll(&dataInput{StartTime: new(time.Unix(0, 0)), EndTime: ago(0), MetricDataQueries: queries})
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.largestRead > 20_160 {
		t.Errorf("one page read %d periods", f.largestRead)
	}
}

func TestMetricDataValidation(t *testing.T) {
	f := newCloudWatchFixture(t)
	m1 := metricQuery("m1", reads, "orders", "Sum", 60)
	many := func(n int, others ...types.MetricDataQuery) []types.MetricDataQuery {
		for i := range n {
			others = append(others, metricQuery(fmt.Sprint("m", i), reads, "orders", "Sum", 60))
		}
		return others
	}
	with := func(in *dataInput, change func(*dataInput, *types.MetricDataQuery)) *dataInput {
		change(in, &in.MetricDataQueries[0])
		return in
	}
	for text, in := range map[string]*dataInput{
		"greater than 500":           lastMinutes(5, many(501)...),
		"not unique":                 lastMinutes(5, m1, m1),
		"expected pattern":           lastMinutes(5, metricQuery("M1", reads, "orders", "Sum", 60)),
		"either MetricStat":          lastMinutes(5, types.MetricDataQuery{Id: new("a")}),
		"MetricStat.Period must":     lastMinutes(5, metricQuery("m1", reads, "orders", "Sum", 45)),
		`"IQM"`:                      lastMinutes(5, metricQuery("m1", reads, "orders", "IQM", 60)),
		"${MAX}":                     lastMinutes(5, labeled(m1, "peak ${MAX}")),
		"at most 1024":               lastMinutes(5, labeled(m1, strings.Repeat("x", 1025))),
		"StartTime must be less":     lastMinutes(0, m1),
		"'e1': the function SEARCH":  lastMinutes(5, expression("e1", "SEARCH('x', 'Sum', 60)")),
		"'e1': no query has the ID":  lastMinutes(5, m1, hidden(expression("e1", "m2"))),
		"between 1 and 2048":         lastMinutes(5, expression("e1", strings.Repeat("(", 2049))),
		"can read up to 500000":      lastMinutes(14*24*60, many(26, expression("e1", "m1"))...),
		"more than 2000 time series": lastMinutes(1, many(450, expression("e1", "[METRICS(), METRICS(), METRICS(), METRICS()]"))...),
		"MaxDatapoints":              with(lastMinutes(5, m1), func(in *dataInput, _ *types.MetricDataQuery) { in.MaxDatapoints = new(int32(0)) }),
		"ScanBy":                     with(lastMinutes(5, m1), func(in *dataInput, _ *types.MetricDataQuery) { in.ScanBy = "Random" }),
		"Timezone": with(lastMinutes(5, m1), func(in *dataInput, _ *types.MetricDataQuery) {
			in.LabelOptions = &types.LabelOptions{Timezone: new("CET")}
		}),
		"AccountId":                     with(lastMinutes(5, m1), func(_ *dataInput, q *types.MetricDataQuery) { q.AccountId = new("111111111111") }),
		"must not differ":               with(lastMinutes(5, m1), func(_ *dataInput, q *types.MetricDataQuery) { q.Period = new(int32(300)) }),
		"differs from that of its metr": with(lastMinutes(5, expression("e1", "m1"), m1), func(_ *dataInput, q *types.MetricDataQuery) { q.Period = new(int32(300)) }),
	} {
		_, err := f.client.GetMetricData(t.Context(), in)
		expectError(t, err, "ValidationError", text)
	}

	in := lastMinutes(5, expression("e1", "TIME_SERIES(1)"))
	in.MaxDatapoints = new(int32(1))
	for _, token := range []*string{new("?"), new("abcd"), must.Get(f.client.GetMetricData(t.Context(), in)).NextToken} {
		other := lastMinutes(5, m1)
		other.NextToken = token
		_, err := f.client.GetMetricData(t.Context(), other)
		expectError(t, err, "InvalidNextToken", "does not belong")
	}
}
