package migrate

import (
	"fmt"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/internal/pace"
	"github.com/roundtabledb/roundtable/storage/item"
)

// demand is what a job needs from one table in one direction.
type demand struct {
	pacer *pace.Pacer
	// what names the table and the direction, and flag sets its limit.
	what, flag string
	// units is 0 if the size of the table is unknown. before is what the pacer had used at the start.
	units, before float64
}

func (c *Client) readDemand(table string, units float64) demand {
	p := c.meter(table).reads
	return demand{p, "reading " + table, "--read-capacity", units, p.Status().Used}
}

func (c *Client) writeDemand(table string, units float64) demand {
	p := c.meter(table).writes
	return demand{p, "writing " + table, "--write-capacity", units, p.Status().Used}
}

// unitsAfter estimates the cost of scanning a table and of writing its items, without the first done of them.
// Both are 0 if that is unknown: AWS updates the size of a table only every six hours.
func (t *table) unitsAfter(done int64) (reads, writes float64) {
	if t.TableSizeBytes <= 0 || t.ItemCount <= done {
		return 0, 0
	}
	items, bytes := float64(t.ItemCount-done), float64(t.TableSizeBytes)/float64(t.ItemCount)
	return readUnits(items * bytes), items * float64(item.WriteUnits(0, int(bytes)))
}

// forecast is the demands of a job, which it meets at the same time.
type forecast []demand

// left returns the time that the limits impose on the rest of the job, and the flag of the one that takes longest.
// known is false without a limit, or if a limited demand has an unknown size.
func (f forecast) left() (left time.Duration, flag string, known bool) {
	known = true
	for _, d := range f {
		s := d.pacer.Status()
		if !s.Limited() {
			continue
		}
		const longest = 100 * 365 * 24 * 3600 // seconds that fit into a Duration
		needs := time.Duration(min(longest, max(0, d.units-(s.Used-d.before)-s.Saved)/s.Rate) * float64(time.Second))
		if known = known && d.units > 0; flag == "" || needs > left {
			left, flag = needs, d.flag
		}
	}
	return left, flag, known && flag != ""
}

// announce prints the limits and the expected time, unless no table has a capacity that matters.
func (f forecast) announce(console Console) {
	var limits []string
	enforced := false
	for _, d := range f {
		s := d.pacer.Status()
		if enforced = enforced || !s.Unenforced; s.Limited() {
			limits = append(limits, fmt.Sprintf("%s at up to %s (%s)", d.what, unitsPerSecond(s.Rate), s.Reason))
		}
	}
	left, flag, known := f.left()
	switch {
	case limits == nil && enforced:
		console.printf("no capacity limits the pace, so the expected time is unknown until the speed has been measured")
	case limits == nil:
	case known:
		console.printf("%s\nexpected time: %s, if the reported size is current; %s changes the pace", strings.Join(limits, "\n"), approximately(left), flag)
	default:
		console.printf("%s\nexpected time: unknown, because the reported size is zero or out of date; %s changes the pace", strings.Join(limits, "\n"), flag)
	}
}

// status continues a progress line. total is an estimate, and rate the measured items per second.
func (f forecast) status(done, total int64, rate float64) string {
	left, flag, known := f.left()
	if measured := done < total && rate > 0; measured {
		left, known = max(left, time.Duration(min(1e9, float64(total-done)/rate))*time.Second), true
	}
	text := ", time left unknown"
	if known && done <= total {
		text = ", " + approximately(left) + " left"
	}
	for _, d := range f {
		if d.pacer.Status().Throttled {
			return text + ", throttled"
		}
	}
	if flag != "" {
		text += " (" + flag + ")"
	}
	return text
}

func unitsPerSecond(rate float64) string {
	if rate < 100 {
		return fmt.Sprintf("%.3g units/s", rate)
	}
	return fmt.Sprintf("%.0f units/s", rate)
}

func approximately(d time.Duration) string {
	switch {
	case d < 5*time.Second:
		return "a few seconds"
	case d < 2*time.Minute:
		return fmt.Sprintf("about %.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("about %.0f min", d.Minutes())
	case d < 72*time.Hour:
		return fmt.Sprintf("about %.1f h", d.Hours())
	}
	return fmt.Sprintf("about %.0f days", d.Hours()/24)
}
