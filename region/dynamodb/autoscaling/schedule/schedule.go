// Package schedule evaluates the at, rate and cron expressions of Application Auto Scaling.
package schedule

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // the container image has no zoneinfo
)

// LastYear is the last year that an expression can name.
const LastYear = 2199

// maxInterval keeps the arithmetic of rates within a time.Duration.
const maxInterval = 100 * 365 * 24 * time.Hour

// Schedule is a set of instants.
type Schedule interface {
	// Next returns the first instant after t, or the zero time if there is none.
	Next(t time.Time) time.Time
}

// Parse reads an expression. zone is an IANA name, or empty for UTC. A rate begins at origin.
func Parse(expression, zone string, origin time.Time) (Schedule, error) {
	location, err := loadZone(zone)
	if err != nil {
		return nil, err
	}
	kind, rest, _ := strings.Cut(expression, "(")
	body, closed := strings.CutSuffix(rest, ")")
	switch {
	case closed && kind == "at":
		wall, err := time.Parse("2006-01-02T15:04:05", body)
		if err != nil || wall.Year() > LastYear {
			return nil, errors.New("an at expression has the form at(yyyy-mm-ddThh:mm:ss), and a year of at most 2199")
		}
		instant, _ := inZone(wall, location)
		return once(instant), nil
	case closed && kind == "rate":
		return parseRate(body, origin)
	case closed && kind == "cron":
		return parseCron(body, location)
	}
	return nil, errors.New("expected at(yyyy-mm-ddThh:mm:ss), rate(value unit) or cron(fields)")
}

// zonePattern excludes the other files of a machine's zoneinfo folder, such as localtime and
// right/UTC. The node that runs an action may not have them.
var zonePattern = regexp.MustCompile(`^([A-Z][\w+-]*(/[A-Z][\w+-]*)*)?$`)

func loadZone(name string) (*time.Location, error) {
	if zonePattern.MatchString(name) && name != "Local" {
		if location, err := time.LoadLocation(name); err == nil {
			return location, nil
		}
	}
	return nil, fmt.Errorf("unknown time zone %q", name)
}

// Latest returns the last instant of s from first to limit. first must be an instant of s.
func Latest(s Schedule, first, limit time.Time) time.Time {
	// Bisection, because a long outage can miss very many.
	for limit.After(first) {
		middle := first.Add(limit.Sub(first) / 2)
		if next := s.Next(middle); !next.IsZero() && !next.After(limit) {
			first = next
		} else {
			limit = middle
		}
	}
	return first
}

// inZone returns when the clocks of a zone show wall, which is given in UTC. Of a time that occurs
// twice it returns the first. For one that daylight saving time skips, it returns false and the
// instant at which the clocks would have shown it.
func inZone(wall time.Time, location *time.Location) (time.Time, bool) {
	offset := func(t time.Time) time.Duration {
		_, seconds := t.In(location).Zone()
		return time.Duration(seconds) * time.Second
	}
	before, after := offset(wall.AddDate(0, 0, -1)), offset(wall.AddDate(0, 0, 1))
	for _, candidate := range []time.Duration{before, after} {
		if instant := wall.Add(-candidate); offset(instant) == candidate {
			return instant, true
		}
	}
	return wall.Add(-before), false
}

type once time.Time

func (o once) Next(t time.Time) time.Time {
	if time.Time(o).After(t) {
		return time.Time(o)
	}
	return time.Time{}
}

type rate struct {
	origin   time.Time
	interval time.Duration
}

var rateUnits = map[string]time.Duration{"minute": time.Minute, "hour": time.Hour, "day": 24 * time.Hour}

func parseRate(body string, origin time.Time) (Schedule, error) {
	number, name, _ := strings.Cut(body, " ")
	value, err := strconv.ParseUint(number, 10, 32)
	unit := rateUnits[strings.TrimSuffix(name, "s")]
	if err != nil || value == 0 || unit == 0 {
		return nil, errors.New("a rate is a positive integer followed by minute, minutes, hour, hours, day or days")
	}
	if time.Duration(value) > maxInterval/unit {
		return nil, errors.New("a rate can be at most 100 years")
	}
	return rate{origin, time.Duration(value) * unit}, nil
}

func (r rate) Next(t time.Time) time.Time {
	if t.Before(r.origin) {
		return r.origin
	}
	return r.origin.Add(t.Sub(r.origin).Truncate(r.interval)).Add(r.interval)
}
