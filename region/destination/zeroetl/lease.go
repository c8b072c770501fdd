package zeroetl

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// A runner renews its lease with each report, and after renewInterval without one.
	lease, renewInterval = 20 * time.Second, 12 * time.Second
	// scanInterval is the period at which a node looks for integrations without a runner.
	scanInterval = 5 * time.Second
	// observeInterval replaces it on a node without warehouses, which only reports such integrations.
	observeInterval = time.Minute
)

var errLeased = errors.New("another node runs the integration")

// Run takes over and runs the integrations of this node's warehouses, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	if s.env.System.Await(ctx) != nil {
		return
	}
	if metrics, err := s.observe(); err != nil {
		s.env.Logger.Error("failed to register integration metrics", "error", err)
	} else {
		defer func() { _ = metrics.Unregister() }()
	}
	var holders loop.Workers[string, struct{}]
	defer holders.Wait()
	interval := scanInterval
	if len(s.warehouses) == 0 {
		interval = observeInterval
	}
	for ok := true; ok; ok = loop.Wait(ctx, interval, s.wake) {
		all, err := s.list(ctx)
		if err != nil {
			continue // the metrics keep their watermarks, so the lag grows
		}
		all = slices.DeleteFunc(all, func(i *Integration) bool {
			return s.mayRun(i) != nil || len(s.warehouses) == 0 && s.now().Before(i.LeaseExpires.Add(lease))
		})
		s.observed.Store(&all)
		for _, i := range all {
			if s.warehouses[i.Warehouse] != nil {
				holders.Start(ctx, i.id(), struct{}{}, func(ctx context.Context) { s.hold(ctx, i) })
			}
		}
	}
}

// mayRun returns nil if an integration is this node's or nobody's.
func (s *Service) mayRun(i *Integration) error {
	// A lease that is too long was given before the clock was set back.
	left := i.LeaseExpires.Sub(s.now())
	switch {
	case i.State == Deleting || i.State == Disabled:
		return notFound(i.Name)
	case i.Node != s.env.Node().ID() && left > 0 && left < 3*lease:
		return errLeased
	}
	return nil
}

// renew takes or extends the lease, and stores a status if there is one.
func (s *Service) renew(ctx context.Context, i *Integration, d time.Duration, status *Status) (*Integration, error) {
	return s.update(ctx, i, func(i *Integration) error {
		if err := s.mayRun(i); err != nil {
			return err
		}
		if i.Node, i.LeaseExpires = s.env.Node().ID(), s.now().Add(d).UTC(); status != nil {
			i.Status = *status
		}
		return nil
	})
}

// hold runs an integration until it is deleted, another node takes over, or ctx ends. It renews the
// lease beside the runner, because a round or the end of a load can take long.
func (s *Service) hold(ctx context.Context, i *Integration) {
	i, err := s.renew(ctx, i, lease, nil)
	if err != nil {
		return
	}
	r := newRunner(s, i)
	work, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		defer stop()
		r.run(work)
	})
	var watch watchdog
	for wait := renewInterval; loop.Wait(work, wait, r.changed); {
		switch stored, err := s.renew(ctx, i, lease, watch.status(r)); {
		case isNotFound(err) || errors.Is(err, errLeased):
			return
		case err != nil:
			wait = time.Second
		default:
			wait = renewInterval
			r.configured.Store(int64(stored.RefreshInterval()))
		}
	}
	// The node is shutting down or giving way. Its successor need not wait for the lease.
	release, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_, _ = s.renew(release, i, 0, nil)
	loop.Sleep(ctx, 2*scanInterval) // lets the other nodes go first
}
