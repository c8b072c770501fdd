package job

import (
	"math"
	"time"
)

const (
	// A rate covers the last rateWindow, or more if the job has had long waits. It is unknown until it
	// covers leastRateWindow, because the tasks of a job store their first steps at different times.
	rateWindow, leastRateWindow = time.Minute, 5 * time.Second
	// afterStall is how long a job must run again before its rate leaves a stall out. It exceeds one turn
	// in a shared slot, because the wait for the next turn is part of the job's speed.
	afterStall = 2 * timeSlice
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
	if len(m.samples) == 0 || p != m.samples[len(m.samples)-1].Progress {
		m.samples = append(m.samples, progressSample{now, p})
		m.samples = m.samples[m.outdated():]
		m.rate = rateBetween(m.samples[0], m.samples[len(m.samples)-1], regionTime)
	}
	first, last := m.samples[0].at, m.samples[len(m.samples)-1].at
	if now.Sub(last) > max(rateWindow, last.Sub(first)) {
		m.rate = Rate{}
	} else if regionTime.After(m.rate.ExpectedEnd) {
		m.rate.ExpectedEnd = time.Time{}
	}
	return m.rate
}

// outdated returns how many samples precede the window, or a stall that is over. A long wait takes only a
// little of the window, so that the rate of a job that shares a slot covers several turns.
func (m *rateMeter) outdated() int {
	var covered time.Duration
	waited := false
	for i := len(m.samples) - 1; i > 0; i-- {
		step := m.samples[i].at.Sub(m.samples[i-1].at)
		if covered >= rateWindow || step >= rateWindow && !waited && covered >= afterStall {
			return i
		}
		if step >= rateWindow {
			step, waited = leastRateWindow, true
		}
		covered += step
	}
	return 0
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
