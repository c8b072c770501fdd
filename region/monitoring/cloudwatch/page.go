package cloudwatch

import (
	"container/heap"
	"encoding/base64"
	"encoding/binary"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"
	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// maxPagePoints is the default and the largest MaxDatapoints.
const maxPagePoints = 100_800

// maxPercentilePoints is the periods of a page with percentiles. It keeps even the widest
// histograms within what the history reads in one call.
const maxPercentilePoints = maxPagePoints / 5

// position orders the data points of a response: by time in the direction of the scan, then by
// the index of their series.
type position struct{ Time, Series int64 }

// dataToken is the NextToken of GetMetricData. Any node can continue from it.
type dataToken struct {
	// Request is a hash of the request, since a position means nothing in another.
	Request uint64
	Next    position
}

// page is one response of GetMetricData: the data points from a position on.
type page struct {
	request    uint64
	descending bool
	limit      int
	// start is the first position of the page, or nil for the first page.
	start *position
	// window is the time range that is read for the page. beyond is the position after it, or nil
	// if it reaches the end of the request's range.
	window timeRange
	beyond *position
}

func newPage(in *cloudwatch.GetMetricDataInput, now time.Time) (*page, error) {
	p := &page{
		descending: in.ScanBy != types.ScanByTimestampAscending,
		limit:      maxPagePoints,
		window:     newTimeRange(*in.StartTime, *in.EndTime, now),
	}
	if in.MaxDatapoints != nil {
		p.limit = min(p.limit, int(*in.MaxDatapoints))
	}
	identity := *in
	identity.NextToken, identity.MaxDatapoints = nil, nil
	p.request = xxhash.Sum64(awsjson.AppendShape(nil, &identity))
	if aws.ToString(in.NextToken) == "" {
		return p, nil
	}
	var token dataToken
	decoded, err := base64.RawURLEncoding.DecodeString(*in.NextToken)
	if err == nil {
		_, err = binary.Decode(decoded, binary.BigEndian, &token)
	}
	// The bounds keep arithmetic on the time from overflowing.
	if err != nil || token.Request != p.request || token.Next.Time < in.StartTime.Unix()-hour || token.Next.Time > in.EndTime.Unix()+1 {
		return nil, awsjson.NewException("InvalidNextToken", "The NextToken does not belong to this request.")
	}
	p.start = &token.Next
	return p, nil
}

// narrow shrinks the window to a limited number of periods of the selections from the page's
// start on, so that a long request is read piece by piece.
func (p *page) narrow(selections []selection) {
	w := &p.window
	switch {
	case p.start == nil:
	case p.descending:
		w.until = min(w.until, p.start.Time+1)
	default:
		w.from = max(w.from, p.start.Time)
	}
	most := maxPagePoints
	if slices.ContainsFunc(selections, func(s selection) bool { return s.percentiles }) {
		most = maxPercentilePoints
	}
	if countPeriods(*w, selections) <= most {
		return
	}
	shrunk := func(seconds int) timeRange {
		r := *w
		if p.descending {
			r.from += int64(seconds)
		} else {
			r.until -= int64(seconds)
		}
		return r
	}
	// A second has at most maxQueries periods, so the window keeps some and the scan advances.
	*w = shrunk(sort.Search(int(w.until-w.from), func(seconds int) bool {
		return countPeriods(shrunk(seconds), selections) <= most
	}))
	p.beyond = &position{Time: w.until}
	if p.descending {
		p.beyond = &position{Time: w.from - 1}
	}
}

func (p *page) before(a, b position) bool {
	if a.Time == b.Time {
		return a.Series < b.Series
	}
	return (a.Time > b.Time) == p.descending
}

// output merges the series in the order of positions until the page is full.
func (p *page) output(results []result) *cloudwatch.GetMetricDataOutput {
	out := &cloudwatch.GetMetricDataOutput{MetricDataResults: []types.MetricDataResult{}, Messages: []types.MessageData{}}
	pending := &cursors{page: p}
	for i, r := range results {
		out.MetricDataResults = append(out.MetricDataResults, types.MetricDataResult{
			Id: &r.id, Label: &r.Label, StatusCode: types.StatusCodeComplete, Timestamps: []time.Time{}, Values: []float64{},
		})
		if c := p.newCursor(i, r); c != nil {
			heap.Push(pending, c)
		}
	}
	for n := 0; n < p.limit && pending.Len() > 0; n++ {
		c := pending.heap[0]
		r := &out.MetricDataResults[c.series]
		r.Timestamps = append(r.Timestamps, time.Unix(c.position().Time, 0))
		r.Values = append(r.Values, c.values[c.index])
		if c.advance() {
			heap.Fix(pending, 0)
		} else {
			heap.Pop(pending)
		}
	}
	next := p.beyond
	if pending.Len() > 0 {
		next = new(pending.heap[0].position())
	}
	if next == nil || len(results) == 0 {
		return out
	}
	token, _ := binary.Append(nil, binary.BigEndian, dataToken{p.request, *next}) // it has a fixed size
	out.NextToken = aws.String(base64.RawURLEncoding.EncodeToString(token))
	for i := range out.MetricDataResults {
		out.MetricDataResults[i].StatusCode = types.StatusCodePartialData
	}
	return out
}

// cursor walks over the data points of one series.
type cursor struct {
	series      int
	grid        grid
	values      []float64
	index, step int
}

// newCursor returns a cursor at the first data point of a series in the page, or nil.
func (p *page) newCursor(series int, r result) *cursor {
	if len(r.Values) == 0 {
		return nil
	}
	c := &cursor{series: series, grid: p.window.grid(r.Period), values: r.Values, index: -1, step: 1}
	if p.descending {
		c.index, c.step = len(r.Values), -1
	}
	for c.advance() {
		if p.start == nil || !p.before(c.position(), *p.start) {
			return c
		}
	}
	return nil
}

func (c *cursor) position() position { return position{c.grid.time(c.index), int64(c.series)} }

// advance moves to the next data point, and reports whether there is one.
func (c *cursor) advance() bool {
	for c.index += c.step; c.index >= 0 && c.index < len(c.values); c.index += c.step {
		if !math.IsNaN(c.values[c.index]) {
			return true
		}
	}
	return false
}

// cursors is a heap.Interface whose top is the cursor at the first position.
type cursors struct {
	page *page
	heap []*cursor
}

func (h *cursors) Len() int { return len(h.heap) }
func (h *cursors) Less(i, j int) bool {
	return h.page.before(h.heap[i].position(), h.heap[j].position())
}
func (h *cursors) Swap(i, j int) { h.heap[i], h.heap[j] = h.heap[j], h.heap[i] }
func (h *cursors) Push(c any)    { h.heap = append(h.heap, c.(*cursor)) }

func (h *cursors) Pop() any {
	last := h.heap[len(h.heap)-1]
	h.heap = h.heap[:len(h.heap)-1]
	return last
}
