package chaos

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
)

// Write prints the result as human-readable tables.
func (r *Result) Write(out io.Writer) error {
	w := tabwriter.NewWriter(out, 2, 4, 2, ' ', 0)
	fmt.Fprintf(w, "rounds: %d in %v, seed %d\n\n", r.count(), time.Duration(r.Seconds*float64(time.Second)).Round(time.Second), r.Seed)
	onlyPartial := len(r.Faults) == 0 && len(r.Recoveries) > 0
	if !onlyPartial {
		fmt.Fprintf(w, "writes acknowledged\t%d\t\n", r.Acknowledged)
		fmt.Fprintf(w, "  lost\t%d\t\n", r.Lost)
		fmt.Fprintf(w, "  overwritten in the same region\t%d\t\n", r.Same)
		fmt.Fprintf(w, "  overwritten from another region\t%d\t\n", r.Other)
		fmt.Fprintf(w, "writes with unknown outcome\t%d\t%d of them were observed later\n", r.Unanswered, r.Seen)
		fmt.Fprintf(w, "items that differ between regions\t%d\tof %d\n", r.Divergent, r.Items)
		fmt.Fprintf(w, "deleted items that came back\t%d\t\n", r.Resurrected)
		fmt.Fprintf(w, "histories checked\t%d\t%d operations, %d histories undecided\n", r.Histories, r.Operations, r.Undecided)
	}
	fmt.Fprintf(w, "transactions\t%d\t\n", r.Transactions)
	if r.Evacuations > 0 {
		fmt.Fprintf(w, "evacuations\t%d\t%d increments acknowledged\n", r.Evacuations, r.Increments)
	} else {
		fmt.Fprintln(w, "evacuations\t0\tfailover was not checked")
	}
	if r.MergedIncrements > 0 {
		fmt.Fprintf(w, "merged increments\t%d\t%d attribute writes acknowledged\n", r.MergedIncrements, r.MergedAttributes)
	} else {
		fmt.Fprintln(w, "merged increments\t0\tattribute-level merge was not checked")
	}
	if r.StrongTransfers > 0 {
		fmt.Fprintf(w, "transfers on a strong table\t%d\t%d retried in another region\n", r.StrongTransfers, r.StrongRetries)
		fmt.Fprintf(w, "  reads of the total\t%d\t\n", r.StrongAudits)
		fmt.Fprintf(w, "  restores with the same total\t%d\t\n", r.StrongRestores)
	} else {
		fmt.Fprintln(w, "transfers on a strong table\t0\tstrong tables were not checked")
	}
	if !onlyPartial {
		fmt.Fprintf(w, "lag between regions\t%s\tp99 %s, at most %s\n", span(r.Lag.P50), span(r.Lag.P99), span(r.Lag.Max))
		fmt.Fprintf(w, "convergence time\t%s\tmaximum, after the last write\n", span(r.Converge))
		fmt.Fprintln(w, "\nFAULT\tTIMES\tLASTED\tNO WRITE\tNO STRONG READ\tNO EVENTUAL READ\tCONVERGED AFTER")
		for _, f := range r.Faults {
			fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%s\n", f.Fault, f.Times, span(f.Lasted), span(f.Writes), span(f.Strong), span(f.Eventual), span(f.Converge))
		}
	}
	if len(r.Recoveries) > 0 {
		fmt.Fprintln(w, "\nRECOVERY FROM\tREQUESTS\tREPLICATION\tNEW LEADERS")
	}
	for _, f := range r.Recoveries {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\n", f.Fault, span(f.Requests), span(f.Replication), f.Elections)
	}
	if len(r.Broken) > 0 {
		fmt.Fprintf(w, "\nBROKEN\n%s\n", strings.Join(r.Broken, "\n"))
	}
	if r.Kept != "" {
		fmt.Fprintf(w, "\nData and logs are kept in %s\n", r.Kept)
	}
	return w.Flush()
}

func (r *Result) count() int {
	n := len(r.Recoveries)
	for _, f := range r.Faults {
		n += f.Times
	}
	return n
}

// span formats milliseconds as a readable duration.
func span(ms float64) string { return short(time.Duration(ms * float64(time.Millisecond))).String() }

// short rounds a duration to its significant digits.
func short(d time.Duration) time.Duration {
	if d < time.Second {
		return d.Round(time.Millisecond)
	}
	return d.Round(100 * time.Millisecond)
}
