package job

import (
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	minBackoff, maxBackoff = 25 * time.Millisecond, 10 * time.Second
	maxTextBytes           = 1024
)

// retries counts the calls since the last progress that failed or had to wait.
type retries struct{ failures, waits int }

func (r retries) backoff() time.Duration {
	return loop.Backoff{Min: minBackoff, Max: maxBackoff}.Delay(r.failures + r.waits)
}

// truncate bounds a text that is stored with a job.
func truncate(s string) string {
	if len(s) > maxTextBytes {
		return strings.ToValidUTF8(s[:maxTextBytes], "") + "..."
	}
	return s
}

// protect turns a panic in a kind's code into a permanent error.
func (m *Manager) protect(id string, hook func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			m.opts.Logger.Error("job panicked", "job", id, "panic", v, "stack", string(debug.Stack()))
			err = Permanent(fmt.Errorf("internal error: panic: %v", v))
		}
	}()
	return hook()
}
