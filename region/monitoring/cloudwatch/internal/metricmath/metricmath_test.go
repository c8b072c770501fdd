package metricmath

import (
	"fmt"
	"strings"
	"testing"
)

// run evaluates the query e1 over five minutes. It prints a missing value as _.
func run(expression string) (string, error) {
	x := missing
	metrics := []Metric{
		{"m1", Series{"one", 60, []float64{1, 1, 0, 0, x}}},
		{"m2", Series{"two", 60, []float64{30, x, 0, 0, 30}}},
		{"m3", Series{"three", 60, []float64{0, 0, 20, x, 20}}},
		{"gaps", Series{"gaps", 60, []float64{x, 60, x, 300, x}}},
		{"none", Series{"none", 60, []float64{x, x, x, x, x}}},
		{"slow", Series{"slow", 300, []float64{7}}},
	}
	var expressions []*Expression
	for id, text := range map[string]string{"e1": expression, "twice": "m2*2", "loop": "e1"} {
		parsed, err := Parse(id, text, 60)
		if err != nil {
			return "", err
		}
		expressions = append(expressions, parsed)
	}
	series, isArray, err := NewEvaluator(metrics, expressions, func(period int64) int { return int(300 / period) }).Result("e1")
	var printed []string
	for _, s := range series {
		if isArray {
			printed = append(printed, s.Label)
		}
		printed = append(printed, strings.ReplaceAll(fmt.Sprint(s.Values), "NaN", "_"))
	}
	return strings.Join(printed, " "), err
}

var results = map[string]string{
	"m2/PERIOD(m2)":                    "[0.5 _ 0 0 0.5]",
	"m1+m2":                            "[31 1 0 0 30]",
	"gaps-none":                        "[_ 60 _ 300 _]",
	"m2/m3":                            "[_ _ 0 _ 1.5]",
	"100-m1":                           "[99 99 100 100 _]",
	"-m1":                              "[-1 -1 0 0 _]",
	"m1*(1+2*3-8/2/2)":                 "[5 5 0 0 _]",
	"m1*(-2^2+2^3^2+2^-1+1e1+.5)":      "[519 519 0 0 _]",
	"twice+1":                          "[61 _ 1 1 61]",
	"m2<m3":                            "[0 0 1 0 0]",
	"m2>=30":                           "[1 _ 0 0 1]",
	"m2>15 AND m3>15":                  "[0 0 0 0 1]",
	"m1==1 || m3!=0 && m2<=0":          "[1 1 1 0 0]",
	"IF(m1, m2, m3)":                   "[30 0 20 _ _]",
	"IF(m1, 5, m3)":                    "[5 5 20 _ _]",
	"IF(m1, m2, 5)":                    "[30 0 5 5 _]",
	"IF(m2>0, m2)":                     "[30 _ _ _ 30]",
	"IF(1>2, m1, m2)":                  "[30 _ 0 0 30]",
	"IF(0, m1)":                        "[]",
	"FILL(gaps, 0)":                    "[0 60 0 300 0]",
	"FILL(gaps, m2)":                   "[30 60 0 300 30]",
	"FILL(gaps, REPEAT)":               "[_ 60 60 300 300]",
	"FILL(gaps, LINEAR)":               "[_ 60 180 300 _]",
	"FILL(SUM(METRICS('unknown')), 1)": "[1 1 1 1 1]",
	"RATE(gaps)":                       "[_ _ _ 2 _]",
	"DIFF(m2)":                         "[_ _ -30 0 30]",
	"RUNNING_SUM(m2)":                  "[30 _ 30 30 60]",
	"ABS(FLOOR(-m1/2))+CEIL(m1/2)":     "[2 2 0 0 _]",
	`SUM(METRICS("m"))`:                "[31 1 20 0 50]",
	"AVG([m2, m3])":                    "[15 0 10 0 25]",
	"MIN([m1, gaps])":                  "[1 1 0 0 _]",
	"MAX([[m1], m3])":                  "[1 1 20 0 20]",
	"gaps-AVG(gaps)":                   "[_ -120 _ 120 _]",
	"m1*(SUM(m2)+MAX(m3)+MIN(gaps))":   "[140 140 0 0 _]",
	"m1+AVG(none)":                     "[_ _ _ _ _]",
	"TIME_SERIES(MAX(slow))":           "[7 7 7 7 7]",
	"[m1, twice]/2":                    "one [0.5 0.5 0 0 _] twice [30 _ 0 0 30]",
	"m1+[m2]":                          "two [31 1 0 0 30]",
}

func TestResults(t *testing.T) {
	for expression, want := range results {
		if got, err := run(expression); got != want || err != nil {
			t.Errorf("%s = %s (%v), want %s", expression, got, err, want)
		}
	}
}

func TestErrors(t *testing.T) {
	for expression, want := range map[string]string{
		"SEARCH('{AWS/DynamoDB}', 'Sum', 60)": "function SEARCH is not supported",
		`SELECT SUM(x) FROM "AWS/DynamoDB"`:   "Metrics Insights",
		"sum(m1)":                             "function sum is not supported",
		"m1 +":                                "unexpected end",
		"(m1":                                 "unexpected end",
		"m1 m2":                               `unexpected "m2" at character 4`,
		"m1 = 1":                              `unexpected "="`,
		"METRICS('m":                          "unterminated string",
		"m1*1e999":                            "invalid number",
		"m9":                                  "no query has the ID 'm9'",
		"loop":                                "circular reference",
		"SUM(m1)":                             "must be a time series",
		"m1+slow":                             "different periods (60 and 300 seconds)",
		"SUM(METRICS())":                      "different periods",
		"[m1]+[m2]":                           "at most one array",
		"1+'a'":                               "operands of +",
		"[1]":                                 "only contain time series",
		"FILL(m1)":                            "FILL takes",
		"RATE(1)":                             "RATE takes",
		"IF([m1], 1)":                         "IF takes",
	} {
		if got, err := run(expression); err == nil || !strings.Contains(err.Error(), want) || !strings.HasPrefix(err.Error(), "Error in expression '") {
			t.Errorf("%s = %s (%v), want an error with %q", expression, got, err, want)
		}
	}
}

// Each expression doubles an array, or a sum, of the one before it.
func TestWorkIsBounded(t *testing.T) {
	for _, step := range []string{"[e%d, e%[1]d]", "e%d+e%[1]d"} {
		const length = 20160
		var expressions []*Expression
		for i := 1; i < 500; i++ {
			x, err := Parse(fmt.Sprint("e", i), fmt.Sprintf(step, i-1), 60)
			if err != nil {
				t.Fatal(err)
			}
			expressions = append(expressions, x)
		}
		metrics := []Metric{{"e0", Series{Period: 60, Values: make([]float64, length)}}}
		_, _, err := NewEvaluator(metrics, expressions, func(int64) int { return length }).Result("e499")
		if err == nil || !strings.Contains(err.Error(), "computes more than") {
			t.Errorf("%s: %v", step, err)
		}
	}
}

func TestDepthIsBoundedAcrossExpressions(t *testing.T) {
	var expressions []*Expression
	for i := 1; i <= 3; i++ {
		x, err := Parse(fmt.Sprint("e", i), fmt.Sprint(strings.Repeat("-", 2046), "e", i-1), 60)
		if err != nil {
			t.Fatal(err)
		}
		expressions = append(expressions, x)
	}
	for id, tooDeep := range map[string]bool{"e1": false, "e3": true} {
		metrics := []Metric{{"e0", Series{Period: 60, Values: []float64{1}}}}
		err := NewEvaluator(metrics, expressions, func(int64) int { return 1 }).Check(id)
		if (err != nil) != tooDeep || tooDeep && !strings.Contains(err.Error(), "nested") {
			t.Errorf("%s: %v", id, err)
		}
	}
}

func FuzzExpression(f *testing.F) {
	for expression := range results {
		f.Add(expression)
	}
	f.Fuzz(func(t *testing.T, expression string) {
		if got, _ := run(expression); strings.Contains(got, "Inf") {
			t.Errorf("%s = %s", expression, got)
		}
	})
}
