package problem

import (
	"fmt"
	"strings"
	"time"
)

// Plural returns a count with its noun, as in "2 partitions".
func Plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Abridge joins the first few of total names.
func Abridge(names []string, total int) string {
	shown := min(len(names), 5)
	if total > shown && shown > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), total-shown)
	}
	return strings.Join(names[:shown], ", ")
}

// Timestamp formats a time for a message or a detail.
func Timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
