package startcheck

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/link"
)

const (
	// attemptTimeout bounds one attempt to ask a source. An exchange may be large.
	attemptTimeout = time.Minute
	// A source is asked again after retryWhileHeld while requests wait, and otherwise after up to maxRetry.
	retryWhileHeld = 50 * time.Millisecond
	maxRetry       = time.Second
)

// confirmations is what a source has confirmed.
type confirmations struct {
	access bool
	tables map[string]bool
	// failure is that of the last attempt.
	failure string
}

// prepare ends the wait before it begins, if another node is past it or if there is no other region.
func (s *Service) prepare(ctx context.Context) {
	if len(s.env.LinkedRegions()) == 0 {
		s.update(func(st *state) { st.tables = map[string]bool{} })
		return
	}
	s.begin(ctx)
}

// begin starts the time for which requests wait. It reports whether the region has a quorum.
func (s *Service) begin(ctx context.Context) bool {
	other := s.collectReports(ctx)
	// What the other node has confirmed is in the catalog.
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	quorum := s.catalog().Refresh(ctx) == nil
	s.update(func(st *state) {
		st.confirmedByPeer = st.confirmedByPeer || other.Confirmed
		if quorum || !st.prepared {
			st.prepared, st.expired = true, st.confirmedByPeer || other.Released
		}
		if quorum {
			st.tables = map[string]bool{}
			for _, t := range s.catalog().State().Tables {
				if replicated(t) {
					st.tables[t.ID] = true
				}
			}
		}
	})
	return quorum
}

// run returns once everything is confirmed.
func (s *Service) run(ctx context.Context) {
	if st := s.state.Load(); st == nil || st.tables == nil && !s.awaitQuorum(ctx) {
		return
	}
	var workers loop.Workers[string, struct{}]
	defer workers.Wait()
	var agreeing sync.WaitGroup
	defer agreeing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	agreeing.Go(func() { s.agreeOnStart(ctx) })
	limit, gaveUp := time.After(holdLimit), false
	for {
		changed := s.catalog().Changed()
		st := s.update(func(*state) {})
		if st == nil {
			if gaveUp {
				s.env.Logger.Info("the other regions have confirmed this region's state")
			}
			return
		}
		workers.Sync(ctx, maps.Keys(st.pending), s.confirm)
		select {
		case <-changed:
		case <-s.progress:
		case <-limit:
			gaveUp = s.giveUp()
		case <-ctx.Done():
			return
		}
	}
}

// awaitQuorum begins the wait again once the region can store what it learns. Until then the node serves
// eventually consistent reads, like any node without a quorum.
func (s *Service) awaitQuorum(ctx context.Context) bool {
	for limit := time.Now().Add(holdLimit); ctx.Err() == nil; loop.Sleep(ctx, retryWhileHeld) {
		attempt, cancel := context.WithTimeout(ctx, nodeTimeout)
		err := s.catalog().Refresh(attempt)
		cancel()
		if err == nil && s.begin(ctx) {
			return true
		}
		if !s.state.Load().expired && time.Until(limit) < nodeTimeout {
			s.giveUp()
		}
	}
	return false
}

// giveUp releases the requests, and reports whether it had to warn of that.
func (s *Service) giveUp() (warned bool) {
	st := s.update(func(st *state) { st.expired = true })
	if st == nil || st.confirmedByPeer {
		return false
	}
	for _, source := range slices.Sorted(maps.Keys(st.pending)) {
		p := st.pending[source]
		if tables := s.servingTables(p); p.access || len(tables) > 0 {
			s.env.Logger.Warn("serving without confirmation; if this region was restored from old disks, its users, policies and global tables are outdated",
				"waiting_for", describe(source), "tables", len(tables), "reason", p.reason)
			warned = true
		}
	}
	return warned
}

// remainingLocked returns what the sources have yet to confirm, by the current catalog. An exchange can add replicas to that.
func (s *Service) remainingLocked(st *state) map[string]pending {
	all, linked := map[string]pending{}, s.env.LinkedRegions()
	add := func(source string, t *catalog.Table) {
		p, got := all[source], s.confirmationsLocked(source)
		p.access = !got.access && !st.confirmedByPeer
		if p.reason = got.failure; st.tables == nil {
			p.reason = "this region has no quorum"
		}
		// Partitions spare the unconfirmed writes from the search for missed deletions only while the table is pending.
		if t != nil && (!got.tables[t.ID] || globaltable.MayHaveMissedDeletions(t.Global, s.env.Region)) {
			if p.tables == nil {
				p.tables = map[string]bool{}
			}
			p.tables[t.ID] = true
		}
		if p.access || p.tables != nil {
			all[source] = p
		}
	}
	for _, region := range linked {
		if s.users != nil && s.users.Exists() {
			add(region, nil)
		}
	}
	for _, t := range s.catalog().State().Tables {
		switch {
		case t.Status == catalog.Deleting || len(linked) == 0:
		case !t.Local():
			add(strongTables, nil)
		case replicated(t) && t.Global.Members[s.env.Region].Present && (st.tables == nil || st.tables[t.ID]):
			for _, region := range t.Global.Others(s.env.Region) {
				if slices.Contains(linked, region) {
					add(region, t)
				}
			}
		}
	}
	return all
}

func (s *Service) confirmationsLocked(source string) *confirmations {
	if s.confirmations[source] == nil {
		s.confirmations[source] = &confirmations{tables: map[string]bool{}}
	}
	return s.confirmations[source]
}

// record changes what a source has confirmed.
func (s *Service) record(source string, change func(*confirmations)) {
	s.update(func(*state) { change(s.confirmationsLocked(source)) })
	loop.Signal(s.progress)
}

// confirm asks a source until ctx ends.
func (s *Service) confirm(ctx context.Context, source string) {
	backoff := loop.Backoff{Min: retryWhileHeld, Max: maxRetry}
	for st := s.state.Load(); st != nil && ctx.Err() == nil; st = s.state.Load() {
		var reached <-chan struct{}
		if l := s.env.Replicator.Link(source); l != nil {
			reached = l.Reached()
		}
		if err := s.confirmOnce(ctx, source, st.pending[source]); err != nil && ctx.Err() == nil {
			s.record(source, func(a *confirmations) { a.failure = err.Error() })
		}
		if !st.expired {
			backoff.Reset()
		}
		loop.Wait(ctx, backoff.Next(), reached)
	}
}

// confirmOnce makes one attempt. The exchange comes first, because it informs this region of replicas and rollbacks.
func (s *Service) confirmOnce(ctx context.Context, source string, p pending) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var failed error
	if p.access {
		if failed = s.confirmAccess(ctx, source); failed == nil {
			s.record(source, func(a *confirmations) { a.access = true })
		}
	}
	if len(p.tables) == 0 {
		return failed
	}
	if err := s.confirmTables(ctx, source, p.tables); failed == nil {
		return err
	}
	return failed
}

func (s *Service) confirmAccess(ctx context.Context, source string) error {
	if source == strongTables {
		return s.env.Store.ConfirmProtection(ctx)
	}
	// Neither may keep the other from being updated.
	var users error
	if s.users != nil && s.users.Exists() {
		users = s.users.Confirm(ctx, source)
	}
	if err := s.env.Replicator.Tables().ExchangeNow(ctx, source); err != nil {
		return err
	}
	return users
}

// confirmTables records the tables that have passed a region's rollback check since this node started.
func (s *Service) confirmTables(ctx context.Context, region string, ids map[string]bool) error {
	watermarks, err := s.env.Replicator.Watermarks(ctx, region, link.WatermarkQuery{Target: s.env.Region})
	if err != nil {
		return err
	}
	var passed []string
	var waiting error
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		t, ok := s.catalog().State().TableByID(id)
		if !ok || t.Global == nil {
			continue
		}
		// A region that has detected a rollback has another replica set, and so another key.
		if watermarks[replication.WatermarkKey(t.Global)].Check == link.CheckPassed {
			passed = append(passed, id)
		} else {
			waiting = fmt.Errorf("region %s has not finished its rollback check, or replication is paused", region)
		}
	}
	if len(passed) > 0 {
		s.record(region, func(a *confirmations) {
			for _, id := range passed {
				a.tables[id] = true
			}
		})
	}
	return waiting
}
