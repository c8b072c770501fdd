// Package metricmath evaluates the common part of CloudWatch's metric math, by the rules in "Using
// math expressions with CloudWatch metrics" in the CloudWatch User Guide. It knows neither where
// series come from nor their timestamps. All its errors are the fault of an expression.
package metricmath

import (
	"errors"
	"fmt"
	"math"
)

// maxWork bounds the values that the expressions of one request compute, and with it their time
// and memory. A series counts as seriesWork values besides its own.
const maxWork, seriesWork = 5_000_000, 16

// maxDepth bounds the recursion, and with it the stack. One expression cannot reach it, but
// expressions that refer to each other add up.
const maxDepth = 4096

// Series has a value for each period of the requested time range, oldest first. Series of the same
// Period therefore have the same timestamps. Its Values are never changed.
type Series struct {
	Label string
	// Period is in seconds. It is 0 for an empty series that was made of no metric.
	Period int64
	// Values has NaN where a data point is missing.
	Values []float64
}

var missing = math.NaN()

func (s Series) at(i int) float64 {
	if i < len(s.Values) {
		return s.Values[i]
	}
	return missing
}

// Metric is a series that expressions can refer to.
type Metric struct {
	ID string
	Series
}

// Expression is a parsed expression.
type Expression struct {
	id     string
	period int64
	root   node
}

// Parse parses the expression of a query. period is that of the series that it makes from scalars.
func Parse(id, expression string, period int64) (*Expression, error) {
	root, err := parse(expression)
	if err != nil {
		return nil, &Error{id, err}
	}
	return &Expression{id: id, period: period, root: root}, nil
}

// Error is a mistake in the expression of a query.
type Error struct {
	ID  string
	Err error
}

func (e *Error) Error() string { return fmt.Sprintf("Error in expression '%s': %v", e.ID, e.Err) }

// A value is a scalar (float64, NaN if it is undefined), a Series, a []Series, a text or a keyword.
type (
	value   any
	keyword string
)

// Evaluator evaluates the expressions of one request, each at most once.
type Evaluator struct {
	metrics     []Metric
	expressions map[string]*Expression
	length      func(period int64) int
	// values has the results by ID, and nil for an expression that is being evaluated.
	values map[string]value
	// period is that of the expression that is being evaluated.
	period      int64
	work, depth int
}

// NewEvaluator returns an Evaluator. length returns the number of periods in the time range.
func NewEvaluator(metrics []Metric, expressions []*Expression, length func(period int64) int) *Evaluator {
	e := &Evaluator{metrics: metrics, length: length, expressions: map[string]*Expression{}, values: map[string]value{}}
	for _, m := range metrics {
		e.values[m.ID] = m.Series
	}
	for _, x := range expressions {
		e.expressions[x.id] = x
	}
	return e
}

// Result returns the series of a query. A single series that an expression made has the ID as its
// label. Those of an array keep the labels of their sources.
func (e *Evaluator) Result(id string) (series []Series, isArray bool, err error) {
	v, err := e.resolve(id)
	switch v := v.(type) {
	case nil:
		return nil, false, err
	case Series:
		return []Series{v}, false, nil
	case []Series:
		return v, true, nil
	}
	return nil, false, &Error{id, errors.New("the result must be a time series or an array of them; TIME_SERIES makes one from a scalar")}
}

// Check evaluates a query whose result is not returned, and so may be a scalar.
func (e *Evaluator) Check(id string) error {
	_, err := e.resolve(id)
	return err
}

func (e *Evaluator) resolve(id string) (value, error) {
	v, started := e.values[id]
	x := e.expressions[id]
	switch {
	case v != nil:
		return v, nil
	case started:
		return nil, fmt.Errorf("circular reference to '%s'", id)
	case x == nil:
		return nil, fmt.Errorf("no query has the ID '%s'", id)
	}
	outer := e.period
	e.values[id], e.period = nil, x.period
	v, err := e.evaluate(x.root)
	e.period = outer
	if err != nil {
		if _, located := err.(*Error); !located {
			err = &Error{id, err}
		}
		return nil, err
	}
	if s, ok := v.(Series); ok {
		s.Label = id
		v = s
	}
	e.values[id] = v
	return v, nil
}

func (e *Evaluator) evaluate(n node) (value, error) {
	if e.depth == maxDepth {
		return nil, fmt.Errorf("operations and references are nested more than %d deep", maxDepth)
	}
	e.depth++
	defer func() { e.depth-- }()
	switch n := n.(type) {
	case number:
		return float64(n), nil
	case name:
		if n == "REPEAT" || n == "LINEAR" {
			return keyword(n), nil
		}
		return e.resolve(string(n))
	case array:
		elements, err := e.evaluateAll(n)
		if err != nil {
			return nil, err
		}
		return e.flatten(elements)
	case binary:
		operands, err := e.evaluateAll([]node{n.left, n.right})
		if err != nil {
			return nil, err
		}
		return e.operate(n.operator, operands[0], operands[1])
	case call:
		arguments, err := e.evaluateAll(n.arguments)
		if err != nil {
			return nil, err
		}
		return e.call(n.function, arguments)
	}
	return n, nil // a text
}

func (e *Evaluator) evaluateAll(nodes []node) ([]value, error) {
	values := make([]value, len(nodes))
	for i, n := range nodes {
		var err error
		if values[i], err = e.evaluate(n); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// flatten makes one array of series and arrays.
func (e *Evaluator) flatten(elements []value) (value, error) {
	var all []Series
	for _, element := range elements {
		series, ok := element.([]Series)
		if s, single := element.(Series); single {
			series = []Series{s}
		} else if !ok {
			return nil, errors.New("an array can only contain time series")
		}
		if err := e.charge(len(series) * seriesWork); err != nil {
			return nil, err
		}
		all = append(all, series...)
	}
	return all, nil
}

func (e *Evaluator) charge(work int) error {
	e.work += work
	if e.work > maxWork {
		return fmt.Errorf("the request computes more than %d values; use a longer period, a shorter time range or fewer expressions", maxWork)
	}
	return nil
}

// generate computes a series from its inputs, whose period it has. It calls at for each position
// in order, and drops the results that are not finite, such as those of a division by zero.
func (e *Evaluator) generate(at func(i int) float64, inputs ...Series) (Series, error) {
	var out Series
	for _, s := range inputs {
		switch {
		case s.Period == 0:
		case out.Period == 0:
			out = Series{Label: s.Label, Period: s.Period}
		case out.Period != s.Period:
			return out, fmt.Errorf("combining time series with different periods (%d and %d seconds) is not supported", out.Period, s.Period)
		}
	}
	length := 0
	if out.Period != 0 {
		length = e.length(out.Period)
	}
	if err := e.charge((length + seriesWork) * max(1, len(inputs))); err != nil {
		return out, err
	}
	out.Values = make([]float64, length)
	for i := range out.Values {
		out.Values[i] = finite(at(i))
	}
	return out, nil
}

func finite(f float64) float64 {
	if math.IsInf(f, 0) {
		return missing
	}
	return f
}

// errArguments says that a function or an operator does not take what it was given.
var errArguments = errors.New("unsupported arguments")

// each applies f to a series, or to each series of an array. The results keep their labels.
func each(v value, f func(Series) (Series, error)) (value, error) {
	switch v := v.(type) {
	case Series:
		return f(v)
	case []Series:
		out := make([]Series, len(v))
		for i, s := range v {
			var err error
			if out[i], err = f(s); err != nil {
				return nil, err
			}
			out[i].Label = s.Label
		}
		return out, nil
	}
	return nil, errArguments
}
