// Package days adds the unit "d" to the syntax of Go's durations.
package days

import (
	"regexp"
	"strconv"
	"strings"
)

var syntax = regexp.MustCompile(`[0-9.]+d`)

// Expand rewrites days as hours, the largest unit of time.ParseDuration.
func Expand(text string) string {
	return syntax.ReplaceAllStringFunc(text, func(days string) string {
		n, err := strconv.ParseFloat(strings.TrimSuffix(days, "d"), 64)
		if err != nil {
			return days
		}
		return strconv.FormatFloat(24*n, 'f', -1, 64) + "h"
	})
}
