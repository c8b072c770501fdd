package router

import (
	"context"
	"sync"
)

// background runs transaction cleanup after the response. The zero value is ready to use.
type background struct {
	mu     sync.Mutex
	ctx    context.Context
	cancel context.CancelFunc
	closed bool
	tasks  sync.WaitGroup
}

// run starts f unless the router is closed. f must return when its context is canceled.
func (b *background) run(f func(context.Context)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return
	}
	if b.ctx == nil {
		b.ctx, b.cancel = context.WithCancel(context.Background())
	}
	ctx := b.ctx
	b.tasks.Go(func() { f(ctx) })
}

func (b *background) close() {
	b.mu.Lock()
	b.closed = true
	if b.cancel != nil {
		b.cancel()
	}
	b.mu.Unlock()
	b.tasks.Wait()
}
