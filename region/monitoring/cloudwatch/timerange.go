package cloudwatch

import (
	"time"

	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

// Times and periods are in seconds here, because a request's range can overflow a time.Duration.
const (
	minute = 60
	hour   = 60 * minute
	day    = 24 * hour
)

// timeRange is the part of a request's range that can have data.
type timeRange struct {
	// origin is the rounded StartTime. Periods begin at multiples of their length after it.
	origin int64
	// oldest is the start of the history.
	oldest int64
	// from and until select the periods that begin at or after from, and before until.
	from, until int64
}

// newTimeRange rounds the start down as CloudWatch does: the older it is, the coarser.
func newTimeRange(start, end, now time.Time) timeRange {
	step := int64(minute)
	switch age := now.Unix() - start.Unix(); {
	case age > 63*day:
		step = hour
	case age > 15*day:
		step = 5 * minute
	}
	origin := floorDiv(start.Unix(), step) * step
	return timeRange{
		origin: origin,
		oldest: now.Add(-history.Retention).Unix(),
		from:   origin,
		until:  min(end.Add(time.Second-1).Unix(), now.Unix()+1),
	}
}

// grid is a run of consecutive periods.
type grid struct {
	first, period int64
	length        int
}

// grid returns the periods of the range, without those that ended before the history begins.
func (r timeRange) grid(period int64) grid {
	first := max(ceilDiv(r.from-r.origin, period), floorDiv(r.oldest-r.origin, period))
	end := ceilDiv(r.until-r.origin, period)
	return grid{first: r.origin + first*period, period: period, length: int(max(0, end-first))}
}

func (g grid) time(i int) int64 { return g.first + int64(i)*g.period }

func (g grid) query(s selection) history.Query {
	return history.Query{
		Series:      s.series,
		Percentiles: s.percentiles,
		Start:       time.Unix(g.first, 0),
		End:         time.Unix(g.time(g.length), 0),
		Period:      time.Duration(g.period) * time.Second,
	}
}

func floorDiv(a, b int64) int64 {
	if a < 0 {
		a -= b - 1
	}
	return a / b
}

func ceilDiv(a, b int64) int64 { return floorDiv(a+b-1, b) }
