package schedule

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// field describes one of the six fields of a cron expression.
type field struct {
	name        string
	first, last int
	// names stand for the values from first on.
	names []string
}

var (
	minuteField  = field{name: "minutes", last: 59}
	hourField    = field{name: "hours", last: 23}
	dayField     = field{name: "day-of-month", first: 1, last: 31}
	monthField   = field{name: "month", first: 1, last: 12, names: strings.Fields("JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC")}
	weekdayField = field{name: "day-of-week", first: 1, last: 7, names: strings.Fields("SUN MON TUE WED THU FRI SAT")}
	yearField    = field{name: "year", first: 1970, last: LastYear}
)

func (f field) invalid(text string) error {
	return fmt.Errorf("%q is not valid in the %s field, whose values are %d to %d", text, f.name, f.first, f.last)
}

func (f field) value(text string) (int, error) {
	if i := slices.Index(f.names, text); i >= 0 {
		return f.first + i, nil
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil || int(n) < f.first || int(n) > f.last {
		return 0, f.invalid(text)
	}
	return int(n), nil
}

// values reads a list of values, ranges and steps, and returns the values in ascending order.
func (f field) values(text string) ([]int, error) {
	var values []int
	size := f.last - f.first + 1
	for part := range strings.SplitSeq(text, ",") {
		span, stepText, stepped := strings.Cut(part, "/")
		step := 1
		if stepped {
			n, err := strconv.ParseUint(stepText, 10, 16)
			if err != nil || n == 0 || int(n) > size {
				return nil, f.invalid(part)
			}
			step = int(n)
		}
		from, to, err := f.span(span, stepped)
		if err != nil {
			return nil, err
		}
		if to < from { // FRI-MON wraps around
			to += size
		}
		for v := from; v <= to; v += step {
			values = append(values, f.first+(v-f.first)%size)
		}
	}
	slices.Sort(values)
	return slices.Compact(values), nil
}

// span reads "*", a range or a value. Before a step, a value begins a range.
func (f field) span(text string, stepped bool) (from, to int, err error) {
	if text == "*" {
		return f.first, f.last, nil
	}
	fromText, toText, isRange := strings.Cut(text, "-")
	from, err = f.value(fromText)
	switch {
	case err != nil:
		return 0, 0, err
	case isRange:
		to, err = f.value(toText)
		if err == nil && to < from && f.name == yearField.name {
			err = f.invalid(text)
		}
		return from, to, err
	case stepped:
		return from, f.last, nil
	}
	return from, from, nil
}

// dayRule reports whether a schedule runs on a date.
type dayRule func(date time.Time) bool

type cron struct {
	minutes, hours, months, years []int
	day                           dayRule
	location                      *time.Location
}

func parseCron(body string, location *time.Location) (Schedule, error) {
	fields := strings.Fields(strings.ToUpper(body))
	if len(fields) != 6 {
		return nil, errors.New("a cron expression has six fields: minutes, hours, day-of-month, month, day-of-week and year")
	}
	c := &cron{location: location}
	var errs [5]error
	c.minutes, errs[0] = minuteField.values(fields[0])
	c.hours, errs[1] = hourField.values(fields[1])
	c.months, errs[2] = monthField.values(fields[3])
	c.years, errs[3] = yearField.values(fields[5])
	switch day, weekday := fields[2], fields[4]; {
	case (day == "?") == (weekday == "?"):
		errs[4] = errors.New("exactly one of day-of-month and day-of-week must be ?")
	case day == "?":
		c.day, errs[4] = parseWeekday(weekday)
	default:
		c.day, errs[4] = parseDay(day)
	}
	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	return c, nil
}

// parseDay also reads L (the last day), L-2 (two days before it), 15W (the weekday nearest to the 15th) and LW.
func parseDay(text string) (dayRule, error) {
	base, nearest := strings.CutSuffix(text, "W")
	if !nearest && !strings.HasPrefix(text, "L") {
		days, err := dayField.values(text)
		return func(date time.Time) bool { return slices.Contains(days, date.Day()) }, err
	}
	number, fromEnd := strings.CutPrefix(base, "L-")
	n, err := dayField.value(number)
	if base == "L" {
		n, fromEnd, err = 0, true, nil
	}
	return func(date time.Time) bool {
		day := n
		if fromEnd {
			day = daysInMonth(date) - n
		}
		if day < 1 || day > daysInMonth(date) {
			return false
		}
		if nearest {
			day = nearestWeekday(date.AddDate(0, 0, day-date.Day()))
		}
		return date.Day() == day
	}, err
}

// parseWeekday also reads L (Saturday), 6L (the last Friday) and 6#3 (the third Friday).
func parseWeekday(text string) (dayRule, error) {
	if text == "L" {
		text = "SAT"
	}
	if name, ok := strings.CutSuffix(text, "L"); ok {
		want, err := weekdayField.value(name)
		return func(date time.Time) bool { return weekday(date) == want && date.Day()+7 > daysInMonth(date) }, err
	}
	if name, number, ok := strings.Cut(text, "#"); ok {
		week, err := strconv.Atoi(number)
		if err != nil || week < 1 || week > 5 {
			return nil, errors.New("# must be followed by a number from 1 to 5")
		}
		want, err := weekdayField.value(name)
		return func(date time.Time) bool { return weekday(date) == want && (date.Day()+6)/7 == week }, err
	}
	days, err := weekdayField.values(text)
	return func(date time.Time) bool { return slices.Contains(days, weekday(date)) }, err
}

func weekday(date time.Time) int { return int(date.Weekday()) + 1 }

func daysInMonth(date time.Time) int {
	return time.Date(date.Year(), date.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day()
}

// nearestWeekday returns the nearest day from Monday to Friday in the same month.
func nearestWeekday(date time.Time) int {
	day := date.Day()
	switch {
	case date.Weekday() == time.Saturday && day == 1:
		return day + 2
	case date.Weekday() == time.Saturday:
		return day - 1
	case date.Weekday() == time.Sunday && day == daysInMonth(date):
		return day - 2
	case date.Weekday() == time.Sunday:
		return day + 1
	}
	return day
}

func (c *cron) Next(t time.Time) time.Time {
	// Dates are kept in UTC, where every day has 24 hours.
	year, month, day := t.In(c.location).Date()
	for date := time.Date(year, month, day, 0, 0, 0, 0, time.UTC); date.Year() <= c.years[len(c.years)-1]; {
		if !slices.Contains(c.months, int(date.Month())) || !slices.Contains(c.years, date.Year()) {
			date = date.AddDate(0, 1, 1-date.Day())
			continue
		}
		if next := c.nextOn(date, t); !next.IsZero() {
			return next
		}
		date = date.AddDate(0, 0, 1)
	}
	return time.Time{}
}

// nextOn returns the first instant of a date that is after t, or the zero time.
func (c *cron) nextOn(date, t time.Time) time.Time {
	if !c.day(date) {
		return time.Time{}
	}
	for _, hour := range c.hours {
		for _, minute := range c.minutes {
			wall := date.Add(time.Duration(hour*60+minute) * time.Minute)
			if instant, exists := inZone(wall, c.location); exists && instant.After(t) {
				return instant
			}
		}
	}
	return time.Time{}
}
