package cloudwatch

import (
	"context"
	"math"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"

	"github.com/roundtabledb/roundtable/region/monitoring/cloudwatch/internal/metricmath"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

const (
	// maxMathInput bounds the periods that a request with expressions reads. Functions such as
	// AVG depend on the whole time range, so each page reads all of it.
	maxMathInput = 500_000
	// maxResults bounds the series of a response. An expression can return many.
	maxResults = 4 * maxQueries
)

// result is a series that a query returns.
type result struct {
	id string
	metricmath.Series
}

func (a *API) getMetricData(ctx context.Context, in *cloudwatch.GetMetricDataInput) (*cloudwatch.GetMetricDataOutput, error) {
	queries, err := a.parseData(in)
	if err != nil {
		return nil, err
	}
	page, err := newPage(in, a.o.Now())
	if err != nil {
		return nil, err
	}
	var metrics []*dataQuery
	var expressions []*metricmath.Expression
	var selections []selection
	for i := range queries {
		if q := &queries[i]; q.expression != nil {
			expressions = append(expressions, q.expression)
		} else {
			metrics, selections = append(metrics, q), append(selections, q.selection)
		}
	}
	if len(expressions) == 0 {
		page.narrow(selections)
	} else if n := countPeriods(page.window, selections); n > maxMathInput {
		return nil, awsjson.Validationf("A request with expressions can read up to %d datapoints, and this one reads %d. "+
			"Use a longer period, a shorter time range or fewer metrics.", maxMathInput, n)
	}
	inputs, err := a.readMetrics(ctx, page.window, metrics, selections)
	if err != nil {
		return nil, err
	}
	evaluator := metricmath.NewEvaluator(inputs, expressions, func(period int64) int { return page.window.grid(period).length })
	results, err := a.evaluate(evaluator, queries)
	if err != nil {
		return nil, err
	}
	return page.output(results), nil
}

func countPeriods(r timeRange, selections []selection) int {
	n := 0
	for _, s := range selections {
		n += r.grid(s.period).length
	}
	return n
}

// readMetrics returns the statistic of each metric for every period of a range.
func (a *API) readMetrics(ctx context.Context, r timeRange, metrics []*dataQuery, selections []selection) ([]metricmath.Metric, error) {
	found, err := a.read(ctx, r, selections)
	if err != nil {
		return nil, err
	}
	labels := standardLabels(metrics)
	inputs := make([]metricmath.Metric, len(metrics))
	for i, q := range metrics {
		g := r.grid(q.period)
		values := slices.Repeat([]float64{math.NaN()}, g.length)
		for _, p := range found[i].Points {
			if at := floorDiv(p.Time.Unix()-g.first, g.period); at >= 0 && at < int64(g.length) {
				values[at] = q.statistic(p)
			}
		}
		inputs[i] = metricmath.Metric{ID: q.id, Series: metricmath.Series{Label: a.labelOf(q, labels[i], q.period), Period: q.period, Values: values}}
	}
	return inputs, nil
}

// evaluate returns the series of the queries that return data, in the order of the request.
func (a *API) evaluate(evaluator *metricmath.Evaluator, queries []dataQuery) ([]result, error) {
	var results []result
	for i := range queries {
		q := &queries[i]
		if !q.returnData {
			if err := evaluator.Check(q.id); err != nil {
				return nil, awsjson.Validationf("%v", err)
			}
			continue
		}
		series, isArray, err := evaluator.Result(q.id)
		if err != nil {
			return nil, awsjson.Validationf("%v", err)
		}
		if len(results)+len(series) > maxResults {
			return nil, awsjson.Validationf("The request returns more than %d time series.", maxResults)
		}
		for _, s := range series {
			if q.period != 0 && s.Period != 0 && s.Period != q.period {
				return nil, awsjson.Validationf("Error in expression '%s': a Period (%d) that differs from that of its metrics (%d) is not supported", q.id, q.period, s.Period)
			}
			if isArray {
				s.Label = a.elementLabel(q, s.Label, s.Period)
			} else if q.expression != nil {
				s.Label = a.labelOf(q, q.id, s.Period)
			}
			results = append(results, result{q.id, s})
		}
	}
	return results, nil
}
