package expr

import "strings"

const (
	// shortPattern is the length up to which strings.Contains is fast on any text. It may
	// compare the whole pattern at every 16th byte, which is quadratic for long patterns.
	shortPattern = 512
	// searchWork is the cost of one step of the search for a long pattern.
	searchWork = 2
)

// hasSubstring is strings.Contains in linear time (Knuth-Morris-Pratt). It counts the steps
// taken for a long pattern.
func (w *Work) hasSubstring(text, pattern string) bool {
	if len(pattern) <= shortPattern || len(pattern) >= len(text) {
		return strings.Contains(text, pattern)
	}
	// border[i] is the length of the longest proper prefix of pattern[:i+1] that also ends it.
	border := make([]int32, len(pattern))
	extend := func(matched int32, c byte) int32 {
		for {
			*w += searchWork
			if pattern[matched] == c {
				return matched + 1
			}
			if matched == 0 {
				return 0
			}
			matched = border[matched-1]
		}
	}
	for i := 1; i < len(pattern); i++ {
		border[i] = extend(border[i-1], pattern[i])
	}
	var matched int32
	for i := range len(text) {
		if matched = extend(matched, text[i]); int(matched) == len(pattern) {
			return true
		}
	}
	return false
}
