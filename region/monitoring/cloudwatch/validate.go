package cloudwatch

import (
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// The limits of CloudWatch's model. Lengths are in characters.
const (
	maxName           = 255
	maxDimensionValue = 1024
	maxDimensions     = 30
)

func invalidValue(format string, args ...any) error {
	return awsjson.NewException("InvalidParameterValueException", format, args...)
}

func invalidCombination(format string, args ...any) error {
	return awsjson.NewException("InvalidParameterCombinationException", format, args...)
}

// checker keeps the first mistake that it finds in a request. Parameters have the names that
// CloudWatch gives them, such as Dimensions.member.1.Name.
type checker struct{ err error }

func (c *checker) fail(err error) {
	if c.err == nil {
		c.err = err
	}
}

func member(list string, i int) string { return fmt.Sprintf("%s.member.%d", list, i+1) }

// present requires a parameter, and reports whether it is there.
func (c *checker) present(ok bool, parameter string) bool {
	if !ok {
		c.fail(awsjson.NewException("MissingRequiredParameterException", "The parameter %s is required.", parameter))
	}
	return ok
}

// optionalText returns a parameter of 1 to most characters, or "" if it is absent.
func (c *checker) optionalText(s *string, parameter string, most int) string {
	if s == nil {
		return ""
	}
	if *s == "" || utf8.RuneCountInString(*s) > most {
		c.fail(invalidValue("The parameter %s must have between 1 and %d characters.", parameter, most))
	}
	return *s
}

func (c *checker) text(s *string, parameter string, most int) string {
	c.present(s != nil, parameter)
	return c.optionalText(s, parameter, most)
}

// size limits a list, and reports whether it is within the limit.
func (c *checker) size(n int, parameter string, most int) bool {
	if n > most {
		c.fail(invalidValue("The collection %s must not have a size greater than %d.", parameter, most))
	}
	return n <= most
}

// checkEnum checks a member of an enumeration, if it is present.
func checkEnum[E interface {
	~string
	Values() []E
}](c *checker, value E, parameter string) {
	if value != "" && !slices.Contains(value.Values(), value) {
		c.fail(invalidValue("The parameter %s must be a value in the set %v.", parameter, value.Values()))
	}
}

// period returns a period in seconds. Periods of high-resolution metrics are valid, and mean a
// minute for all others.
func (c *checker) period(seconds *int32, parameter string) int64 {
	if !c.present(seconds != nil, parameter) {
		return minute
	}
	if *seconds <= 0 || *seconds%minute != 0 && !slices.Contains([]int32{1, 5, 10, 20, 30}, *seconds) {
		c.fail(invalidValue("The parameter %s must be 1, 5, 10, 20, 30 or a positive multiple of 60.", parameter))
	}
	return max(minute, int64(*seconds))
}

func (c *checker) times(start, end *time.Time) {
	if c.present(start != nil, "StartTime") && c.present(end != nil, "EndTime") && !start.Before(*end) {
		c.fail(invalidValue("The parameter StartTime must be less than parameter EndTime."))
	}
}

// series returns the identity of a metric. prefix is that of its parameters.
func (c *checker) series(m *types.Metric, prefix string) history.Series {
	s := history.Series{
		Namespace: c.text(m.Namespace, prefix+"Namespace", maxName),
		Name:      c.text(m.MetricName, prefix+"MetricName", maxName),
	}
	if !c.size(len(m.Dimensions), prefix+"Dimensions", maxDimensions) {
		return s
	}
	for i, d := range m.Dimensions {
		parameter := member(prefix+"Dimensions", i)
		name := c.text(d.Name, parameter+".Name", maxName)
		if dimension(s, name) != "" {
			c.fail(invalidValue("The parameter %sDimensions has the name %s more than once.", prefix, name))
		}
		s.Dimensions = append(s.Dimensions, history.Dimension{Name: name, Value: c.text(d.Value, parameter+".Value", maxDimensionValue)})
	}
	return s
}

// dimension returns the value of a dimension, or "".
func dimension(s history.Series, name string) string {
	for _, d := range s.Dimensions {
		if d.Name == name {
			return d.Value
		}
	}
	return ""
}
