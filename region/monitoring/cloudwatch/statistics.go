package cloudwatch

import (
	"context"
	"math"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

// The limits of GetMetricStatistics.
const (
	maxStatisticsPoints = 1440
	maxStatistics       = 5
	maxPercentiles      = 10
)

func (a *API) getMetricStatistics(ctx context.Context, in *cloudwatch.GetMetricStatisticsInput) (*cloudwatch.GetMetricStatisticsOutput, error) {
	var c checker
	selected := selection{
		series:      c.series(&types.Metric{Namespace: in.Namespace, MetricName: in.MetricName, Dimensions: in.Dimensions}, ""),
		period:      c.period(in.Period, "Period"),
		unit:        in.Unit,
		percentiles: len(in.ExtendedStatistics) > 0,
	}
	checkEnum(&c, in.Unit, "Unit")
	c.times(in.StartTime, in.EndTime)
	percentiles := c.statistics(in)
	if c.err != nil {
		return nil, c.err
	}
	if n := ceilDiv(in.EndTime.Unix()-in.StartTime.Unix(), int64(*in.Period)); n > maxStatisticsPoints {
		return nil, invalidCombination("You have requested up to %d datapoints, which exceeds the limit of %d. "+
			"You may reduce the datapoints requested by increasing Period, or decreasing the time range.", n, maxStatisticsPoints)
	}
	results, err := a.read(ctx, newTimeRange(*in.StartTime, *in.EndTime, a.o.Now()), []selection{selected})
	if err != nil {
		return nil, err
	}
	out := &cloudwatch.GetMetricStatisticsOutput{Label: in.MetricName, Datapoints: []types.Datapoint{}}
	for _, p := range results[0].Points {
		d := datapoint(p, in.Statistics, percentiles)
		if len(in.Statistics)+len(d.ExtendedStatistics) > 0 {
			d.Unit = types.StandardUnit(results[0].Unit)
			out.Datapoints = append(out.Datapoints, d)
		}
	}
	// Rounding the start down can add a period.
	out.Datapoints = out.Datapoints[:min(len(out.Datapoints), maxStatisticsPoints)]
	return out, nil
}

// statistics checks the statistics of a request, and returns its percentiles by name. CloudWatch
// documents that a request has only one kind. Returning both does no harm, so it is allowed.
func (c *checker) statistics(in *cloudwatch.GetMetricStatisticsInput) map[string]statistic {
	if len(in.Statistics)+len(in.ExtendedStatistics) == 0 {
		c.fail(invalidCombination("At least one of the parameters Statistics and ExtendedStatistics must be specified."))
	}
	if !c.size(len(in.Statistics), "Statistics", maxStatistics) || !c.size(len(in.ExtendedStatistics), "ExtendedStatistics", maxPercentiles) {
		return nil
	}
	for i, s := range in.Statistics {
		c.present(s != "", member("Statistics", i))
		checkEnum(c, s, member("Statistics", i))
	}
	percentiles := map[string]statistic{}
	for i, name := range in.ExtendedStatistics {
		percentiles[name] = percentile(name)
		if percentiles[name] == nil {
			c.fail(invalidValue("The value %q for parameter %s is not supported. Use a percentile from p0 to p100.", name, member("ExtendedStatistics", i)))
		}
	}
	return percentiles
}

func datapoint(p history.Point, wanted []types.Statistic, percentiles map[string]statistic) types.Datapoint {
	d := types.Datapoint{Timestamp: &p.Time}
	fields := map[types.Statistic]**float64{
		types.StatisticSampleCount: &d.SampleCount,
		types.StatisticAverage:     &d.Average,
		types.StatisticSum:         &d.Sum,
		types.StatisticMinimum:     &d.Minimum,
		types.StatisticMaximum:     &d.Maximum,
	}
	for _, s := range wanted {
		*fields[s] = aws.Float64(statistics[s](p))
	}
	for name, of := range percentiles {
		value := of(p)
		if math.IsNaN(value) {
			continue
		}
		if d.ExtendedStatistics == nil {
			d.ExtendedStatistics = map[string]float64{}
		}
		d.ExtendedStatistics[name] = value
	}
	return d
}
