package audit

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

const (
	// repeatPeriod is how long failures are counted before the counts are written.
	repeatPeriod = time.Minute
	// maxEqual is how many equal failures are written in a period.
	maxEqual = 10
	// maxSigned and maxAnonymous bound all failures that are written, of callers with and without a valid signature.
	maxSigned    = 1000
	maxAnonymous = 100
	// various replaces the fields of an event that counts different failures.
	various = "*"
)

// repeats limits the lines that failed requests write in one period. The zero value is empty.
type repeats struct {
	written int
	// counts is by event, without its time and request ID.
	counts map[Event]*count
}

type count struct {
	written, omitted int64
	last             time.Time
}

// admit reports whether e is to be written. Otherwise it is counted.
func (r *repeats) admit(e Event, limit int) bool {
	at, full := e.Time, r.written == limit
	e.Time, e.Request = time.Time{}, ""
	if full && r.counts[e] == nil {
		e = Event{Region: e.Region, Node: e.Node, Principal: e.Principal, Source: various, Operation: various, Outcome: e.Outcome}
		if len(r.counts) >= 2*limit && r.counts[e] == nil { // the names of sessions are not limited
			e.Principal, e.Outcome = various, various
		}
	}
	c := r.counts[e]
	if c == nil {
		if r.counts == nil {
			r.counts = map[Event]*count{}
		}
		for _, field := range e.fields() {
			*field = strings.Clone(*field) // it may be a part of a large request
		}
		c = new(count)
		r.counts[e] = c
	}
	if full || c.written == maxEqual {
		c.omitted, c.last = c.omitted+1, at
		return false
	}
	c.written++
	r.written++
	return true
}

// take ends the period, and returns an event for each group of omitted failures, in order of time.
func (r *repeats) take() []Event {
	var events []Event
	for e, c := range r.counts {
		if c.omitted > 0 {
			e.Time, e.Count = c.last, c.omitted
			events = append(events, e)
		}
	}
	*r = repeats{}
	slices.SortFunc(events, func(a, b Event) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Count, b.Count)) })
	return events
}
