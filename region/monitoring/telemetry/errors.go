package telemetry

import (
	"log/slog"
	"sync"
	"time"
)

// errorInterval is the shortest time between two lines of an ErrorLog.
const errorInterval = 10 * time.Second

// ErrorLog returns a rate-limited handler for the errors of the OpenTelemetry SDK, which reports each batch that it
// fails to export. A line has the number of errors that were suppressed since the previous one.
func ErrorLog(log *slog.Logger) func(error) {
	var (
		mu         sync.Mutex
		next       time.Time
		suppressed int
	)
	return func(err error) {
		mu.Lock()
		defer mu.Unlock()
		now := time.Now()
		if now.Before(next) {
			suppressed++
			return
		}
		log.Warn("failed to collect or export telemetry", "error", err, "suppressed", suppressed)
		next, suppressed = now.Add(errorInterval), 0
	}
}
