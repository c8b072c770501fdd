package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// RetryFor is how long a read under WithRetries is repeated without progress.
const RetryFor = 2 * time.Minute

const minRetryDelay, maxRetryDelay = 100 * time.Millisecond, 5 * time.Second

// ErrReplaced means that a broken download cannot continue, because its key now has another
// object. A new download would get that one.
var ErrReplaced = errors.New("the object was replaced during its download")

// errRange means that a server's response is not the range that was requested.
var errRange = errors.New("the server did not honor the Range header")

type retriesKey struct{}

// WithRetries makes Get and List of Stores' archive and buckets wait out temporary failures, for up
// to RetryFor. It is for background work that is expensive to repeat. It has no effect if the
// deadline is nearer than that, as an API request's is.
//
// pace is called before each retry, to show that the caller is not stuck. An error ends the retries.
func WithRetries(ctx context.Context, pace func(context.Context) error) context.Context {
	return context.WithValue(ctx, retriesKey{}, pace)
}

// temporary reports whether repeating a failed read could succeed without anyone's intervention.
func temporary(ctx context.Context, err error) bool {
	return ctx.Err() == nil && !Permanent(err) &&
		!errors.Is(err, ErrReplaced) && !errors.Is(err, errRange) && !errors.Is(err, ErrNotShared)
}

// retrier follows a series of consecutive failures. The zero value has seen none.
type retrier struct {
	since    time.Time
	failures int
}

// wait returns nil once it is time to retry after err, or else the error to report.
func (r *retrier) wait(ctx context.Context, err error) error {
	pace, enabled := ctx.Value(retriesKey{}).(func(context.Context) error)
	if r.failures == 0 {
		r.since = time.Now()
	}
	giveUp := r.since.Add(RetryFor)
	if deadline, ok := ctx.Deadline(); !enabled || ok && deadline.Before(giveUp) || !temporary(ctx, err) {
		return err
	}
	if r.failures++; !time.Now().Before(giveUp) {
		return fmt.Errorf("%w (gave up after %d attempts in %s)", err, r.failures, time.Since(r.since).Round(time.Second))
	}
	if !loop.Sleep(ctx, loop.Backoff{Min: minRetryDelay, Max: maxRetryDelay}.Delay(r.failures-1)) {
		return fmt.Errorf("%w while waiting to retry: %v", ctx.Err(), err)
	}
	return pace(ctx)
}

// version ties the requests of one download to one object. It travels in the context, because
// Store has no place for it. A backend calls matchVersion when it opens an object.
type version struct {
	// tag is an ETag or its equivalent. It is empty if the backend has none.
	tag string
	// fixed is set once the caller has received a part of the object.
	fixed bool
}

type versionKey struct{}

// requiredVersion returns the tag that the object must have, or "" if any will do.
func requiredVersion(ctx context.Context) string {
	if v, ok := ctx.Value(versionKey{}).(*version); ok && v.fixed {
		return v.tag
	}
	return ""
}

// matchVersion records the tag of an opened object, or fails if the download began with another.
func matchVersion(ctx context.Context, key, tag string) error {
	v, ok := ctx.Value(versionKey{}).(*version)
	if !ok {
		return nil
	}
	if v.fixed && v.tag != tag {
		return fmt.Errorf("%w: %s", ErrReplaced, key)
	}
	v.tag = tag
	return nil
}

// resuming continues broken downloads, and implements WithRetries. It lies above monitored, so that
// every failed attempt shows in the health and the metrics.
type resuming struct{ monitored }

func (s resuming) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	for retry := (retrier{}); ; {
		page, err := s.monitored.List(ctx, prefix, after, limit)
		if err == nil {
			return page, nil
		}
		if err := retry.wait(ctx, err); err != nil {
			return nil, err
		}
	}
}

func (s resuming) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	r := &resumingReader{ctx: ctx, store: s.monitored, key: key, offset: offset, length: length}
	if err := r.open(); err != nil {
		return nil, err
	}
	return r, nil
}

type resumingReader struct {
	ctx   context.Context
	store monitored
	key   string
	// offset and length are the range that is still to be read.
	offset, length int64
	version        version
	retry          retrier

	body io.ReadCloser // nil after a failure
	// advanced says that body has delivered something.
	advanced bool
	// broken is a failure of body that the next Read handles, and err is final.
	broken, err error
}

func (r *resumingReader) open() (err error) {
	for r.advanced = false; ; {
		if r.body, err = r.store.open(r.ctx, r.key, r.offset, r.length, &r.version); err == nil {
			return nil
		}
		if err := r.retry.wait(r.ctx, err); err != nil {
			return err
		}
	}
}

func (r *resumingReader) Read(p []byte) (n int, _ error) {
	for r.err == nil {
		if r.broken != nil {
			r.err, r.broken = r.resume(r.broken), nil
			continue
		}
		if n, r.broken = r.body.Read(p); n > 0 {
			r.advanced, r.version.fixed, r.retry = true, true, retrier{}
			if r.offset += int64(n); r.length > 0 {
				r.length -= int64(n)
			}
		}
		if r.broken == io.EOF {
			r.err = io.EOF
		} else if n > 0 || r.broken == nil {
			break
		}
	}
	return n, r.err
}

// resume replaces a body that failed with cause. If that body made progress, it does so at once,
// also without WithRetries.
func (r *resumingReader) resume(cause error) error {
	_ = r.body.Close() // nothing was written
	r.body = nil
	switch {
	case r.length == 0:
		return io.EOF
	case !temporary(r.ctx, cause):
		return cause
	case r.version.fixed && r.version.tag == "":
		return fmt.Errorf("%w (it cannot be resumed, because the store sent no strong ETag)", cause)
	case !r.advanced:
		if err := r.retry.wait(r.ctx, cause); err != nil {
			return err
		}
	}
	return r.open()
}

func (r *resumingReader) Close() error {
	body := r.body
	if r.body, r.err = nil, fs.ErrClosed; body == nil {
		return nil
	}
	return body.Close()
}
