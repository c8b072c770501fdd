package gather

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/roundtabledb/roundtable/region/admin/advise"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

// series has the value of each minute with samples, by its Unix time.
type series map[int64]float64

func (s series) minutes() []int64 { return slices.Sorted(maps.Keys(s)) }

// at returns the values of some minutes, with 0 for those without samples.
func (s series) at(minutes []int64) []float64 {
	values := make([]float64, len(minutes))
	for i, minute := range minutes {
		values[i] = s[minute]
	}
	return values
}

// metric identifies a series.
type metric struct {
	namespace, name string
	dimensions      dimensions
}

type dimensions []types.Dimension

func (d dimensions) with(name, value string) dimensions {
	return append(slices.Clip(d), types.Dimension{Name: &name, Value: &value})
}

func (d dimensions) dynamoDB(name string) metric   { return metric{history.DynamoDB, name, d} }
func (d dimensions) roundtable(name string) metric { return metric{history.Roundtable, name, d} }

// request is one GetMetricData call, so that the server reads the table's history once. The most
// indexes that a table can have need 354 of the 500 queries that it may hold.
type request struct {
	queries []types.MetricDataQuery
	// receivers get the data points, by query ID.
	receivers map[string]func(time.Time, float64)
}

func (r *request) add(m metric, stat types.Statistic, period time.Duration, receive func(time.Time, float64)) {
	id := "q" + strconv.Itoa(len(r.queries))
	r.receivers[id] = receive
	r.queries = append(r.queries, types.MetricDataQuery{Id: &id, MetricStat: &types.MetricStat{
		Metric: &types.Metric{Namespace: &m.namespace, MetricName: &m.name, Dimensions: m.dimensions},
		Stat:   aws.String(string(stat)), Period: aws.Int32(int32(period.Seconds())),
	}})
}

// total adds a statistic of the whole window to a number.
func (r *request) total(m metric, stat types.Statistic, into *float64) {
	r.add(m, stat, time.Hour, func(_ time.Time, v float64) {
		if stat == types.StatisticMaximum {
			*into = max(*into, v)
		} else {
			*into += v
		}
	})
}

// byMinute returns a series that send fills.
func (r *request) byMinute(m metric, stat types.Statistic) series {
	s := series{}
	r.add(m, stat, time.Minute, func(t time.Time, v float64) { s[t.Unix()] = v })
	return s
}

func (r *request) send(ctx context.Context, client cloudwatch.GetMetricDataAPIClient, start, end time.Time) error {
	pages := cloudwatch.NewGetMetricDataPaginator(client, &cloudwatch.GetMetricDataInput{MetricDataQueries: r.queries, StartTime: &start, EndTime: &end})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		for _, result := range page.MetricDataResults {
			receive := r.receivers[aws.ToString(result.Id)]
			complete := result.StatusCode == types.StatusCodeComplete || result.StatusCode == types.StatusCodePartialData && pages.HasMorePages()
			if receive == nil || !complete || len(result.Values) != len(result.Timestamps) {
				return fmt.Errorf("the result of query %s is incomplete (status %s)", aws.ToString(result.Id), result.StatusCode)
			}
			for i, v := range result.Values {
				receive(result.Timestamps[i], v)
			}
		}
	}
	return nil
}

// consumption is what a table or a global secondary index consumed, and when it existed.
type consumption struct{ reads, writes, existed series }

// readMetrics changes o only if all metrics arrive.
func readMetrics(ctx context.Context, client cloudwatch.GetMetricDataAPIClient, o *advise.Observation, streamCreated time.Time) error {
	filled := *o
	filled.Resources = slices.Clone(o.Resources)
	r := &request{receivers: map[string]func(time.Time, float64){}}
	table := dimensions{}.with(history.TableName, o.Table)
	r.addTable(table, &filled)
	recorded := r.byMinute(table.roundtable(history.RecordedMinutes), types.StatisticSum)
	ages := r.byMinute(table.roundtable(history.StreamRecordAge), types.StatisticMaximum)
	consumed := make([]consumption, len(o.Resources))
	for i := range filled.Resources {
		consumed[i] = r.addResource(table, &filled.Resources[i])
	}
	// The current minute counts for the checks. It is not among the recorded ones, which are priced.
	if err := r.send(ctx, client, o.Start, o.End.Truncate(time.Minute).Add(time.Minute)); err != nil {
		return err
	}

	for i, c := range consumed {
		minutes := slices.DeleteFunc(recorded.minutes(), func(m int64) bool { return i > 0 && c.existed[m] == 0 })
		filled.Resources[i].ReadUnits, filled.Resources[i].WriteUnits = c.reads.at(minutes), c.writes.at(minutes)
	}
	filled.StreamReads, filled.FirstUnreadWrite = streamReads(ages, consumed[0].writes, streamCreated)
	*o = filled
	return nil
}

func (r *request) addTable(table dimensions, o *advise.Observation) {
	const writes = history.ConsumedWriteCapacityUnits
	r.total(table.with(history.Source, history.SourceCustomer).dynamoDB(writes), types.StatisticSum, &o.LocalUnits)
	r.total(table.with(history.Source, history.SourceGlobalTable).dynamoDB(writes), types.StatisticSum, &o.ReplicatedUnits)
	r.total(table.roundtable(history.ReplicationConflicts), types.StatisticSum, &o.Conflicts)
	r.total(table.roundtable(history.ItemSize), types.StatisticSampleCount, &o.ItemSizes.Count)
	r.total(table.roundtable(history.ItemSize), types.StatisticMaximum, &o.ItemSizes.MaxBytes)
	r.total(table.roundtable(history.LargeItemCount), types.StatisticSum, &o.ItemSizes.Large)
}

func (r *request) addResource(d dimensions, resource *advise.Resource) consumption {
	switch {
	case resource.Local:
		d = d.with(history.LocalSecondaryIndexName, resource.Index)
	case resource.Index != "":
		d = d.with(history.GlobalSecondaryIndexName, resource.Index)
	}
	r.addPages(d.with(history.Operation, "Scan"), &resource.Scans)
	r.addPages(d.with(history.Operation, "Query"), &resource.Queries)
	if resource.Local {
		return consumption{}
	}
	keyRange := d.with(history.Limit, history.LimitKeyRange)
	for _, m := range []metric{
		d.dynamoDB(history.ReadKeyRangeThroughputThrottleEvents), keyRange.roundtable(history.ObservedReadThrottleEvents),
		d.dynamoDB(history.WriteKeyRangeThroughputThrottleEvents), keyRange.roundtable(history.ObservedWriteThrottleEvents),
	} {
		r.total(m, types.StatisticSum, &resource.PartitionThrottles)
	}
	r.total(d.dynamoDB(history.ReadThrottleEvents), types.StatisticSum, &resource.Throttles)
	r.total(d.dynamoDB(history.WriteThrottleEvents), types.StatisticSum, &resource.Throttles)
	c := consumption{
		reads:  r.byMinute(d.dynamoDB(history.ConsumedReadCapacityUnits), types.StatisticSum),
		writes: r.byMinute(d.dynamoDB(history.ConsumedWriteCapacityUnits), types.StatisticSum),
	}
	if resource.Index != "" {
		c.existed = r.byMinute(d.roundtable(history.ItemCount), types.StatisticSampleCount)
	}
	return c
}

func (r *request) addPages(d dimensions, p *advise.Pages) {
	r.total(d.roundtable(history.ScannedItemCount), types.StatisticSampleCount, &p.Count)
	r.total(d.roundtable(history.ScannedItemCount), types.StatisticSum, &p.Scanned)
	r.total(d.roundtable(history.MatchedItemCount), types.StatisticSum, &p.Matched)
}

// streamReads returns the reads since the current stream was created, and the first minute with
// writes after the last of them.
func streamReads(ages, writes series, created time.Time) (reads []advise.StreamRead, firstUnread time.Time) {
	for _, m := range ages.minutes() {
		if m >= created.Truncate(time.Minute).Unix() {
			reads = append(reads, advise.StreamRead{Minute: time.Unix(m, 0), Age: time.Duration(ages[m]) * time.Millisecond})
		}
	}
	if len(reads) == 0 {
		return nil, time.Time{}
	}
	for _, m := range writes.minutes() {
		if m > reads[len(reads)-1].Minute.Unix() {
			return reads, time.Unix(m, 0)
		}
	}
	return reads, time.Time{}
}
