package chaos

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
)

// Result holds the outcomes of all writes, and the violations that were found.
type Result struct {
	Seed    uint64  `json:"seed"`
	Seconds float64 `json:"seconds"`
	// Acknowledged counts the writes and deletions with a successful response. Lost should be 0.
	Acknowledged int `json:"acknowledged"`
	Lost         int `json:"lost"`
	// Unanswered counts those without a response, and Seen those among them whose effect was observed.
	Unanswered int `json:"unanswered"`
	Seen       int `json:"unanswered_and_seen"`
	// Same and Other are how many were overwritten in their region, and from another.
	Same  int `json:"overwritten_in_region"`
	Other int `json:"overwritten_from_another"`
	// Divergent counts the items that did not converge, and Resurrected those that returned after a deletion. Both
	// should be 0.
	Divergent   int `json:"divergent"`
	Resurrected int `json:"resurrected"`
	// Items were compared between all regions in the end.
	Items int `json:"items"`
	// Histories and Operations count what was checked for linearizability. Undecided counts the histories whose
	// check timed out.
	Histories  int `json:"histories"`
	Operations int `json:"operations"`
	Undecided  int `json:"undecided"`
	// Transactions counts the money transfers.
	Transactions int `json:"transactions"`
	// Evacuations completed while clients made Increments of one counter. With none, failover was not checked.
	Evacuations int `json:"evacuations"`
	Increments  int `json:"increments"`
	// MergedIncrements and MergedAttributes were acknowledged by a table with attribute-level merge. With
	// none, that was not checked.
	MergedIncrements int `json:"merged_increments"`
	MergedAttributes int `json:"merged_attributes"`
	// StrongTransfers and StrongAudits are the write and read transactions that succeeded on a strong table. With
	// none, that was not checked. StrongRetries succeeded with the token of a request to another region, and
	// StrongRestores counts the restores of the table that passed their check.
	StrongTransfers int `json:"strong_transfers"`
	StrongAudits    int `json:"strong_audits"`
	StrongRetries   int `json:"strong_retries"`
	StrongRestores  int `json:"strong_restores"`
	// Lag is how long after their acknowledgement writes were seen in another region.
	Lag Lag `json:"lag"`
	// Converge is the longest time that the regions took to converge after the last write.
	Converge float64 `json:"converge_ms"`
	// Faults holds the impact of each kind of fault, sorted by name.
	Faults []FaultResult `json:"faults"`
	// Recoveries has an entry for each partial network failure. Those rounds do not count in Faults, Lag or the numbers of writes.
	Recoveries []RecoveryResult `json:"recoveries,omitempty"`
	// Broken lists the violated guarantees.
	Broken []string `json:"broken,omitempty"`
	// Kept is the directory with the data and logs, after a violation.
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

// FaultResult is the impact of one kind of fault: the longest times for which an item could not be written or read,
// in the worst region.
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

// broken records a violated guarantee.
func (r *Result) broken(err error) {
	if err != nil {
		r.Broken = append(r.Broken, err.Error())
	}
}

// Fail records an unexpected failure of a process.
func (r *Result) Fail(err error) { r.broken(err) }

// add adds the outcome of a round.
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

// ErrBroken means that a guarantee was violated.
var ErrBroken = errors.New("a guarantee was violated")

// Err returns ErrBroken if a guarantee was violated.
func (r *Result) Err() error {
	if r.Broken != nil || r.Lost+r.Divergent+r.Resurrected > 0 {
		return ErrBroken
	}
	return nil
}
