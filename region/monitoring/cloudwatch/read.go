package cloudwatch

import (
	"context"
	"math"
	"regexp"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

// selection is what a request reads of one series.
type selection struct {
	series history.Series
	period int64
	// unit, if set, must be the metric's. CloudWatch does not convert units.
	unit        types.StandardUnit
	percentiles bool
}

// read returns a result for each selection. It makes one call, since the history reads a table's
// rows once per call, and makes it even without queries, to learn whether the history is off.
func (a *API) read(ctx context.Context, r timeRange, selections []selection) ([]history.Result, error) {
	var queries []history.Query
	var positions []int
	for i, s := range selections {
		if g := r.grid(s.period); g.length > 0 {
			queries, positions = append(queries, g.query(s)), append(positions, i)
		}
	}
	found, err := a.o.History.Query(ctx, queries)
	if err != nil {
		return nil, err
	}
	results := make([]history.Result, len(selections))
	for j, i := range positions {
		if unit := string(selections[i].unit); unit == "" || unit == found[j].Unit {
			results[i] = found[j]
		}
	}
	return results, nil
}

// statistic computes a value of a period, or NaN if the metric does not have it.
type statistic func(history.Point) float64

var statistics = map[types.Statistic]statistic{
	types.StatisticSampleCount: func(p history.Point) float64 { return p.Count },
	types.StatisticAverage:     func(p history.Point) float64 { return p.Sum / p.Count },
	types.StatisticSum:         func(p history.Point) float64 { return p.Sum },
	types.StatisticMinimum:     func(p history.Point) float64 { return p.Min },
	types.StatisticMaximum:     func(p history.Point) float64 { return p.Max },
}

var percentilePattern = regexp.MustCompile(`^[pP](\d{1,2}(\.\d{0,10})?|100(\.0{0,10})?)$`)

// percentile returns the statistic of a name such as p99.9, or nil.
func percentile(name string) statistic {
	if !percentilePattern.MatchString(name) {
		return nil
	}
	rank, _ := strconv.ParseFloat(name[1:], 64) // the pattern is that of a number
	return func(p history.Point) float64 {
		if p.Distribution == nil {
			return math.NaN()
		}
		return max(p.Min, min(p.Distribution.Percentile(rank), p.Max))
	}
}
