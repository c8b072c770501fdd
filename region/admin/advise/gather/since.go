package gather

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

// DefaultSince covers the whole metric history.
const DefaultSince = "14d"

// ParseSince reads Options.Since from a duration or a number of days. Errors call the setting name.
func ParseSince(name, text string) (time.Duration, error) {
	since, err := time.ParseDuration(text)
	if number, ok := strings.CutSuffix(text, "d"); ok {
		var days uint64
		days, err = strconv.ParseUint(number, 10, 8)
		since = time.Duration(days) * 24 * time.Hour
	}
	if err != nil || since < time.Minute || since > history.Retention {
		return 0, fmt.Errorf("invalid %s %q: use a duration from 1m to 14d, such as 90m, 24h or 7d", name, text)
	}
	return since, nil
}
