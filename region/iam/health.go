package iam

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

// behindAfter is the age at which a copy is a problem. An election takes less.
const behindAfter = 10 * time.Second

// health is what the status reports. It is safe for concurrent use.
type health struct {
	mu sync.Mutex
	// began is when the node began to follow the store.
	began time.Time
	// exchanged has the start of the last complete exchange with each region, on the catalog's leader.
	exchanged map[string]time.Time
	conflicts int

	// Only findConflicts uses these.
	checked     *identity.Directory
	checkedFile *identity.File
}

func (h *health) begin() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.began, h.exchanged = time.Now(), map[string]time.Time{}
}

func (h *health) setExchanged(region string, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.exchanged[region] = at
}

func (h *health) forget(region string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.exchanged, region)
}

func (h *health) findConflicts(d *identity.Directory, file *identity.File) {
	if d == nil || d == h.checked && file == h.checkedFile {
		return
	}
	h.checked, h.checkedFile = d, file
	conflicts := len(d.Conflicts(file))
	h.mu.Lock()
	defer h.mu.Unlock()
	h.conflicts = conflicts
}

// age returns for how long the node's copy has not been confirmed. ok is false if the node does not follow a store.
func (s *Service) age() (age time.Duration, ok bool) {
	s.health.mu.Lock()
	defer s.health.mu.Unlock()
	if confirmed := s.store.confirmed.Load(); confirmed != nil {
		return time.Since(*confirmed), !s.health.began.IsZero()
	}
	return max(time.Since(s.health.began), behindAfter), !s.health.began.IsZero()
}

// unread reports whether the store may have keys that the node's copy lacks. It is called for each request.
func (s *Service) unread() bool {
	if n := s.env.Node(); s.record() == nil { // the catalog may be what is missing
		return n.Catalog().State().Revision == 0 || n.Damage() != nil
	}
	confirmed := s.store.confirmed.Load()
	if confirmed != nil && time.Since(*confirmed) < behindAfter {
		return false
	}
	_, enabled := s.current()
	return enabled
}

// problems names no user, because the status is public.
func (s *Service) problems(l *problem.List) {
	id := s.env.Node().ID()
	age, ok := s.age()
	if !ok {
		return
	}
	if age >= behindAfter {
		l.Add(problem.IdentitiesBehind, problem.Subject{Node: id}, "node %s cannot confirm its copy of the stored users, and may accept revoked keys", id).
			Detail("for at least " + age.Round(time.Second).String())
	}
	h := &s.health
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, region := range slices.Sorted(maps.Keys(h.exchanged)) {
		if age := time.Since(h.exchanged[region]); age >= behindAfter {
			l.Add(problem.IdentitiesBehind, problem.Subject{RemoteRegion: region}, "changes to users are not reaching region %s or coming from it, so either side may accept revoked keys", region).
				Detail("for at least " + age.Round(time.Second).String())
		}
	}
	if h.conflicts > 0 {
		l.Add(problem.IdentityConflict, problem.Subject{}, "some stored users, roles or policies need attention").Detail(fmt.Sprint(h.conflicts, " in all"))
	}
}

func (s *Service) metrics() *metrics.Set {
	m := metrics.NewSet(s.env.Meters, "identities")
	age := m.FloatGauge("roundtable.identities.age", "s", "Time since the node confirmed that its copy of the stored users and keys is current.")
	size := m.IntGauge("roundtable.identities.size", "By", "Size of the stored users, roles, policies and keys. The IAM API adds none beyond 32 MiB.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		if since, ok := s.age(); ok {
			o.ObserveFloat64(age, since.Seconds())
		}
		if d := s.store.current.Load(); d != nil {
			o.ObserveInt64(size, int64(d.Size()))
		}
	})
}
