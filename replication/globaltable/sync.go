package globaltable

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// This file is the calling side of the metadata exchange. See view for the protocol.

const (
	// exchangeEvery is how often regions compare their tables when nothing changes.
	exchangeEvery = 5 * time.Second
	// exchangeTimeout bounds a call without records, and pageTimeout one with them.
	exchangeTimeout = 5 * time.Second
	pageTimeout     = 15 * time.Second
	// warnAfter outlasts an election. Failures are logged from then on, every warnEvery.
	warnAfter = 10 * time.Second
	warnEvery = time.Minute
)

// exchangeWithAll runs one metadata exchange for each linked region, until ctx ends.
func (m *Manager) exchangeWithAll(ctx context.Context) {
	var exchanges loop.Workers[string, struct{}]
	defer exchanges.Wait()
	for range loop.Changes(ctx, m.options.Catalog.Changed) {
		exchanges.Sync(ctx, slices.Values(m.peers.remotes()), m.exchangeLoop)
	}
}

// exchangeLoop exchanges metadata with one region: after every change of the catalog,
// whenever it is reached again, and every few seconds.
func (m *Manager) exchangeLoop(ctx context.Context, region string) {
	var last struct {
		revision uint64
		at       time.Time
	}
	var failing failureStreak
	for ctx.Err() == nil {
		changed := m.options.Catalog.Changed()
		l := m.options.Link(region)
		reached := l.Reached()
		revision, now := m.options.Catalog.State().Revision, time.Now()
		if !m.options.Coordinator() || !l.Up() {
			failing = failureStreak{} // the link logs its own outages
		} else if revision != last.revision || now.Sub(last.at) >= exchangeEvery {
			err := m.exchange(ctx, region, l)
			if err == nil || errors.Is(err, link.ErrTooLarge) { // which is costly, and no retry helps
				last.revision, last.at = revision, time.Now()
			}
			if ctx.Err() == nil {
				m.logExchange(&failing, region, err)
			}
			m.pruneCaches()
		}
		select {
		case <-changed:
		case <-reached:
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

// failureStreak is since when all exchanges with a region fail, and when that was last logged.
type failureStreak struct{ since, warned time.Time }

func (m *Manager) logExchange(f *failureStreak, region string, err error) {
	now := time.Now()
	if err == nil {
		if !f.warned.IsZero() {
			m.options.Logger.Info("globaltable: metadata exchange recovered", "remote_region", region)
		}
		*f = failureStreak{}
		return
	}
	if f.since.IsZero() {
		f.since = now
	}
	if now.Sub(f.since) < warnAfter || now.Sub(f.warned) < warnEvery {
		m.options.Logger.Debug("globaltable: metadata exchange failed", "remote_region", region, "error", err)
		return
	}
	f.warned = now
	m.options.Logger.Warn("globaltable: metadata exchange keeps failing", "remote_region", region, "for", now.Sub(f.since).Round(time.Second), "error", err)
}

// pruneCaches drops what the manager remembers of deleted tables.
func (m *Manager) pruneCaches() {
	s := m.options.Catalog.State()
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.mu.heard, func(id string, _ hlc.Version) bool { _, ok := m.Table(id); return !ok })
	m.gc.pruneLocked(s)
}

// syncer is one exchange with one region.
type syncer struct {
	m        *Manager
	region   string
	link     Link
	failures []error
}

// exchange merges all tables that differ, in both regions. It continues past tables that fail.
func (m *Manager) exchange(ctx context.Context, region string, l Link) error {
	s := &syncer{m: m, region: region, link: l}
	theirs, err := s.list(ctx)
	if err != nil {
		return err
	}
	send, want := s.compare(theirs)
	for len(send) > 0 {
		page := firstRecords(send[:min(len(send), recordsPerPage)], limits.MetadataPageBytes)
		s.send(ctx, view{Tables: page})
		send = send[len(page):]
	}
	for ids := range slices.Chunk(want, recordsPerPage) {
		s.send(ctx, view{Want: ids})
	}
	m.peers.recordFailures(region, s.failures)
	return summarize(s.failures)
}

// summarize joins the first few errors and counts the rest.
func summarize(errs []error) error {
	const shown = 3
	if len(errs) > shown {
		return fmt.Errorf("%w (and %d more)", errors.Join(errs[:shown]...), len(errs)-shown)
	}
	return errors.Join(errs...)
}

// list returns the digests of the callee's tables by global ID.
func (s *syncer) list(ctx context.Context) (map[string]digest, error) {
	digests := map[string]digest{}
	for after := ""; ; {
		reply, err := s.call(ctx, view{ListAfter: &after}, exchangeTimeout)
		if err != nil {
			return nil, err
		}
		s.m.peers.recordVersion(s.region, reply.ClusterVersion)
		for _, d := range reply.Digests {
			digests[d.ID], after = d, d.ID
		}
		if !reply.More || len(reply.Digests) == 0 {
			return digests, nil
		}
	}
}

// compare returns the records that the callee needs, and the IDs of further ones that this
// region needs. It consumes theirs.
func (s *syncer) compare(theirs map[string]digest) (send []record, want []string) {
	var same view
	for _, t := range s.m.local.globalTables() {
		member, ok := t.Global.Members[s.region]
		if !ok {
			continue
		}
		d, listed := theirs[t.Global.ID]
		delete(theirs, t.Global.ID)
		switch {
		case listed && d.Sum == digestOf(t.Global, t.Global.Each, s.region).Sum:
			same.Tables = append(same.Tables, record{Global: t.Global})
		case !listed && !member.Present && member.Status == "":
			// It was removed and has deleted its replica.
		default:
			send = append(send, s.m.recordFor(t, s.region))
		}
	}
	s.m.heard(s.region, same)
	for _, id := range slices.Sorted(maps.Keys(theirs)) {
		if theirs[id].Member {
			want = append(want, id)
		}
	}
	return send, want
}

// send exchanges one page of records.
func (s *syncer) send(ctx context.Context, page view) {
	if _, err := s.call(ctx, page, pageTimeout); err != nil {
		s.failures = append(s.failures, err)
	}
}

// call sends a request and merges the records of the reply. Failures of single tables are
// collected, not returned.
func (s *syncer) call(ctx context.Context, request view, timeout time.Duration) (view, error) {
	reply, err := s.m.peers.roundTrip(ctx, s.link, request, timeout)
	if err != nil {
		return view{}, err
	}
	for _, failed := range reply.Failed {
		s.failures = append(s.failures, fmt.Errorf("region %s: %w", s.region, failed))
	}
	s.failures = append(s.failures, s.m.dropInvalid(&reply)...)
	s.m.heard(s.region, reply)
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	_, failures, err := s.m.adoptAll(ctx, reply)
	s.failures = append(s.failures, failures...)
	return reply, err
}
