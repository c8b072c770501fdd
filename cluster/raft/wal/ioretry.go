// Package wal repeats reads that fail with an I/O error, which may come from the path to the
// device rather than from a bad sector. It is not for writes: a failed sync may succeed the second
// time although the data is lost.
package wal

import (
	"errors"
	"syscall"
	"time"
)

// pauses are short, because Raft may be waiting for the read.
var pauses = [...]time.Duration{0, 10 * time.Millisecond, 50 * time.Millisecond}

// RetryRead calls read again, a few times, while it fails with EIO.
func RetryRead[T any](read func() (T, error)) (T, error) {
	result, err := read()
	for i := 0; i < len(pauses) && errors.Is(err, syscall.EIO); i++ {
		time.Sleep(pauses[i])
		result, err = read()
	}
	return result, err
}
