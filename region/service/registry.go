package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/replication/strong"
)

// Registry runs the services of a process. It is safe for concurrent use once Open has returned.
type Registry struct {
	// Operations, Routes and Observers are those of all services.
	Operations access.Operations
	Routes     []opsguard.Route
	Observers  usage.Observers

	services []Service
	// writeHooks holds the AdmitWrite hooks, so that a write does not visit every service.
	writeHooks []func(context.Context, *catalog.Table) error

	opened atomic.Bool

	mu      sync.Mutex // Close may interrupt the start of a process
	closed  bool
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Open constructs the features in order. Close must be called even if it fails.
func (r *Registry) Open(env *Env, features ...Feature) error {
	for _, feature := range features {
		s, err := feature(env)
		if err != nil {
			return err
		}
		taken := slices.ContainsFunc(r.sections(), func(other Section) bool { return other.key == s.Status.key })
		r.services = append(r.services, s)
		env.Export(s.Exports...)
		if taken {
			return fmt.Errorf("status section %q is declared twice", s.Status.key)
		}
		if s.Metrics != nil && s.Metrics.Err() != nil {
			return fmt.Errorf("register metrics: %w", s.Metrics.Err())
		}
		r.Operations, r.Routes = append(r.Operations, s.Operations...), append(r.Routes, s.Routes...)
		if s.Observer != nil {
			r.Observers = append(r.Observers, s.Observer)
		}
		if s.AdmitWrite != nil {
			r.writeHooks = append(r.writeHooks, s.AdmitWrite)
		}
	}
	r.opened.Store(true)
	return r.Operations.Validate()
}

// Prepare calls Service.Prepare. It fails only if ctx ends meanwhile.
func (r *Registry) Prepare(ctx context.Context) error {
	for _, s := range r.services {
		if s.Prepare != nil {
			s.Prepare(ctx)
		}
	}
	return ctx.Err()
}

// Start starts the background work, unless Close has been called.
func (r *Registry) Start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	for _, s := range r.services {
		if s.Run != nil && !r.closed {
			r.running.Go(func() { s.Run(ctx) })
		}
	}
}

// AdmitWrite returns the first error of a Service.AdmitWrite, unwrapped because clients see it.
func (r *Registry) AdmitWrite(ctx context.Context, t *catalog.Table) error {
	for _, admit := range r.writeHooks {
		if err := admit(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// TrafficReady returns the first error of a Service.TrafficReady, unwrapped because clients see it.
func (r *Registry) TrafficReady(req *http.Request) error {
	for _, s := range r.services {
		if s.TrafficReady != nil {
			if err := s.TrafficReady(req); err != nil {
				return err
			}
		}
	}
	return nil
}

// CatchUp implements strong.Archiver.
func (r *Registry) CatchUp(ctx context.Context, t *catalog.Table) error {
	return r.eachOnceOpen(ctx, func(s Service) error {
		if s.CatchUp == nil {
			return nil
		}
		return s.CatchUp(ctx, t)
	})
}

// HandOver implements strong.Archiver.
func (r *Registry) HandOver(ctx context.Context, t *catalog.Table, from, to hosted.Located) error {
	return r.eachOnceOpen(ctx, func(s Service) error {
		if s.HandOver == nil {
			return nil
		}
		return s.HandOver(ctx, t, from, to)
	})
}

// eachOnceOpen waits for Open, because a conversion may resume before it. The calls run concurrently,
// so that none uses up another's time.
func (r *Registry) eachOnceOpen(ctx context.Context, call func(Service) error) error {
	if err := loop.Poll(ctx, 10*time.Millisecond, func() (bool, error) { return r.opened.Load(), nil }); err != nil {
		return fmt.Errorf("%w, or the node is still starting: %w", strong.ErrBacklog, err)
	}
	return errors.Join(loop.Map(r.services, call)...)
}

// Flush calls Service.Flush.
func (r *Registry) Flush(ctx context.Context, final bool) {
	for _, s := range r.services {
		if s.Flush != nil {
			s.Flush(ctx, final)
		}
	}
}

// Close interrupts the background work, waits for it, and closes the services in reverse order.
func (r *Registry) Close() (err error) {
	r.mu.Lock()
	repeated := r.closed
	if r.closed = true; r.cancel != nil {
		r.cancel()
	}
	r.mu.Unlock()
	if r.running.Wait(); repeated {
		return nil
	}
	for _, s := range slices.Backward(r.services) {
		if s.Metrics != nil {
			err = errors.Join(err, s.Metrics.Unregister())
		}
		if s.Close != nil {
			err = errors.Join(err, s.Close())
		}
	}
	return err
}
