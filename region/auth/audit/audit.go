// Package audit writes an audit log of control-plane calls and denied requests: one line of JSON per event, in a
// file that has no other writer.
//
// An event is written before the response to its request, and never contains item data. If it cannot be written, it is
// lost and the request is still served. Lost events are counted, and the node logs the failure once until a write
// succeeds again. Failed requests that repeat are counted instead of written, and the counts follow within a minute.
// If the log has a size limit, a second file keeps a copy of the changes, where other events cannot displace them.
package audit

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

// Event is one record of the audit log.
type Event struct {
	Time   time.Time `json:"time"`
	Region string    `json:"region"`
	Node   string    `json:"node"`
	// SignedRegion is set if Region has served the request for another region's client.
	SignedRegion string `json:"signedRegion,omitempty"`
	// Principal is the caller's ARN, and AccessKey the ID of the key that the request names. A request without a
	// valid signature has no principal.
	Principal string `json:"principal,omitempty"`
	AccessKey string `json:"accessKey,omitempty"`
	// Provider and Subject identify the web identity behind the caller's session.
	Provider string `json:"provider,omitempty"`
	Subject  string `json:"subject,omitempty"`
	// Source is the IP address that the request came from.
	Source    string `json:"source"`
	Operation string `json:"operation"`
	// Resource is the ARN of the request's resource, or of the resource to which access was denied.
	Resource string `json:"resource,omitempty"`
	// RelatedResource is the ARN of a restore's target table, or of an export's or import's objects.
	RelatedResource string `json:"relatedResource,omitempty"`
	// Request is the x-amzn-RequestId of the response.
	Request string `json:"request,omitempty"`
	// Outcome is "success", or the name of the exception.
	Outcome string `json:"outcome"`
	// EventSource is CloudTrail's name of the operation's service. Operators' routes have none.
	EventSource string `json:"eventSource,omitempty"`
	// Truncated marks an event with a field that was cut to its size limit.
	Truncated bool `json:"truncated,omitempty"`
	// Count is set if the event stands for that many failed requests without events of their own. Time is
	// that of the last one.
	Count int64 `json:"count,omitempty"`
}

const success = "success"

// StandardError is the file name that selects standard error.
const StandardError = "-"

// DefaultName is the name of the log in a node's data directory.
const DefaultName = "audit.json"

// Log is an open audit log. It is safe for concurrent use.
type Log struct {
	name   string
	logger *slog.Logger
	mu     struct {
		sync.Mutex
		// to is nil until the file has been opened.
		to io.WriteCloser
		// torn means that the last line is incomplete.
		torn bool
		// failure is why the last event was lost, or nil.
		failure error
		lost    int64
		// fileLimit is the size of a full file, or 0. oversized means that the last rotation failed.
		fileLimit int64
		oversized bool
		// changesLimit is the size of a full file of changes, or 0. changesFailing means that the last copy failed.
		changesLimit   int64
		changesFailing bool
		// The failures of callers without a valid signature have limits of their own, so that they hide no others.
		anonymous, signed *repeats
		// periodEnd is nil while no failure has been counted.
		periodEnd *time.Timer
	}
}

// Open opens the named file for appending. Failures to write are reported to logger.
func Open(name string, logger *slog.Logger) (*Log, error) {
	l := OpenLater(name, logger)
	return l, l.Reopen()
}

// OpenLater returns a log that opens its file at the first event. Events are lost until that succeeds.
func OpenLater(name string, logger *slog.Logger) *Log {
	l := &Log{name: name, logger: logger}
	l.mu.anonymous, l.mu.signed = new(repeats), new(repeats)
	return l
}

// Check returns an error if a file of that name could not be opened. It creates nothing, and so does not find
// out whether a directory is writable.
func Check(name string) error {
	if name == "" || name == StandardError {
		return nil
	}
	info, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(filepath.Dir(name))
	} else if err == nil && (info.Mode().IsRegular() || info.IsDir()) {
		var f *os.File
		if f, err = os.OpenFile(name, os.O_APPEND|os.O_RDWR, 0); err == nil {
			return closed(f)
		}
	}
	if err != nil {
		return fmt.Errorf("audit log: %w", err)
	}
	return nil
}

// Reopen opens the file by name again, for log rotation. If that fails, the log keeps writing to the old file.
func (l *Log) Reopen() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reopenLocked()
}

func (l *Log) reopenLocked() error {
	to, torn := io.WriteCloser(standardError{}), false
	if l.name != StandardError {
		f, err := os.OpenFile(l.name, os.O_APPEND|os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return fmt.Errorf("audit log: %w", err)
		}
		to, torn = f, isTorn(f)
	}
	old := l.mu.to
	l.mu.to, l.mu.torn = to, torn
	return closed(old)
}

// isTorn reports whether the last line of a file is incomplete, as after a full disk.
func isTorn(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return false
	}
	last := make([]byte, 1)
	_, err = f.ReadAt(last, info.Size()-1)
	return err == nil && last[0] != '\n'
}

// standardError is not closed.
type standardError struct{}

func (standardError) Write(b []byte) (int, error) { return os.Stderr.Write(b) }
func (standardError) Close() error                { return nil }

func closed(c io.Closer) error {
	if c == nil {
		return nil
	}
	if err := c.Close(); err != nil {
		return fmt.Errorf("audit log: %w", err)
	}
	return nil
}

// Write writes an event, or counts it if it is one of many failures.
func (l *Log) Write(e Event) {
	e.truncate()
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.Outcome != success {
		if l.mu.periodEnd == nil {
			l.mu.periodEnd = time.AfterFunc(repeatPeriod, l.endPeriod)
		}
		r, limit := l.mu.signed, maxSigned
		if e.Principal == "" {
			r, limit = l.mu.anonymous, maxAnonymous
		}
		if !r.admit(e, limit) {
			return
		}
	}
	l.writeLocked(e)
}

// endPeriod writes the counts of the omitted failures.
func (l *Log) endPeriod() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.periodEnd == nil {
		return
	}
	l.mu.periodEnd.Stop()
	l.mu.periodEnd = nil
	for _, e := range append(l.mu.anonymous.take(), l.mu.signed.take()...) {
		l.writeLocked(e)
	}
}

func (l *Log) writeLocked(e Event) {
	line, err := json.Marshal(e)
	if err != nil {
		panic(err) // an event has only strings, a number, a bool and a time
	}
	line = []byte(printable.Text(string(line)) + "\n")
	if l.mu.to == nil {
		if err := l.reopenLocked(); err != nil {
			l.loseLocked(e, err)
			return
		}
	}
	if e.isChange() {
		l.keepChangeLocked(line)
	}
	l.freeSpaceLocked(len(line) + len("\n"))
	if l.mu.torn {
		line = append([]byte{'\n'}, line...)
	}
	n, err := l.mu.to.Write(line)
	if err == nil {
		l.mu.torn, l.mu.failure = false, nil
		return
	}
	l.mu.torn = l.mu.torn || n > 0
	l.loseLocked(e, err)
}

func (l *Log) loseLocked(e Event, err error) {
	l.mu.lost += max(e.Count, 1)
	if l.mu.failure == nil {
		l.logger.Error("failed to write the audit log; events are lost until the file is writable", "file", l.name, "error", err)
	}
	l.mu.failure = err
}

// Failure returns why the last event was lost, or nil if it was written.
func (l *Log) Failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.failure
}

// Lost is how many events could not be written.
func (l *Log) Lost() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.lost
}

// Close writes the counts of failures and closes the file. Nothing may be written after it.
func (l *Log) Close() error {
	l.endPeriod()
	return closed(l.mu.to)
}
