package store

import (
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/schedule"
)

// Action is a scheduled action.
type Action struct {
	Name    string    `json:"name"`
	Created time.Time `json:"created"`
	// Min and Max are the bounds to set. 0 keeps a bound.
	Min int64 `json:"min,omitempty"`
	Max int64 `json:"max,omitempty"`
	Timing
	// Since is when Timing was set.
	Since time.Time `json:"since"`
	// Next is the first run that has not been completed, or zero if there is none.
	Next time.Time `json:"next,omitzero"`
}

// Timing says when an action runs. Start and End are inclusive, and may be zero.
type Timing struct {
	Schedule string    `json:"schedule"`
	Timezone string    `json:"timezone,omitempty"`
	Start    time.Time `json:"start,omitzero"`
	End      time.Time `json:"end,omitzero"`
}

// Equal reports whether both have the same settings.
func (t Timing) Equal(other Timing) bool {
	return t.Schedule == other.Schedule && t.Timezone == other.Timezone && t.Start.Equal(other.Start) && t.End.Equal(other.End)
}

// Runs returns the instants at which the action runs.
func (a *Action) Runs() (schedule.Schedule, error) {
	origin := a.Start
	if origin.IsZero() {
		origin = a.Since
	}
	s, err := schedule.Parse(a.Schedule, a.Timezone, origin)
	return window{s, a.Start, a.End}, err
}

type window struct {
	schedule   schedule.Schedule
	start, end time.Time
}

func (w window) Next(t time.Time) time.Time {
	if t.Before(w.start) {
		t = w.start.Add(-time.Nanosecond)
	}
	next := w.schedule.Next(t)
	if !w.end.IsZero() && next.After(w.end) {
		return time.Time{}
	}
	return next
}

// FindAction returns the index that the action of a name has, or would have, in r.Actions.
func (r *Record) FindAction(name string) (int, bool) {
	return slices.BinarySearchFunc(r.Actions, name, func(a Action, name string) int { return strings.Compare(a.Name, name) })
}
