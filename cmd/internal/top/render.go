package top

import (
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

type list struct {
	title     string
	throttled bool
	keys      []insights.Key
}

// render returns at most rows lines, without control characters.
func render(report *insights.Report, rows int) (lines []string) {
	for _, m := range report.Missing {
		lines = append(lines, fmt.Sprintf("Requests to node %s are missing: %s", m.Node, m.Reason))
	}
	for i := range report.Sections {
		lines = append(lines, renderSection(report, &report.Sections[i], rows-len(lines))...)
	}
	for i := range lines {
		lines[i] = printable.Line(lines[i])
	}
	return lines[:min(len(lines), rows)]
}

func renderSection(report *insights.Report, s *insights.Section, rows int) []string {
	name := report.Table
	if s.Index != "" {
		name += ", index " + s.Index + ","
	}
	duration := max(s.End.Sub(s.Start), time.Millisecond)
	seconds := duration.Seconds()
	lines := []string{
		fmt.Sprintf("%s in %s: %v until %s UTC", name, report.Region, duration.Round(time.Millisecond), s.End.UTC().Format(time.TimeOnly)),
		fmt.Sprintf("Per second: %.1f accesses, %.1f RCU, %.1f WCU, %.1f throttles. Partition keys: %d",
			float64(s.Accesses)/seconds, s.ReadUnits/seconds, s.WriteUnits/seconds, float64(s.Throttles)/seconds, s.DistinctPartitionKeys),
	}
	lists := slices.DeleteFunc([]list{
		{"MOST ACCESSED PARTITION KEYS", false, s.PartitionKeys},
		{"MOST ACCESSED ITEMS", false, s.Items},
		{"MOST THROTTLED PARTITION KEYS", true, s.ThrottledPartitionKeys},
		{"MOST THROTTLED ITEMS", true, s.ThrottledItems},
	}, func(l list) bool { return len(l.keys) == 0 })
	if len(lists) == 0 {
		return append(lines, "", "No key was accessed. Scans are not counted.")
	}
	const headingRows = 2
	keysEach := max((rows-len(lines))/len(lists)-headingRows, 1)
	for _, l := range lists {
		columns := fmt.Sprintf("%9s %9s", "RCU/S", "WCU/S")
		if l.throttled {
			columns = fmt.Sprintf("%19s", "THROTTLES/S")
		}
		lines = append(lines, "", fmt.Sprintf("%6s %s  %s", "SHARE", columns, l.title))
		for _, k := range l.keys[:min(len(l.keys), keysEach)] {
			rates := fmt.Sprintf("%9.1f %9.1f", k.ReadUnits/seconds, k.WriteUnits/seconds)
			if l.throttled {
				rates = fmt.Sprintf("%19.1f", k.Value/seconds)
			}
			lines = append(lines, fmt.Sprintf("%5.1f%% %s  %s", 100*k.Share, rates, k.Text))
		}
	}
	return lines
}
