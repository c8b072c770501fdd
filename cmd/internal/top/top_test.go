package top

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
)

func reportOf(keys ...insights.Key) *insights.Report {
	end := time.Date(2026, 1, 1, 12, 0, 2, 0, time.UTC)
	return &insights.Report{Region: "eu", Table: "orders", Sections: []insights.Section{{
		Start: end.Add(-2 * time.Second), End: end, Accesses: 30, ReadUnits: 10, WriteUnits: 10, Throttles: 4, DistinctPartitionKeys: 2,
		PartitionKeys: keys, ThrottledPartitionKeys: keys,
	}}}
}

func shown(t *testing.T, v View, report *insights.Report, rows int) string {
	t.Helper()
	var out strings.Builder
	v.Out = &out
	if err := v.show(report, rows); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestPlainOutput(t *testing.T) {
	report := reportOf(insights.Key{Text: `pk="a"`, Value: 4, Share: 0.1, ReadUnits: 1, WriteUnits: 1})
	report.Missing = []insights.MissingNode{{Node: "c", Reason: "unreachable"}}
	const want = `Requests to node c are missing: unreachable
orders in eu: 2s until 12:00:02 UTC
Per second: 15.0 accesses, 5.0 RCU, 5.0 WCU, 2.0 throttles. Partition keys: 2

 SHARE     RCU/S     WCU/S  MOST ACCESSED PARTITION KEYS
 10.0%       0.5       0.5  pk="a"

 SHARE         THROTTLES/S  MOST THROTTLED PARTITION KEYS
 10.0%                 2.0  pk="a"
`
	if got := shown(t, View{Once: true}, report, 0); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestFrameFitsTheTerminal(t *testing.T) {
	report := reportOf(make([]insights.Key, 100)...)
	for rows := 1; rows < 40; rows++ {
		frame := shown(t, View{}, report, rows)
		if strings.Count(frame, "\n") >= max(rows, 2) || !strings.HasSuffix(frame, wrapOn) || rows > 8 && !strings.Contains(frame, "THROTTLED") {
			t.Errorf("for %d rows: %q", rows, frame)
		}
	}
}

func TestControlCharactersAreEscaped(t *testing.T) {
	const controls = "\a\r\x7f\u009b\u202e\U000e0001"
	value, err := json.Marshal(controls + "é")
	if err != nil {
		t.Fatal(err)
	}
	report := reportOf(insights.Key{Key: value, Text: controls + "\x1b]0;"})
	asJSON := shown(t, View{JSON: true}, report, 24)
	for _, out := range []string{asJSON, shown(t, View{}, report, 0), shown(t, View{}, report, 24)} {
		if strings.ContainsAny(out, controls) || strings.Contains(out, "\x1b]") {
			t.Errorf("printed %q", out)
		}
	}
	var decoded struct {
		Sections []struct{ PartitionKeys []struct{ Key string } }
	}
	if err := json.Unmarshal([]byte(asJSON), &decoded); err != nil || decoded.Sections[0].PartitionKeys[0].Key != controls+"é" {
		t.Errorf("escaping changed the key: %+v, %v", decoded, err)
	}
}

func TestRun(t *testing.T) {
	down, denied := errors.New("connection refused"), &operations.Refusal{Code: http.StatusForbidden}
	for name, tt := range map[string]struct {
		once             bool
		outcomes         []error
		want             error
		reports, retries int
	}{
		"once":          {once: true, outcomes: []error{nil, nil}, reports: 1},
		"down at first": {outcomes: []error{down, nil}, want: down},
		"down later":    {outcomes: []error{nil, down, down, nil}, reports: 2, retries: 2},
		"denied later":  {outcomes: []error{nil, denied, nil}, want: denied, reports: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var out, warnings strings.Builder
			v := View{Interval: time.Second, Once: tt.once, JSON: true, Out: &out, Warnings: &warnings}
			v.Fetch = func(ctx context.Context) (*insights.Report, error) {
				if len(tt.outcomes) == 0 {
					interrupt()
					return nil, ctx.Err()
				}
				err := tt.outcomes[0]
				tt.outcomes = tt.outcomes[1:]
				return reportOf(), err
			}
			err := v.Run(ctx)
			if !errors.Is(err, tt.want) || strings.Count(out.String(), "\n") != tt.reports || strings.Count(warnings.String(), "\n") != tt.retries {
				t.Errorf("%s: %v, after %q and %q", name, err, &out, &warnings)
			}
		})
	}
}
