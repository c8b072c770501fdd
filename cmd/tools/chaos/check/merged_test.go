package check_test

import (
	"math/big"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

func expectFinding(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestMergedCounter(t *testing.T) {
	m := check.NewMerged()
	// The amounts are 1, -10, 100, -1000 and 10000.
	for i, outcome := range []check.Outcome{check.Done, check.Done, check.Unknown, check.Unknown, check.Refused} {
		_, record, _ := m.Increment("k", "n", i%2 == 1)
		record(outcome)
	}
	for name, tt := range map[string]struct{ total, want string }{
		"only the acknowledged":      {"-9", ""},
		"one unknown":                {"91", ""},
		"both unknown":               {"-909", ""},
		"lost":                       {"-10", "the acknowledged increment 1e0 is counted 0 times"},
		"lost beside an unknown one": {"101", "the acknowledged increment -1e1 is counted 0 times"},
		"doubled":                    {"-8", "the acknowledged increment 1e0 is counted 2 times"},
		"doubled decrement":          {"-19", "the acknowledged increment -1e1 is counted 2 times"},
		"doubled unknown":            {"191", "the unanswered increment 1e2 is counted 2 times"},
		"refused and applied":        {"9991", "the refused increment 1e4 is counted 1 times"},
		"invented":                   {"99991", "nobody added 1e5"},
		"missing":                    {"", "counted 0 times"},
		"fraction":                   {"-9.5", "not an integer"},
	} {
		expectFinding(t, name, m.Check("amber", map[string]map[string]string{"k": {"n": tt.total}}), tt.want)
	}
	if increments, attributes := m.Count(check.Done); increments != 2 || attributes != 0 {
		t.Errorf("%d increments and %d attributes are acknowledged", increments, attributes)
	}
}

func TestMergedCounterFitsANumber(t *testing.T) {
	m, total := check.NewMerged(), new(big.Int)
	for amount, record, ok := m.Increment("k", "n", false); ok; amount, record, ok = m.Increment("k", "n", false) {
		n, _ := new(big.Int).SetString(amount, 10)
		if len(total.Add(total, n).String()) > 38 {
			t.Fatalf("%v has too many digits", total)
		}
		record(check.Done)
	}
	expectFinding(t, "a full counter", m.Check("amber", map[string]map[string]string{"k": {"n": total.String()}}), "")
}

func TestMergedAttribute(t *testing.T) {
	m := check.NewMerged()
	for _, outcome := range []check.Outcome{check.Done, check.Unknown, check.Done, check.Refused, check.Unknown} {
		_, record := m.Set("k", "a")
		record(outcome)
	}
	for value, valid := range map[string]bool{"": false, "1": false, "2": true, "3": true, "4": false, "5": true, "6": false} {
		want := map[bool]string{false: check.AttributesSurvive}[valid]
		expectFinding(t, "value "+value, m.Check("amber", map[string]map[string]string{"k": {"a": value}}), want)
	}
}
