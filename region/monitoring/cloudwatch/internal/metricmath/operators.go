package metricmath

import (
	"errors"
	"fmt"
	"math"
)

var operators = map[string]func(a, b float64) float64{
	"+":   func(a, b float64) float64 { return a + b },
	"-":   func(a, b float64) float64 { return a - b },
	"*":   func(a, b float64) float64 { return a * b },
	"/":   func(a, b float64) float64 { return a / b },
	"^":   math.Pow,
	"==":  func(a, b float64) float64 { return truth(a == b) },
	"!=":  func(a, b float64) float64 { return truth(a != b) },
	"<":   func(a, b float64) float64 { return truth(a < b) },
	"<=":  func(a, b float64) float64 { return truth(a <= b) },
	">":   func(a, b float64) float64 { return truth(a > b) },
	">=":  func(a, b float64) float64 { return truth(a >= b) },
	"AND": and,
	"&&":  and,
	"OR":  or,
	"||":  or,
}

func and(a, b float64) float64 { return truth(a != 0 && b != 0) }
func or(a, b float64) float64  { return truth(a != 0 || b != 0) }

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func orZero(f float64) float64 {
	if math.IsNaN(f) {
		return 0
	}
	return f
}

// operand is a scalar or a series.
type operand struct {
	Series
	scalar   float64
	isScalar bool
}

func operandOf(v value) (operand, error) {
	switch v := v.(type) {
	case float64:
		return operand{scalar: v, isScalar: true}, nil
	case Series:
		return operand{Series: v}, nil
	}
	return operand{}, errArguments
}

func (o operand) at(i int) float64 {
	if o.isScalar {
		return o.scalar
	}
	return o.Series.at(i)
}

// operate applies a binary operator. At most one side may be an array.
func (e *Evaluator) operate(operator string, left, right value) (value, error) {
	f := operators[operator]
	a, errLeft := operandOf(left)
	b, errRight := operandOf(right)
	var result value
	err := errArguments
	switch {
	case a.isScalar && b.isScalar:
		return finite(apply(f, a, b, 0)), nil
	case errRight == nil && !a.isScalar:
		result, err = each(left, func(s Series) (Series, error) { return e.combine(f, operand{Series: s}, b) })
	case errLeft == nil:
		result, err = each(right, func(s Series) (Series, error) { return e.combine(f, a, operand{Series: s}) })
	}
	if errors.Is(err, errArguments) {
		return nil, fmt.Errorf("the operands of %s must be scalars or time series, and at most one array", operator)
	}
	return result, err
}

func (e *Evaluator) combine(f func(a, b float64) float64, a, b operand) (Series, error) {
	return e.generate(func(i int) float64 { return apply(f, a, b, i) }, a.Series, b.Series)
}

// apply computes one data point. Where only one of two series has a value, the other counts as 0.
func apply(f func(a, b float64) float64, a, b operand, i int) float64 {
	x, y := a.at(i), b.at(i)
	switch {
	case math.IsNaN(x) && math.IsNaN(y):
		return missing
	case (math.IsNaN(x) || math.IsNaN(y)) && (a.isScalar || b.isScalar):
		return missing
	}
	return f(orZero(x), orZero(y))
}
