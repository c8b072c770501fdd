package chaos

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/chaos/traffic/sdk"
)

// Result is what became of all writes, and what was seen broken.
type Result struct {
	Seed    uint64  `json:"seed"`
	Seconds float64 `json:"seconds"`
	// Acknowledged counts writes and deletions that had an answer, by which they were done.
	// Lost should be 0.
	Acknowledged int `json:"acknowledged"`
	Lost         int `json:"lost"`
	// Unanswered is those without one, and Seen those of them that somebody has seen.
	Unanswered int `json:"unanswered"`
	Seen       int `json:"unanswered_and_seen"`
	// Same and Other are how many were overwritten in their region, and from another.
	Same  int `json:"overwritten_in_region"`
	Other int `json:"overwritten_from_another"`
	// Divergent items did not become the same in all regions, Resurrected ones came back after
	// they had been deleted. Both should be 0.
	Divergent   int `json:"divergent"`
	Resurrected int `json:"resurrected"`
	// Items were compared between all regions in the end.
	Items int `json:"items"`
	// Histories of so many Operations were checked for linearizability. Of those that are
	// Undecided it took too long to say.
	Histories  int `json:"histories"`
	Operations int `json:"operations"`
	Undecided  int `json:"undecided"`
	// Transactions have moved money.
	Transactions int `json:"transactions"`
	// Evacuations completed while clients made Increments of one counter. With none, failover was not checked.
	Evacuations int `json:"evacuations"`
	Increments  int `json:"increments"`
	// MergedIncrements and MergedAttributes were acknowledged by a table with attribute-level merge. With
	// none, that was not checked.
	MergedIncrements int `json:"merged_increments"`
	MergedAttributes int `json:"merged_attributes"`
	// Lag is how long after their acknowledgement writes were seen in another region.
	Lag Lag `json:"lag"`
	// Converge is the longest that regions took to be the same after the last write.
	Converge float64 `json:"converge_ms"`
	// Faults is what the faults cost, in order of their names.
	Faults []FaultResult `json:"faults"`
	// Broken is what was promised and did not hold.
	Broken []string `json:"broken,omitempty"`
	// Kept is where data and logs are, if something was broken.
	Kept string `json:"kept,omitempty"`

	rounds []FaultResult
	lags   []time.Duration
}

// Lag is quantiles of lags.
type Lag struct {
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
	Max float64 `json:"max_ms"`
}

// FaultResult is what faults of one kind cost: the longest times for which an item could not
// be written or read, in the region where that took longest.
type FaultResult struct {
	Fault string `json:"fault"`
	Times int    `json:"times"`
	// Lasted is how long they lasted at most.
	Lasted   float64 `json:"lasted_ms"`
	Writes   float64 `json:"no_write_ms"`
	Strong   float64 `json:"no_strong_read_ms"`
	Eventual float64 `json:"no_eventual_read_ms"`
	Converge float64 `json:"converge_ms"`
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// broken notes a promise that did not hold.
func (r *Result) broken(err error) {
	if err != nil {
		r.Broken = append(r.Broken, err.Error())
	}
}

// Fail notes what processes did that none should do.
func (r *Result) Fail(err error) { r.broken(err) }

// add adds what came of a round.
func (r *Result) add(d draw, o *sdk.Outcome) {
	r.Acknowledged, r.Lost = r.Acknowledged+o.Acknowledged, r.Lost+o.Lost
	r.Unanswered, r.Seen = r.Unanswered+o.Unanswered, r.Seen+o.Seen
	r.Same, r.Other = r.Same+o.Same, r.Other+o.Other
	r.Divergent, r.Resurrected, r.Items = r.Divergent+o.Divergent, r.Resurrected+o.Resurrected, o.Items
	r.Histories, r.Operations, r.Undecided = r.Histories+o.Histories, r.Operations+o.Operations, r.Undecided+o.Undecided
	r.lags = append(r.lags, o.Lags...)
	r.rounds = append(r.rounds, FaultResult{
		Fault: d.class, Times: 1, Lasted: ms(d.lasts),
		Writes: ms(o.Writes), Strong: ms(o.Strong), Eventual: ms(o.Eventual), Converge: ms(o.Converge),
	})
}

// finish sums up all rounds.
func (r *Result) finish() {
	r.Faults = nil
	for _, f := range r.rounds {
		r.Converge = max(r.Converge, f.Converge)
		at, known := slices.BinarySearchFunc(r.Faults, f.Fault, func(f FaultResult, name string) int { return strings.Compare(f.Fault, name) })
		if !known {
			r.Faults = slices.Insert(r.Faults, at, f)
			continue
		}
		sum := &r.Faults[at]
		sum.Times++
		sum.Lasted, sum.Converge = max(sum.Lasted, f.Lasted), max(sum.Converge, f.Converge)
		sum.Writes, sum.Strong, sum.Eventual = max(sum.Writes, f.Writes), max(sum.Strong, f.Strong), max(sum.Eventual, f.Eventual)
	}
	if n := len(r.lags); n > 0 {
		slices.Sort(r.lags)
		r.Lag = Lag{P50: ms(r.lags[n/2]), P99: ms(r.lags[n*99/100]), Max: ms(r.lags[n-1])}
	}
}

// ErrBroken says that something that was promised did not hold.
var ErrBroken = errors.New("a guarantee was violated")

// Err is ErrBroken if one was.
func (r *Result) Err() error {
	if r.Broken != nil || r.Lost+r.Divergent+r.Resurrected > 0 {
		return ErrBroken
	}
	return nil
}
