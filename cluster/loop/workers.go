package loop

import (
	"context"
	"iter"
	"sync"
)

// Workers runs at most one goroutine per key. Each has a value V, through which its owner can
// wake or inspect it. A worker that returns is forgotten, and may be started again.
//
// The zero value is ready, and safe for concurrent use.
type Workers[K comparable, V any] struct {
	mu      sync.Mutex
	newest  map[K]*worker[V]
	running sync.WaitGroup
}

type worker[V any] struct {
	value   V
	cancel  context.CancelFunc
	stopped bool
	done    chan struct{}
}

// Start starts a worker unless the key has one, and reports whether it did. If a stopped worker
// of the key is still running, run is called once that has returned.
func (ws *Workers[K, V]) Start(ctx context.Context, key K, value V, run func(context.Context)) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	previous := ws.newest[key]
	if previous != nil && !previous.stopped {
		return false
	}
	if ws.newest == nil {
		ws.newest = map[K]*worker[V]{}
	}
	ctx, cancel := context.WithCancel(ctx)
	w := &worker[V]{value: value, cancel: cancel, done: make(chan struct{})}
	ws.newest[key] = w
	ws.running.Go(func() {
		defer ws.forget(key, w)
		if previous != nil {
			<-previous.done
		}
		run(ctx)
	})
	return true
}

func (ws *Workers[K, V]) forget(key K, w *worker[V]) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.cancel()
	close(w.done)
	if ws.newest[key] == w {
		delete(ws.newest, key)
	}
}

// Retain stops the workers that keep rejects, without waiting for them. keep must not call ws.
func (ws *Workers[K, V]) Retain(keep func(K, V) bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for key, w := range ws.newest {
		if !w.stopped && !keep(key, w.value) {
			w.stopped = true
			w.cancel()
		}
	}
}

// Sync starts a worker with the zero value for each wanted key that has none, and stops the others.
func (ws *Workers[K, V]) Sync(ctx context.Context, wanted iter.Seq[K], run func(context.Context, K)) {
	var zero V
	keys := map[K]bool{}
	for key := range wanted {
		keys[key] = true
		ws.Start(ctx, key, zero, func(ctx context.Context) { run(ctx, key) })
	}
	ws.Retain(func(key K, _ V) bool { return keys[key] })
}

// Get returns the value of a key's worker, unless that has been stopped.
func (ws *Workers[K, V]) Get(key K) (value V, ok bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w := ws.newest[key]; w != nil && !w.stopped {
		return w.value, true
	}
	return value, false
}

// All returns the values of the workers that have not been stopped.
func (ws *Workers[K, V]) All() map[K]V {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	all := make(map[K]V, len(ws.newest))
	for key, w := range ws.newest {
		if !w.stopped {
			all[key] = w.value
		}
	}
	return all
}

// Wait waits until all workers have returned. It does not stop them.
func (ws *Workers[K, V]) Wait() { ws.running.Wait() }

// Map calls f for all items concurrently, and returns the results in order.
func Map[T, R any](items []T, f func(T) R) []R {
	results := make([]R, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { results[i] = f(item) })
	}
	calls.Wait()
	return results
}
