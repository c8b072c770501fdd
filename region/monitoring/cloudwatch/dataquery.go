package cloudwatch

import (
	"regexp"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/roundtabledb/roundtable/region/monitoring/cloudwatch/internal/metricmath"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// The limits of GetMetricData's model.
const (
	maxQueries    = 500
	maxExpression = 2048
)

var (
	idPattern       = regexp.MustCompile(`^[a-z][a-zA-Z0-9_]*$`)
	timezonePattern = regexp.MustCompile(`^[+-]\d\d[0-5]\d$`)
)

// dataQuery is a valid MetricDataQuery.
type dataQuery struct {
	id string
	// label is the template that the caller gave, or nil.
	label      *string
	returnData bool

	// A query has either a statistic of a selection, or an expression. An expression's selection
	// has at most a period.
	selection
	statisticName string
	statistic     statistic
	expression    *metricmath.Expression
}

// parseData checks a request of GetMetricData, and returns its queries.
func (a *API) parseData(in *cloudwatch.GetMetricDataInput) ([]dataQuery, error) {
	var c checker
	c.present(len(in.MetricDataQueries) > 0, "MetricDataQueries")
	c.size(len(in.MetricDataQueries), "MetricDataQueries", maxQueries)
	c.times(in.StartTime, in.EndTime)
	checkEnum(&c, in.ScanBy, "ScanBy")
	if in.MaxDatapoints != nil && *in.MaxDatapoints < 1 {
		c.fail(invalidValue("The parameter MaxDatapoints must be greater than 0."))
	}
	if in.LabelOptions != nil && in.LabelOptions.Timezone != nil && !timezonePattern.MatchString(*in.LabelOptions.Timezone) {
		c.fail(invalidValue("The parameter LabelOptions.Timezone must be + or - and four digits, such as +0130."))
	}
	var queries []dataQuery
	ids := map[string]bool{}
	for i := 0; i < len(in.MetricDataQueries) && c.err == nil; i++ {
		given, parameter := &in.MetricDataQueries[i], member("MetricDataQueries", i)
		q := c.dataQuery(given, parameter)
		if ids[q.id] {
			c.fail(invalidValue("The values for parameter Id in MetricDataQueries are not unique: %s.", q.id))
		}
		if given.AccountId != nil && *given.AccountId != a.o.Account {
			c.fail(invalidValue("The parameter %s.AccountId must be %s. Other accounts are not supported.", parameter, a.o.Account))
		}
		ids[q.id] = true
		queries = append(queries, q)
	}
	if c.err != nil {
		// GetMetricData reports every mistake in a parameter as a ValidationError.
		return nil, awsjson.Validationf("%s", awsjson.ExceptionOf(c.err).Message)
	}
	return queries, nil
}

func (c *checker) dataQuery(in *types.MetricDataQuery, parameter string) dataQuery {
	q := dataQuery{id: c.text(in.Id, parameter+".Id", maxName), label: in.Label, returnData: in.ReturnData == nil || *in.ReturnData}
	if !idPattern.MatchString(q.id) {
		c.fail(invalidValue("The value %s for parameter %s.Id is not matching the expected pattern %s.", q.id, parameter, idPattern))
	}
	c.label(aws.ToString(in.Label), parameter+".Label")
	switch {
	case (in.MetricStat == nil) == (in.Expression == nil):
		c.fail(invalidCombination("The parameter %s must have either MetricStat or Expression.", parameter))
	case in.Expression != nil:
		c.expression(&q, in, parameter)
	case in.Period != nil && *in.Period != aws.ToInt32(in.MetricStat.Period):
		c.fail(invalidCombination("The parameters %s.Period and %[1]s.MetricStat.Period must not differ.", parameter))
	default:
		c.metricStat(&q, in.MetricStat, parameter+".MetricStat")
	}
	return q
}

func (c *checker) expression(q *dataQuery, in *types.MetricDataQuery, parameter string) {
	text := c.text(in.Expression, parameter+".Expression", maxExpression)
	if in.Period != nil {
		q.period = c.period(in.Period, parameter+".Period")
	}
	if c.err != nil {
		return
	}
	expression, err := metricmath.Parse(q.id, text, max(minute, q.period))
	if err != nil {
		c.fail(invalidValue("%v", err))
	}
	q.expression = expression
}

func (c *checker) metricStat(q *dataQuery, in *types.MetricStat, parameter string) {
	if c.present(in.Metric != nil, parameter+".Metric") {
		q.series = c.series(in.Metric, parameter+".Metric.")
	}
	q.period, q.unit = c.period(in.Period, parameter+".Period"), in.Unit
	checkEnum(c, in.Unit, parameter+".Unit")
	q.statisticName = c.text(in.Stat, parameter+".Stat", maxName)
	q.statistic = statistics[types.Statistic(q.statisticName)]
	if q.statistic == nil {
		q.statistic, q.percentiles = percentile(q.statisticName), true
	}
	if q.statistic == nil {
		c.fail(invalidValue("The value %q for parameter %s.Stat is not supported. "+
			"Use SampleCount, Average, Sum, Minimum, Maximum or a percentile from p0 to p100.", q.statisticName, parameter))
	}
}
