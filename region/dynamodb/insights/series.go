package insights

import (
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/region/dynamodb/insights/hotkey"
	"github.com/roundtabledb/roundtable/region/service/usage"
)

const (
	sketchCounters = 128
	// writeWeight is the weight of a write unit in DynamoDB's ranking. A partition serves three times
	// as many read units as write units.
	writeWeight = 3

	// A series keeps its latest minutes separately, and merges older ones by the hour. The margin over
	// 60 lets a report on the last hour be exact despite a client's clock skew.
	minuteWindows = 70
	hourWindows   = int(MaxHistory/time.Hour) + 1
)

// window is the accesses from Start until End, within one minute or one hour.
type window struct {
	Start   time.Time       `json:"start"`
	End     time.Time       `json:"end"`
	Summary *hotkey.Summary `json:"summary"`
}

// mergeWindows requires at least one window.
func mergeWindows(windows ...window) window {
	merged := windows[0]
	for _, w := range windows {
		if w.Start.Before(merged.Start) {
			merged.Start = w.Start
		}
		if w.End.After(merged.End) {
			merged.End = w.End
		}
	}
	merged.Summary = mergeSummaries(windows)
	return merged
}

func mergeSummaries(windows []window) *hotkey.Summary {
	summaries := make([]*hotkey.Summary, len(windows))
	for i, w := range windows {
		summaries[i] = w.Summary
	}
	return hotkey.Merge(summaries...)
}

// series counts the keys of one rule on one node. It is safe for concurrent use.
type series struct {
	id      ruleID
	created time.Time

	// live is the only part that requests lock.
	live struct {
		sync.Mutex
		sketch *hotkey.Sketch // nil until there is an access
	}

	// mu is locked before live.
	mu struct {
		sync.Mutex
		liveSince      time.Time
		minutes, hours []window // oldest first
	}
}

func newSeries(id ruleID, now time.Time) *series {
	s := &series{id: id, created: now}
	s.mu.liveSince = now
	return s
}

func (s *series) add(a *usage.Access) {
	weight := a.Units
	switch {
	case s.id.Kind.throttled() && a.Exceeded == usage.NoLimit:
		return
	case s.id.Kind.throttled():
		weight = 1
	case a.Write:
		weight *= writeWeight
	}
	key := hotkey.Key{Partition: a.Key.Partition}
	if s.id.Kind.hasSortKey() {
		key.Sort = a.Key.Sort
	}
	if weight <= 0 || s.id.Kind.hasSortKey() && len(key.Sort) == 0 {
		return
	}
	s.live.Lock()
	defer s.live.Unlock()
	if s.live.sketch == nil {
		s.live.sketch = hotkey.New(sketchCounters)
	}
	s.live.sketch.Add(key, weight, a.Write)
}

// rotate closes the current window if its minute is over, and trims all windows to windowBytes.
func (s *series) rotate(now time.Time, windowBytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	start, minute := s.mu.liveSince, now.Truncate(time.Minute)
	if !start.Truncate(time.Minute).Equal(minute) {
		s.live.Lock()
		sketch := s.live.sketch
		s.live.sketch = nil
		s.live.Unlock()
		s.mu.liveSince = minute
		if sketch != nil {
			s.mu.minutes = append(s.mu.minutes, window{start, start.Truncate(time.Minute).Add(time.Minute), sketch.Summary()})
		}
	}
	s.compactLocked(now)
	for _, windows := range [][]window{s.mu.minutes, s.mu.hours} {
		for i := range windows {
			windows[i].Summary = windows[i].Summary.Trim(windowBytes)
		}
	}
}

// compactLocked limits windows by number as well as by age, because the clock may jump back.
func (s *series) compactLocked(now time.Time) {
	m := &s.mu
	for len(m.minutes) > minuteWindows || len(m.minutes) > 0 && now.Sub(m.minutes[0].End) >= minuteWindows*time.Minute {
		oldest, last := m.minutes[0], len(m.hours)-1
		m.minutes = slices.Delete(m.minutes, 0, 1)
		if last >= 0 && m.hours[last].Start.Truncate(time.Hour).Equal(oldest.Start.Truncate(time.Hour)) {
			m.hours[last] = mergeWindows(m.hours[last], oldest)
		} else {
			m.hours = append(m.hours, oldest)
		}
	}
	for len(m.hours) > hourWindows || len(m.hours) > 0 && now.Sub(m.hours[0].End) >= MaxHistory {
		m.hours = slices.Delete(m.hours, 0, 1)
	}
}

// windows returns all that the series has, including the current minute.
func (s *series) windows(now time.Time) []window {
	s.mu.Lock()
	defer s.mu.Unlock()
	windows := slices.Concat(s.mu.hours, s.mu.minutes)
	s.live.Lock()
	defer s.live.Unlock()
	if s.live.sketch != nil {
		windows = append(windows, window{s.mu.liveSince, now, s.live.sketch.Summary()})
	}
	return windows
}

// span is a range of time that is divided into periods.
type span struct {
	// From and To are Unix seconds. To is exclusive.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Period is in seconds. 0 makes the whole span one period.
	Period int64 `json:"period,omitempty"`
}

// periodOf returns the start of the period that a window is reported in.
func (s span) periodOf(w window) int64 {
	if s.Period <= 0 || w.Start.Unix() < s.From {
		return s.From
	}
	return s.From + (w.Start.Unix()-s.From)/s.Period*s.Period
}

// group merges the windows that overlap the span into one for each period, oldest first.
func (s span) group(windows []window) []window {
	periods := map[int64][]window{}
	for _, w := range windows {
		if w.Start.Unix() < s.To && (w.Start.Unix() >= s.From || w.End.Unix() > s.From) {
			period := s.periodOf(w)
			periods[period] = append(periods[period], w)
		}
	}
	var grouped []window
	for _, members := range periods {
		grouped = append(grouped, mergeWindows(members...))
	}
	slices.SortFunc(grouped, func(a, b window) int { return a.Start.Compare(b.Start) })
	return grouped
}
