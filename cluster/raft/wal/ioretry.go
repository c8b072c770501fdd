package wal

import (
	"errors"
	"syscall"
	"time"
)

// readRetryPauses are short, because Raft may be waiting for the read.
var readRetryPauses = [...]time.Duration{0, 10 * time.Millisecond, 50 * time.Millisecond}

// RetryRead calls read again, a few times, while it fails with EIO, which may come from the path to
// the device rather than from a bad sector. Do not use it for writes: a failed sync may succeed the
// second time although the data is lost.
func RetryRead[T any](read func() (T, error)) (T, error) {
	result, err := read()
	for i := 0; i < len(readRetryPauses) && errors.Is(err, syscall.EIO); i++ {
		time.Sleep(readRetryPauses[i])
		result, err = read()
	}
	return result, err
}
