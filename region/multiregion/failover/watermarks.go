package failover

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// An outage begins when a watermark is outageIntervals polling intervals old, and ends at half that age.
const outageIntervals = 10

// The states of a Watermark. Only the first two have a time. It is Stale if it is older than outageIntervals or
// only stored, Unknown until the source has reported, and Backfilling while either replica is CREATING.
const (
	Current     = "CURRENT"
	Stale       = "STALE"
	Unknown     = "UNKNOWN"
	Backfilling = "BACKFILLING"
)

// sourceID names the writes of one region to one table. A region that rejoins starts over.
type sourceID struct {
	tableID, region      string
	joined, sourceJoined hlc.Version
}

func (s *Service) sourceID(t *catalog.Table, region string) sourceID {
	return sourceID{t.ID, region, t.Global.Members[s.env.Region].Version, t.Global.Members[region].Version}
}

// source is what this node knows of a sourceID.
type source struct {
	// through is the watermark in region time, and monotonic the same moment on the monotonic clock.
	through, monotonic time.Time
	// loaded is when the watermark was read from disk, if it has not advanced since. Other nodes may
	// have a newer one, so its age proves no outage.
	loaded time.Time
	// expected is since when the watermark should be known.
	expected time.Time
	reason   string
	// rescanning says that the source was last known to be sending a full scan.
	rescanning bool
	// outage is the last that this node has seen.
	outage status.Outage
}

// completeThrough returns the watermark. It moves back with the region time, if that is corrected.
func (src *source) completeThrough(now time.Time) time.Time {
	if src.through.IsZero() {
		return time.Time{}
	}
	if limit := now.Add(-time.Since(src.monotonic)); limit.Before(src.through) {
		return limit.UTC().Truncate(time.Millisecond)
	}
	return src.through
}

// advance raises the watermark to a moment on the monotonic clock. It always replaces a stored one, which may be too new.
func (src *source) advance(to, now time.Time) {
	if src.through.IsZero() || !src.loaded.IsZero() || to.After(src.monotonic) {
		src.through, src.monotonic = now.Add(-time.Since(to)).UTC().Truncate(time.Millisecond), to
		src.loaded = time.Time{}
	}
}

// noteOutage begins or ends an outage, and reports whether it did.
func (src *source) noteOutage(threshold time.Duration) bool {
	switch age := time.Since(src.monotonic); {
	case src.outage.Open() && age <= threshold/2:
		src.outage.To = src.through
	case !src.outage.Open() && !src.through.IsZero() && min(age, time.Since(src.loaded)) > threshold:
		src.outage = status.Outage{From: src.through}
	default:
		return false
	}
	return true
}

func (s *Service) sourceLocked(id sourceID) *source {
	if s.sources[id] == nil {
		s.sources[id] = &source{expected: time.Now()}
	}
	return s.sources[id]
}

// track polls every region that shares a table with this one, until ctx ends.
func (s *Service) track(ctx context.Context) {
	var pollers loop.Workers[string, struct{}]
	defer pollers.Wait()
	for range loop.Changes(ctx, s.node.Catalog().Changed) {
		regions, wanted := map[string]bool{}, map[sourceID]bool{}
		s.mu.Lock()
		for id := range s.sourceIDs() {
			regions[id.region], wanted[id] = true, true
		}
		maps.DeleteFunc(s.sources, func(id sourceID, _ *source) bool { return !wanted[id] })
		s.mu.Unlock()
		pollers.Sync(ctx, maps.Keys(regions), func(ctx context.Context, region string) {
			s.poll(ctx, region)
			for range loop.Ticks(ctx, s.interval) {
				s.poll(ctx, region)
			}
		})
		loop.Sleep(ctx, reconcilePause)
	}
}

// sourceIDs yields the sources of all tables.
func (s *Service) sourceIDs() iter.Seq2[sourceID, *catalog.Table] {
	return func(yield func(sourceID, *catalog.Table) bool) {
		for _, t := range s.state().Tables {
			for _, region := range s.remotes(t) {
				if !yield(s.sourceID(t, region), t) {
					return
				}
			}
		}
	}
}

// reply is the response to a query.
type reply struct {
	sent, received time.Time
	tables         map[uint64]link.Watermark
	err            error
}

func (s *Service) query(ctx context.Context, region string, q link.WatermarkQuery) reply {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	r := reply{sent: time.Now()}
	r.tables, r.err = s.env.Replicator.Watermarks(ctx, region, q)
	r.received = time.Now()
	return r
}

// querySince is a query that trusts no connection which was dead at a time. Its target may have been restored by then.
func (s *Service) querySince(ctx context.Context, region string, q link.WatermarkQuery, since time.Time) reply {
	q.AliveWithin = max(time.Since(since), time.Microsecond)
	return s.query(ctx, region, q)
}

// of returns a table's entry, if the region has responded and has the same replica set.
func (r reply) of(t *catalog.Table) (link.Watermark, bool) {
	w, ok := r.tables[replication.WatermarkKey(t.Global)]
	return w, ok
}

// watermark returns a table's watermark on the monotonic clock, or the zero time.
func (r reply) watermark(t *catalog.Table) (through time.Time, reason string) {
	if r.err != nil {
		return time.Time{}, r.err.Error()
	}
	w, ok := r.of(t)
	if !ok {
		return time.Time{}, "the regions do not agree on the table's replicas yet"
	}
	if w.Known {
		through = r.sent.Add(-w.Age)
	}
	return through, w.Reason
}

func (s *Service) poll(ctx context.Context, region string) {
	r := s.query(ctx, region, link.WatermarkQuery{Target: s.env.Region})
	now, err := s.node.RegionClock().Now()
	if err != nil || ctx.Err() != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, t := range s.sourceIDs() {
		if id.region != region {
			continue
		}
		src := s.sourceLocked(id)
		if s.backfilling(t, region) {
			*src = source{expected: time.Now()}
			continue
		}
		through, reason := r.watermark(t)
		src.reason = reason
		if w, _ := r.of(t); w.Known || w.Check != link.CheckUnknown && w.Check != link.CheckRunning {
			// The first scan of a new replica has nothing that this one lacks.
			first := src.through.IsZero() && id.sourceJoined.Newer(id.joined) && !t.Global.Members[region].Again
			src.rescanning = w.Check == link.CheckRescanning && !first
		}
		changed := src.noteOutage(outageIntervals * s.interval)
		if !through.IsZero() {
			changed = changed || src.through.IsZero() || !src.loaded.IsZero() // a stored outage may have ended
			src.advance(through, now)
		}
		if src.noteOutage(outageIntervals*s.interval) || changed {
			s.unsaved.Store(true)
		}
	}
}

func (s *Service) backfilling(t *catalog.Table, region string) bool {
	return t.Global.Members[s.env.Region].Status == catalog.ReplicaCreating || t.Global.Members[region].Status == catalog.ReplicaCreating
}

// AllWatermarks returns what this node knows, in order of table and source.
func (s *Service) AllWatermarks() (all []status.Watermark) {
	for id, t := range s.sourceIDs() {
		all = append(all, s.watermark(id, t))
	}
	slices.SortFunc(all, func(a, b status.Watermark) int {
		return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Source, b.Source))
	})
	return all
}

func (s *Service) watermark(id sourceID, t *catalog.Table) status.Watermark {
	s.mu.Lock()
	defer s.mu.Unlock()
	src := s.sourceLocked(id)
	w := status.Watermark{Table: t.Name, Source: id.region, State: Current, Reason: src.reason}
	if src.rescanning || globaltable.Refilling(t.Global, s.env.Region) {
		w.Refilling = s.env.Region
	} else if globaltable.Refilling(t.Global, id.region) {
		w.Refilling = id.region
	}
	switch now, err := s.node.RegionClock().Now(); {
	case s.backfilling(t, id.region):
		w.State = Backfilling
	case src.through.IsZero() || err != nil:
		w.State, w.UnknownFor = Unknown, time.Since(src.expected)
	default:
		w.CompleteThrough, w.Stored = src.completeThrough(now), !src.loaded.IsZero()
		if w.Staleness = now.Sub(w.CompleteThrough); w.Stored || w.Staleness > outageIntervals*s.interval {
			w.State = Stale
		}
	}
	return w
}
