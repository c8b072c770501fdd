package advise

import (
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/region/admin/advise/pricing"
)

// Report is the advice for one table. Its JSON is a stable interface.
type Report struct {
	Table  string    `json:"table"`
	Region string    `json:"region"`
	Start  time.Time `json:"start"`
	End    time.Time `json:"end"`
	// RecordedMinutes is the number of minutes between them with complete metrics.
	RecordedMinutes int      `json:"recordedMinutes"`
	Checks          []Result `json:"checks"`
	Cost            Cost     `json:"cost"`
}

// Status is the outcome of a check.
type Status string

// The outcomes. Only OK and Finding say anything about the table's health.
const (
	OK               Status = "ok"
	Finding          Status = "finding"
	NotApplicable    Status = "not-applicable"
	InsufficientData Status = "insufficient-data"
	Denied           Status = "denied"
	Unavailable      Status = "unavailable"
)

// Result is the outcome of one check for the table or one of its indexes.
type Result struct {
	Check   string `json:"check"`
	Index   string `json:"index,omitempty"`
	Status  Status `json:"status"`
	Summary string `json:"summary"`
	// Advice says what to change. Only findings have it.
	Advice  string  `json:"advice,omitempty"`
	Numbers Numbers `json:"numbers,omitempty"`
}

// Numbers are the figures behind a result, by name.
type Numbers map[string]float64

func (n Numbers) result(status Status, format string, args ...any) Result {
	return Result{Status: status, Summary: printer.Sprintf(format, args...), Numbers: n}
}

func (r Result) advise(format string, args ...any) Result {
	r.Advice = fmt.Sprintf(format, args...)
	return r
}

func (s Source) result() Result { return Result{Status: s.Status, Summary: s.Reason} }

func notApplicable(reason string) Result { return Result{Status: NotApplicable, Summary: reason} }

// checks run in this order, each on the resources that it applies to.
var checks = []struct {
	name    string
	applies func(*Resource) bool
	run     func(*Observation, *Resource) Result
}{
	{"key-skew", isPartitioned, keySkew},
	{"key-cardinality", isPartitioned, keyCardinality},
	{"scan-filter", isAny, scanFilter},
	{"query-filter", isAny, queryFilter},
	{"unused-index", isIndex, unusedIndex},
	{"item-size", isTable, itemSize},
	{"stream-lag", isTable, streamLag},
	{"conflicts", isTable, conflicts},
	{"pitr", isTable, pitr},
}

func isAny(*Resource) bool           { return true }
func isTable(r *Resource) bool       { return r.Index == "" }
func isIndex(r *Resource) bool       { return r.Index != "" }
func isPartitioned(r *Resource) bool { return !r.Local }

// Analyze runs all checks and estimates the cost.
func Analyze(o *Observation, prices pricing.Prices) Report {
	report := Report{
		Table: o.Table, Region: o.Region, Start: o.Start, End: o.End,
		RecordedMinutes: len(o.Resources[0].ReadUnits), Cost: cost(o, prices),
	}
	for _, check := range checks {
		for i := range o.Resources {
			r := &o.Resources[i]
			if !check.applies(r) {
				continue
			}
			result := check.run(o, r)
			result.Check, result.Index = check.name, r.Index
			report.Checks = append(report.Checks, result)
		}
	}
	return report
}
