package advise

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/roundtabledb/roundtable/region/admin/advise/pricing"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

// Text renders the report for a terminal.
func (r *Report) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Table %s in %s, since %s (%s of complete metrics)\n",
		r.Table, r.Region, moment(r.Start), duration(time.Duration(r.RecordedMinutes)*time.Minute))

	findings := r.with(Finding)
	switch open := len(r.with(InsufficientData, Denied, Unavailable)); {
	case len(findings) > 0:
		fmt.Fprintf(&b, "\n%s\n", count(int64(len(findings)), "finding"))
	case open > 0:
		fmt.Fprintf(&b, "\nNo findings, but %s reached no result.\n", count(int64(open), "check"))
	default:
		b.WriteString("\nNo findings.\n")
	}
	for _, f := range findings {
		fmt.Fprintf(&b, "\n  %s\n%s%s", f.label(), wrap("    ", f.Summary), wrap("    ", "Change: "+f.Advice))
	}
	writeResults(&b, "Too little data", r.with(InsufficientData))
	writeResults(&b, "Not checked", r.with(Denied, Unavailable))
	writeResults(&b, "Passed", r.with(OK))
	r.Cost.write(&b)
	return b.String()
}

func (r *Report) with(statuses ...Status) []Result {
	return slices.DeleteFunc(slices.Clone(r.Checks), func(c Result) bool { return !slices.Contains(statuses, c.Status) })
}

func (r Result) label() string {
	if r.Index == "" {
		return r.Check
	}
	return r.Check + " (" + r.Index + ")"
}

// writeResults lists results, and those with the same summary together.
func writeResults(b *strings.Builder, title string, results []Result) {
	if len(results) > 0 {
		fmt.Fprintf(b, "\n%s\n", title)
	}
	var summaries []string
	labels := map[string][]string{}
	for _, r := range results {
		if labels[r.Summary] == nil {
			summaries = append(summaries, r.Summary)
		}
		labels[r.Summary] = append(labels[r.Summary], r.label())
	}
	for _, summary := range summaries {
		b.WriteString(item(strings.Join(labels[summary], ", ") + ": " + summary))
	}
}

func (c *Cost) write(b *strings.Builder) {
	if c.Status != OK {
		fmt.Fprintf(b, "\nNo cost estimate\n%s", item(strings.Join(c.Notes, " ")))
		return
	}
	fmt.Fprintf(b, "\nCost per month on AWS, in %s (%s prices of %s)\n", c.Prices.Currency, c.Prices.Region, c.Prices.Date)
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "%-15s\tREADS\tWRITES\tREPLICATED WRITES\tSTORAGE\tTOTAL\t\n", "PLAN")
	for _, p := range c.Plans {
		fmt.Fprint(w, printer.Sprintf("%-15s\t%.2f\t%.2f\t%.2f\t%.2f\t%.2f\t\n", p.Name, p.Reads, p.Writes, p.ReplicatedWrites, p.Storage, p.Total))
	}
	_ = w.Flush() // a strings.Builder cannot fail
	b.WriteByte('\n')
	for _, line := range slices.Concat(c.scalingNotes(), c.reservationNotes(), c.Notes) {
		b.WriteString(item(line))
	}
}

func (c *Cost) scalingNotes() (notes []string) {
	intro := fmt.Sprintf("Auto scaling to %d%% utilization would have throttled", pricing.TargetPercent)
	for _, r := range c.AutoScaling {
		if r.ThrottledUnits == 0 {
			continue
		}
		kind, resource := "read", Resource{Index: r.Index}
		if r.Write {
			kind = "write"
		}
		notes = append(notes, printer.Sprintf("%s %.0f %s units of %s (%.2f%%), in %s.",
			intro, r.ThrottledUnits, kind, resource.name(), 100*r.ThrottledUnits/r.Units, count(int64(r.ThrottledMinutes), "minute")))
	}
	if len(notes) == 0 {
		return []string{intro + " nothing."}
	}
	return notes
}

func (c *Cost) reservationNotes() (notes []string) {
	for _, p := range c.Plans {
		switch {
		case p.ReadBlocks+p.WriteBlocks > 0:
			notes = append(notes, printer.Sprintf("%s: %d read and %d write units; includes %.2f up front, spread over the term.",
				p.Name, p.ReadBlocks*pricing.BlockUnits, p.WriteBlocks*pricing.BlockUnits, p.Upfront))
		case p.Name == pricing.ReservedOneYear || p.Name == pricing.ReservedThreeYear:
			notes = append(notes, fmt.Sprintf("%s: no block of %d units would pay off.", p.Name, pricing.BlockUnits))
		}
	}
	return notes
}

// item is a paragraph with a hanging indent.
func item(text string) string { return wrap("    ", text)[2:] }

// wrap breaks text into indented lines.
func wrap(indent, text string) string {
	const width = 100
	var lines strings.Builder
	var line []string
	length := len(indent)
	for word := range strings.SplitSeq(printable.Line(text), " ") {
		if len(line) > 0 && length+len(word) > width {
			lines.WriteString(indent + strings.Join(line, " ") + "\n")
			line, length = nil, len(indent)
		}
		line, length = append(line, word), length+len(word)+1
	}
	return lines.String() + indent + strings.Join(line, " ") + "\n"
}
