package job

import (
	"math"
	"time"
)

const (
	// A rate covers the last rateSteps changes of progress, and the waits between them. That is at least
	// two turns of a job that shares a slot, because changes are at least publishInterval apart.
	rateSteps = int(2 * timeSlice / publishInterval)
	// A rate is unknown until it covers leastRateWindow, because the tasks of a job store their first steps
	// at different times.
	leastRateWindow = 5 * time.Second
	// A rate is unknown again after twice the longest wait that it covers without progress, within these bounds.
	minStale, maxStale = time.Minute, 10 * time.Minute
	// maxForecast keeps the end of a job that barely moves within the range of time.Duration.
	maxForecast = 10 * 365 * 24 * time.Hour
)

// Rate is the recent speed of a running job. A field is zero if it is unknown.
type Rate struct {
	ItemsPerSecond float64 `json:"itemsPerSecond,omitempty"`
	BytesPerSecond float64 `json:"bytesPerSecond,omitempty"`
	// ExpectedEnd is when the tasks will be done at that speed, in region time.
	ExpectedEnd time.Time `json:"expectedEnd,omitzero"`
}

// rateMeter derives a Rate from a job's progress. The Rate changes only with the progress, or to
// unknown, so that a stalled job causes no writes.
type rateMeter struct {
	samples []progressSample
	rate    Rate
}

type progressSample struct {
	at time.Time
	Progress
}

// observe returns the rate, given the progress and the region's time now.
func (m *rateMeter) observe(p Progress, regionTime time.Time) Rate {
	now := time.Now()
	if n := len(m.samples); n == 0 || p != m.samples[n-1].Progress && now.Sub(m.samples[n-1].at) >= publishInterval {
		m.samples = append(m.samples[max(0, n-rateSteps):], progressSample{now, p})
		m.rate = rateBetween(m.samples[0], m.samples[len(m.samples)-1], regionTime)
	}
	if now.Sub(m.samples[len(m.samples)-1].at) > min(max(minStale, 2*m.longestWait()), maxStale) {
		m.rate = Rate{}
	} else if regionTime.After(m.rate.ExpectedEnd) {
		m.rate.ExpectedEnd = time.Time{}
	}
	return m.rate
}

func (m *rateMeter) longestWait() (longest time.Duration) {
	for i, s := range m.samples[1:] {
		longest = max(longest, s.at.Sub(m.samples[i].at))
	}
	return longest
}

func rateBetween(first, last progressSample, regionTime time.Time) (r Rate) {
	elapsed := last.at.Sub(first.at)
	if elapsed < leastRateWindow {
		return r
	}
	perSecond := func(from, to int64) float64 { return float64(max(0, to-from)) / elapsed.Seconds() }
	r.ItemsPerSecond, r.BytesPerSecond = perSecond(first.Items, last.Items), perSecond(first.Bytes, last.Bytes)
	// Total may be unknown, or an estimate that the job has passed.
	if left := float64(last.Total-last.Done) / perSecond(first.Done, last.Done); left > 0 && left < maxForecast.Seconds() {
		r.ExpectedEnd = regionTime.UTC().Truncate(time.Second).Add(time.Duration(math.Ceil(left)) * time.Second)
	}
	return r
}
