package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// ErrTimeout means that an operation made no progress for Config.Timeout.
var ErrTimeout = errors.New("the object store did not respond within --object-store-timeout")

// timed cancels operations that make no progress. A slow transfer may take any time.
type timed struct {
	store   Store
	timeout time.Duration
}

// watchdog cancels ctx unless it is reset in time.
type watchdog struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	timer   *time.Timer
	timeout time.Duration
}

func (t timed) watch(ctx context.Context) *watchdog {
	ctx, cancel := context.WithCancelCause(ctx)
	return &watchdog{ctx, cancel, time.AfterFunc(t.timeout, func() { cancel(ErrTimeout) }), t.timeout}
}

func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// explain keeps callers from taking a timeout for their own cancellation.
func (w *watchdog) explain(err error) error {
	if err != nil && err != io.EOF && errors.Is(context.Cause(w.ctx), ErrTimeout) {
		return fmt.Errorf("%w (%s)", ErrTimeout, w.timeout)
	}
	return err
}

func (t timed) Put(ctx context.Context, key string, body io.ReadSeeker) error {
	w := t.watch(ctx)
	u := &upload{watchdog: w, body: body}
	defer u.release()
	return w.explain(t.store.Put(w.ctx, key, u))
}

func (t timed) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	w := t.watch(ctx)
	body, err := t.store.Get(w.ctx, key, offset, length)
	if err != nil {
		w.stop()
		return nil, w.explain(err)
	}
	w.timer.Stop()
	return download{w, body}, nil
}

func (t timed) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	w := t.watch(ctx)
	defer w.stop()
	page, err := t.store.List(w.ctx, prefix, after, limit)
	return page, w.explain(err)
}

func (t timed) Delete(ctx context.Context, key string) error {
	w := t.watch(ctx)
	defer w.stop()
	return w.explain(t.store.Delete(w.ctx, key))
}

// upload counts reads of a body as progress. It also cuts a backend off from the body when Put
// returns, because an abandoned transfer may go on reading.
type upload struct {
	*watchdog
	mu   sync.Mutex
	body io.ReadSeeker
}

func (u *upload) Read(p []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	u.timer.Reset(u.timeout)
	return u.body.Read(p)
}

func (u *upload) Seek(offset int64, whence int) (int64, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	return u.body.Seek(offset, whence)
}

func (u *upload) release() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.stop()
}

// download times only the store: the caller may pause between reads.
type download struct {
	*watchdog
	body io.ReadCloser
}

func (d download) Read(p []byte) (int, error) {
	d.timer.Reset(d.timeout)
	defer d.timer.Stop()
	n, err := d.body.Read(p)
	return n, d.explain(err)
}

func (d download) Close() error {
	d.timer.Reset(d.timeout)
	defer d.stop()
	return d.body.Close()
}
