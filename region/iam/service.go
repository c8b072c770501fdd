package iam

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/multiregion/startcheck"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// A change reaches another region's nodes after two polls and three round trips.
	pollInterval = 250 * time.Millisecond
	// Regions also compare their stores after each change.
	exchangeInterval = time.Second
	// callTimeout bounds one message to another region.
	callTimeout = 30 * time.Second
	// startTimeout bounds each step by which a starting node catches up.
	startTimeout = 5 * time.Second
	// catchUpTimeout bounds a request's wait for other regions. It is enough for three round trips.
	catchUpTimeout = 2 * time.Second
)

// Options configure the feature.
type Options struct {
	// StoreName, if set, enables the IAM API in a region where no operator has enabled or disabled it.
	StoreName string
	Verifier  *auth.Verifier
	// FilesAgree returns an error unless all nodes of the region are known to have the same credentials.
	FilesAgree func(context.Context) error
}

// Service implements Store.
type Service struct {
	Options
	env       *service.Env
	store     *store
	exchanger exchanger
	// changed is closed and replaced when the node's copy changes.
	changed atomic.Pointer[chan struct{}]
	health  health
	backup  atomic.Pointer[encodedBackup]
	uses    pendingUses
}

// Feature runs the identity store. It exports the *Service.
func Feature(o Options) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		if o.StoreName != "" {
			if err := (catalog.IdentityStore{Name: o.StoreName}).Validate(); err != nil {
				return service.Service{}, err
			}
		}
		s := &Service{Options: o, env: env}
		s.changed.Store(new(make(chan struct{})))
		s.store = newStore(env.System, o.Verifier.Account(), s.revisesMerges, func() { close(*s.changed.Swap(new(make(chan struct{})))) })
		s.exchanger = exchanger{region: env.Region, store: s.store, name: s.storeName, checksMerges: s.revisesMerges, countTables: s.countOwnTables, lastUsed: s.lastUsedHere}
		o.Verifier.UseStored(s.current)
		o.Verifier.WatchStored(s.unread)
		env.Replicator.RegisterIAM(env.Node().Server(), s.exchanger.serve)
		service.Use[*regionrestore.Service](env).HandleIdentities(s.save, s.restore)
		service.Use[*startcheck.Service](env).UseUsers(s)
		return service.Service{
			Prepare: s.prepare, Run: s.run, Flush: s.flushUses, Routes: s.routes(), Problems: s.problems, Metrics: s.metrics(), Exports: []any{s},
		}, nil
	}
}

// record returns the catalog's record, or nil if the region has no identity store.
func (s *Service) record() *catalog.IdentityStore {
	return s.env.Node().Catalog().State().IdentityStore
}

func (s *Service) current() (*identity.Directory, bool) {
	r, d := s.record(), s.store.current.Load()
	return d, r != nil && !r.Disabled && (d == nil || !d.Disabled(s.env.Region))
}

// revisesMerges reports whether the region may store conflicts, generations and settings.
func (s *Service) revisesMerges() bool {
	return s.env.Node().Catalog().State().Region.Level >= command.VersionIdentityMerge
}

func (s *Service) storeName() (string, error) {
	switch state := s.env.Node().Catalog().State(); {
	case state.IdentityStore != nil:
		return state.IdentityStore.Name, nil
	case state.Revision == 0:
		return "", errors.New("the node is starting")
	}
	return "", nil
}

// Enabled implements Store.
func (s *Service) Enabled(ctx context.Context) bool {
	if _, enabled := s.current(); !enabled {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = s.env.Node().Catalog().Refresh(ctx) // without a quorum, the node's copies decide
		if r := s.record(); r != nil && !r.Disabled {
			_, _ = s.store.read(ctx)
		}
	}
	_, enabled := s.current()
	return enabled
}

// Read implements Store.
func (s *Service) Read(ctx context.Context) (*identity.Directory, error) { return s.store.read(ctx) }

// Update implements Store.
func (s *Service) Update(ctx context.Context, change func(*identity.Directory) ([]*identity.Entity, error)) error {
	return s.store.update(ctx, func(d *identity.Directory) ([]*identity.Entity, error) {
		changes, err := change(d)
		if s.revisesMerges() {
			changes = d.PreferRemovals(changes)
		}
		return changes, err
	})
}

// prepare makes a node learn what was revoked while it was down. Package startcheck asks the other regions.
func (s *Service) prepare(ctx context.Context) {
	step := func(f func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		return f(ctx)
	}
	if err := step(s.applyStoreName); err != nil {
		s.env.Logger.Warn("the IAM API is not enabled yet; will retry", "error", err)
	}
	if s.record() == nil {
		return
	}
	if err := step(func(ctx context.Context) error { _, err := s.store.read(ctx); return err }); err != nil {
		s.env.Logger.Warn("serving with a copy of the stored users that may be outdated", "error", errors.Join(err, step(s.store.readStale)))
	}
}

// CatchUp fetches the changes of the regions that share the store, as far as they respond within catchUpTimeout.
func (s *Service) CatchUp(ctx context.Context) {
	r := s.record()
	if r == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	loop.Map(r.SharedWith, func(region string) error { return s.exchange(ctx, region) }) // the status reports a region that fails
}

// applyStoreName creates the catalog's record from the node's settings.
func (s *Service) applyStoreName(ctx context.Context) error {
	if s.StoreName == "" || s.record() != nil {
		return nil
	}
	return s.createRecord(ctx, catalog.IdentityStore{Name: s.StoreName})
}

// createRecord leaves an existing record as it is.
func (s *Service) createRecord(ctx context.Context, r catalog.IdentityStore) error {
	return s.env.Node().Catalog().Update(ctx, func(t *catalog.Txn) error {
		if t.State().IdentityStore != nil {
			return nil
		}
		return t.PutIdentityStore(r)
	})
}

func (s *Service) run(ctx context.Context) {
	for s.StoreName != "" && s.record() == nil && loop.Sleep(ctx, exchangeInterval) {
		_ = s.applyStoreName(ctx) // prepare has logged that it is pending
	}
	if _, err := s.env.Node().Catalog().Await(ctx, func(state *catalog.State) bool { return state.IdentityStore != nil }); err != nil {
		return
	}
	s.health.begin()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.supervise(ctx) })
	running.Go(func() { s.recordUses(ctx) })
	for ok := true; ok; ok = loop.Sleep(ctx, pollInterval) {
		if _, err := s.store.read(ctx); err != nil && s.store.current.Load() == nil {
			_ = s.store.readStale(ctx) // the status reports a node without a current copy
		}
	}
}

// supervise looks for conflicts and, on the catalog's leader, runs an exchange with each linked region.
func (s *Service) supervise(ctx context.Context) {
	var workers loop.Workers[string, struct{}]
	defer workers.Wait()
	leader.Loop{
		Leads:     s.env.LeadsCatalog,
		Schedule:  loop.Repeats(ctx, exchangeInterval),
		EveryNode: func() { s.health.findConflicts(s.store.current.Load(), s.Verifier.File()) },
	}.Run(ctx, func(ctx context.Context) {
		for _, region := range s.env.LinkedRegions() {
			workers.Start(ctx, region, struct{}{}, func(ctx context.Context) { s.share(ctx, region) })
		}
		_ = s.storeDisabled(ctx) // the status reports a store that cannot be read or written
	})
}

// share returns when the region is unlinked, or this node no longer leads.
func (s *Service) share(ctx context.Context, region string) {
	s.health.setExchanged(region, time.Now())
	defer s.health.forget(region)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var unshared bool
	leader.Loop{
		Leads: func() bool { return s.env.LeadsCatalog() && s.env.Replicator.Link(region) != nil },
		Schedule: loop.PacedWakeups(ctx, func() <-chan struct{} { return *s.changed.Load() }, func() (_, _ time.Duration) {
			if unshared { // changes do not concern that region
				return exchangeInterval, 0
			}
			return 0, exchangeInterval
		}),
		Reset: stop,
	}.Retry(ctx, func(ctx context.Context) error {
		began := time.Now()
		err := s.exchange(ctx, region)
		if unshared = errors.Is(err, errNotShared); err != nil && !unshared {
			return err
		}
		s.health.setExchanged(region, began)
		return nil
	}, func(err error) {
		s.env.Logger.Warn("failed to exchange users with another region; will retry", "remote_region", region, "error", err)
	})
}

func (s *Service) remote(region string) remote {
	return remote{region, func(ctx context.Context, body []byte) ([]byte, error) {
		l := s.env.Replicator.Link(region)
		if l == nil {
			return nil, errNotShared
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return l.ExchangeIAM(ctx, body)
	}}
}

// exchange returns errNotShared only for a region that is not expected to share the store.
func (s *Service) exchange(ctx context.Context, region string) error {
	name := s.record().Name // a success says nothing about a name that the store gets meanwhile
	err := s.exchanger.exchange(ctx, s.remote(region))
	switch record := s.record(); {
	case errors.Is(err, errNotShared) && slices.Contains(record.SharedWith, region):
		return errNoLongerShared
	case err == nil && !slices.Contains(record.SharedWith, region):
		s.rememberSharing(ctx, name, region)
	}
	return err
}

func (s *Service) rememberSharing(ctx context.Context, store, region string) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = s.env.Node().Catalog().Update(ctx, func(t *catalog.Txn) error { // the next exchange tries again
		r := *t.State().IdentityStore
		if r.Name != store || slices.Contains(r.SharedWith, region) {
			return nil
		}
		r.SharedWith = append(slices.Clip(r.SharedWith), region)
		return t.PutIdentityStore(r)
	})
}
