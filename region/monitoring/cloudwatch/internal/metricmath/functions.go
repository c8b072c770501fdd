package metricmath

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"
)

type function struct {
	// usage describes the arguments, of which there are from least to most.
	usage       string
	least, most int
	call        func(e *Evaluator, arguments []value) (value, error)
}

const seriesOrArray = "a time series or an array"

var functions = map[string]function{
	"ABS":         {seriesOrArray, 1, 1, pointwise(math.Abs)},
	"CEIL":        {seriesOrArray, 1, 1, pointwise(math.Ceil)},
	"FLOOR":       {seriesOrArray, 1, 1, pointwise(math.Floor)},
	"SUM":         {seriesOrArray, 1, 1, aggregate{reduce: operators["+"]}.call},
	"AVG":         {seriesOrArray, 1, 1, aggregate{reduce: operators["+"], mean: true}.call},
	"MIN":         {seriesOrArray, 1, 1, aggregate{reduce: math.Min}.call},
	"MAX":         {seriesOrArray, 1, 1, aggregate{reduce: math.Max}.call},
	"DIFF":        {seriesOrArray, 1, 1, change(func(delta, _ float64) float64 { return delta })},
	"RATE":        {seriesOrArray, 1, 1, change(operators["/"])},
	"RUNNING_SUM": {seriesOrArray, 1, 1, runningSum},
	"FILL":        {seriesOrArray + ", and a scalar, a time series, REPEAT or LINEAR", 2, 2, fill},
	"IF":          {"a condition and one or two values, each a scalar or a time series", 2, 3, choose},
	"METRICS":     {"nothing, or a string", 0, 1, selectMetrics},
	"PERIOD":      {"a metric", 1, 1, periodOf},
	"TIME_SERIES": {"a scalar", 1, 1, timeSeries},
}

func (e *Evaluator) call(name string, arguments []value) (value, error) {
	f := functions[name]
	if len(arguments) >= f.least && len(arguments) <= f.most {
		result, err := f.call(e, arguments)
		if !errors.Is(err, errArguments) {
			return result, err
		}
	}
	return nil, fmt.Errorf("%s takes %s", name, f.usage)
}

func pointwise(f func(float64) float64) func(*Evaluator, []value) (value, error) {
	return func(e *Evaluator, arguments []value) (value, error) {
		return each(arguments[0], func(s Series) (Series, error) {
			return e.generate(func(i int) float64 { return f(s.at(i)) }, s)
		})
	}
}

// aggregate makes a scalar of a series, and a series of an array.
type aggregate struct {
	reduce func(a, b float64) float64
	mean   bool
}

func (a aggregate) call(e *Evaluator, arguments []value) (value, error) {
	switch v := arguments[0].(type) {
	case Series:
		result, present := a.over(len(v.Values), v.at)
		if a.mean {
			result /= float64(present)
		}
		return finite(result), e.charge(len(v.Values))
	case []Series:
		return e.generate(func(i int) float64 {
			result, _ := a.over(len(v), func(j int) float64 { return v[j].at(i) })
			if a.mean {
				result /= float64(len(v)) // CloudWatch counts missing values as 0 here
			}
			return result
		}, v...)
	}
	return nil, errArguments
}

// over reduces the values that are present among n, and counts them.
func (a aggregate) over(n int, at func(int) float64) (result float64, present int) {
	result = missing
	for i := range n {
		f := at(i)
		if math.IsNaN(f) {
			continue
		}
		if present > 0 {
			f = a.reduce(result, f)
		}
		result = f
		present++
	}
	return result, present
}

// change compares each data point with the one before it, so the first has no result.
func change(f func(delta, seconds float64) float64) func(*Evaluator, []value) (value, error) {
	return func(e *Evaluator, arguments []value) (value, error) {
		return each(arguments[0], func(s Series) (Series, error) {
			previous, position := missing, 0
			return e.generate(func(i int) float64 {
				if math.IsNaN(s.at(i)) {
					return missing
				}
				result := f(s.at(i)-previous, float64(int64(i-position)*s.Period))
				previous, position = s.at(i), i
				return result
			}, s)
		})
	}
}

func runningSum(e *Evaluator, arguments []value) (value, error) {
	return each(arguments[0], func(s Series) (Series, error) {
		sum := 0.0
		return e.generate(func(i int) float64 {
			if math.IsNaN(s.at(i)) {
				return missing
			}
			sum += s.at(i)
			return sum
		}, s)
	})
}

func fill(e *Evaluator, arguments []value) (value, error) {
	if method, ok := arguments[1].(keyword); ok {
		return each(arguments[0], func(s Series) (Series, error) { return e.generate(interpolate(s, method), s) })
	}
	filler, err := operandOf(arguments[1])
	if err != nil {
		return nil, err
	}
	return each(arguments[0], func(s Series) (Series, error) {
		s.Period = cmp.Or(s.Period, filler.Period, e.period)
		return e.generate(func(i int) float64 {
			if math.IsNaN(s.at(i)) {
				return filler.at(i)
			}
			return s.at(i)
		}, s, filler.Series)
	})
}

// interpolate fills the gaps of a series from its own values. It must be called in order.
func interpolate(s Series, method keyword) func(i int) float64 {
	before, after := 0, 0 // the positions of the values around a gap
	return func(i int) float64 {
		if !math.IsNaN(s.at(i)) {
			before = i
			return s.at(i)
		}
		if method == "REPEAT" {
			return s.at(before)
		}
		after = max(after, i)
		for after < len(s.Values) && math.IsNaN(s.at(after)) {
			after++
		}
		return s.at(before) + (s.at(after)-s.at(before))*float64(i-before)/float64(after-before)
	}
}

// choose is IF. A missing value counts as 0 in the true branch, and is dropped in the false one.
func choose(e *Evaluator, arguments []value) (value, error) {
	var operands [3]operand
	for i, argument := range arguments {
		var err error
		if operands[i], err = operandOf(argument); err != nil {
			return nil, err
		}
	}
	condition, then, otherwise := operands[0], operands[1], operands[2]
	if condition.isScalar {
		switch {
		case orZero(condition.scalar) != 0:
			return arguments[1], nil
		case len(arguments) == 3:
			return arguments[2], nil
		}
		return Series{}, nil
	}
	return e.generate(func(i int) float64 {
		switch c := condition.at(i); {
		case math.IsNaN(c):
			return missing
		case c != 0:
			return orZero(then.at(i))
		}
		return otherwise.at(i)
	}, condition.Series, then.Series, otherwise.Series)
}

// selectMetrics is METRICS: the metrics of the request whose IDs contain a string.
func selectMetrics(e *Evaluator, arguments []value) (value, error) {
	var part text
	if len(arguments) > 0 {
		var ok bool
		if part, ok = arguments[0].(text); !ok {
			return nil, errArguments
		}
	}
	var selected []Series
	for _, m := range e.metrics {
		if strings.Contains(m.ID, string(part)) {
			selected = append(selected, m.Series)
		}
	}
	return selected, e.charge(len(e.metrics) * seriesWork)
}

func periodOf(_ *Evaluator, arguments []value) (value, error) {
	s, ok := arguments[0].(Series)
	if !ok || s.Period == 0 {
		return nil, errArguments
	}
	return float64(s.Period), nil
}

func timeSeries(e *Evaluator, arguments []value) (value, error) {
	f, ok := arguments[0].(float64)
	if !ok {
		return nil, errArguments
	}
	return e.generate(func(int) float64 { return f }, Series{Period: e.period})
}
