package status

import "time"

// Overdue reports whether a scheduled check is late by more than its interval. A pass may take an
// hour however short the interval is.
func (c Check) Overdue(now time.Time) bool {
	return c.IntervalSeconds > 0 && !c.Due.IsZero() && now.Sub(c.Due) > max(time.Duration(c.IntervalSeconds)*time.Second, time.Hour)
}
