package kafka

import (
	"errors"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// slowRequest is when a retryLog starts to listen, so that ordinary requests do not pay for debug messages.
const slowRequest = 2 * time.Second

// retriedBatch matches the client's summary of a produce response.
var retriedBatch = regexp.MustCompile(`retrying@-?\d+,\d+\(([A-Z_]+)`)

// retryLog is a kgo.Logger that keeps the name of the brokers' last error. The client retries errors such as
// NOT_ENOUGH_REPLICAS until the time is up, and reports them only to its logger. A limit of retries would not
// help, because the client ignores it if a record may have been stored.
type retryLog struct {
	began atomic.Pointer[time.Time]
	last  atomic.Pointer[string]
}

// reset precedes a request.
func (l *retryLog) reset() {
	l.began.Store(new(time.Now()))
	l.last.Store(nil)
}

// Level implements kgo.Logger.
func (l *retryLog) Level() kgo.LogLevel {
	if began := l.began.Load(); began != nil && time.Since(*began) >= slowRequest {
		return kgo.LogLevelDebug
	}
	return kgo.LogLevelNone
}

// Log implements kgo.Logger.
func (l *retryLog) Log(_ kgo.LogLevel, message string, keysAndValues ...any) {
	for _, value := range keysAndValues {
		switch value := value.(type) {
		case error:
			if e, ok := errors.AsType[*kerr.Error](value); ok {
				l.last.Store(&e.Message)
			}
		case string:
			if message != "produced" {
				continue
			}
			if match := retriedBatch.FindStringSubmatch(value); match != nil {
				l.last.Store(&match[1])
			}
		}
	}
}
