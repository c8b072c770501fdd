package chaos

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
)

func outcome(waits ...time.Duration) *sdk.Outcome {
	return &sdk.Outcome{
		WriteCounts: check.WriteCounts{Acknowledged: 1000, Same: 900, Other: 20, Unanswered: 5, Seen: 2},
		Items:       40, Histories: 3, Operations: 500, Converge: 250 * time.Millisecond,
		Writes: waits[0], Strong: waits[1], Eventual: waits[2],
		Lags: []time.Duration{12 * time.Millisecond, 3 * time.Second},
	}
}

func TestTable(t *testing.T) {
	r := &Result{Seed: 7, Seconds: 61.2, Transactions: 33, Evacuations: 4, Increments: 80, MergedIncrements: 70, MergedAttributes: 90,
		StrongTransfers: 50, StrongRetries: 17, StrongAudits: 25, StrongRestores: 2}
	kill, cut := draw{class: "kill a node", lasts: 2 * time.Second}, draw{class: "cut off a region", lasts: 12 * time.Second}
	r.add(kill, outcome(1100*time.Millisecond, time.Second, 2*time.Millisecond))
	r.add(cut, outcome(9*time.Millisecond, 8*time.Millisecond, 7*time.Millisecond))
	r.add(kill, outcome(900*time.Millisecond, 1234*time.Millisecond, 2*time.Millisecond))
	r.finish()
	var b strings.Builder
	if err := r.Write(&b); err != nil {
		t.Fatal(err)
	}
	want := `rounds: 3 in 1m1s, seed 7

writes acknowledged                3000
  lost                             0
  overwritten in the same region   2700
  overwritten from another region  60
writes with unknown outcome        15     6 of them were observed later
items that differ between regions  0      of 40
deleted items that came back       0
histories checked                  9      1500 operations, 0 histories undecided
transactions                       33
evacuations                        4      80 increments acknowledged
merged increments                  70     90 attribute writes acknowledged
transfers on a strong table        50     17 retried in another region
  reads of the total               25
  restores with the same total     2
lag between regions                3s     p99 3s, at most 3s
convergence time                   250ms  maximum, after the last write

FAULT             TIMES  LASTED  NO WRITE  NO STRONG READ  NO EVENTUAL READ  CONVERGED AFTER
cut off a region  1      12s     9ms       8ms             7ms               250ms
kill a node       2      2s      1.1s      1.2s            2ms               250ms
`
	if diff := cmp.Diff(want, trimmed(b.String())); diff != "" {
		t.Error(diff)
	}
	if err := r.Err(); err != nil {
		t.Errorf("nothing was broken, and it says %v", err)
	}
}

// trimmed removes the trailing white space from each line.
func trimmed(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = strings.TrimRight(line, " ")
	}
	return strings.Join(lines, "\n")
}

func TestBrokenPromises(t *testing.T) {
	for name, r := range map[string]*Result{
		"lost": {Lost: 1}, "divergent": {Divergent: 1}, "resurrected": {Resurrected: 1}, "else": {Broken: []string{"x"}},
	} {
		if !errors.Is(r.Err(), ErrBroken) {
			t.Errorf("%s: %v", name, r.Err())
		}
	}
}
