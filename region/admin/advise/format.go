package advise

import (
	"fmt"
	"strings"
	"time"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// printer groups the digits of numbers.
var printer = message.NewPrinter(language.English)

func count(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return printer.Sprintf("%d %ss", n, noun)
}

// size uses DynamoDB's units, in which a KB has 1,024 bytes.
func size(bytes float64) string {
	unit := "bytes"
	for _, next := range []string{"KB", "MB", "GB", "TB"} {
		if bytes < 1024 {
			break
		}
		bytes, unit = bytes/1024, next
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", bytes), ".0") + " " + unit
}

// duration shows at most two units, rounding down.
func duration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 2*day:
		return strings.TrimSuffix(fmt.Sprintf("%dh %dm", d/time.Hour, d%time.Hour/time.Minute), " 0m")
	}
	return strings.TrimSuffix(fmt.Sprintf("%dd %dh", d/day, d%day/time.Hour), " 0h")
}

func moment(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }
