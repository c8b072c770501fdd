package objstore

import (
	"context"
	"io"
	"os"
)

// maxSyscalls bounds the threads that a hung mount can hold.
const maxSyscalls = 64

// detach runs file system calls, which cannot be interrupted, so that the caller can leave when ctx
// ends. An abandoned call keeps its slot until it returns, and its result is closed.
func detach[T any](ctx context.Context, slots chan struct{}, call func() (T, error)) (none T, _ error) {
	if err := ctx.Err(); err != nil {
		return none, err
	}
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return none, ctx.Err()
	}
	var value T
	done := make(chan error)
	go func() {
		defer func() { <-slots }()
		var err error
		value, err = call()
		select {
		case done <- err:
		case <-ctx.Done():
			if c, ok := any(value).(io.Closer); ok && err == nil {
				c.Close()
			}
		}
	}()
	select {
	case err := <-done:
		return value, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// fileReader reads a section of a file by detached calls. It has its own buffer, because an
// abandoned read must not write to the caller's.
type fileReader struct {
	ctx            context.Context
	slots          chan struct{}
	file           *os.File
	tag            string // see version
	section        io.Reader
	buffer, unread []byte
	err            error
}

func (r *fileReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 && r.err == nil {
		var n int
		n, r.err = detach(r.ctx, r.slots, func() (int, error) { return r.section.Read(r.buffer) })
		r.unread = r.buffer[:n]
	}
	if len(r.unread) == 0 {
		return 0, r.err
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// Close does not outwait ctx, because closing a file on a hung mount can block too.
func (r *fileReader) Close() error {
	closed := make(chan error, 1)
	go func() { closed <- r.file.Close() }()
	select {
	case err := <-closed:
		return err
	case <-r.ctx.Done():
		return nil // nothing was written, so nothing is lost
	}
}
