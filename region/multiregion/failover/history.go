package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/service/status"
)

const (
	// space has a record for each table and source region. The catalog's leader writes them.
	space = "watermarks"
	// saveInterval bounds how far a watermark falls back when all nodes crash.
	saveInterval = 5 * time.Minute
	maxOutages   = 16
)

// record is the stored form of a source. Through holds only for the memberships in Joined.
type record struct {
	Joined  string          `json:"joined"`
	Through time.Time       `json:"through,omitzero"`
	Outages []status.Outage `json:"outages,omitempty"`
}

func (id sourceID) key() string         { return id.tableID + "/" + id.region }
func (id sourceID) memberships() string { return id.joined.String() + " " + id.sourceJoined.String() }

// update adds what a node knows.
func (r *record) update(id sourceID, src *source) {
	if src.through.IsZero() || !src.loaded.IsZero() && !src.outage.Open() {
		return
	}
	r.Joined, r.Through = id.memberships(), src.through
	last, seen := &status.Outage{}, src.outage
	if n := len(r.Outages); n > 0 {
		last = &r.Outages[n-1]
	}
	switch newer := seen.Open() || seen.To.After(last.From); {
	case newer && !last.Open() && seen.From.After(last.To):
		r.Outages = append(r.Outages[max(0, len(r.Outages)+1-maxOutages):], seen)
	case newer && (last.Open() || seen.Open() || seen.To.After(last.To)):
		last.To = seen.To
	case last.Open() && src.through.After(last.From): // it ended before this node started
		last.To = src.through
	}
}

// records reads the records with a prefix.
func (s *Service) records(ctx context.Context, prefix string) (map[string]record, error) {
	all := map[string]record{}
	for stored, err := range s.env.System.All(ctx, space, systable.Range{Prefix: prefix}) {
		var r record
		if err == nil {
			err = json.Unmarshal(stored.Value, &r)
		}
		if err != nil {
			return nil, fmt.Errorf("read the stored watermarks: %w", err)
		}
		all[stored.Key] = r
	}
	return all, nil
}

// Watermarks returns a table's watermarks with their outages, in order of source.
func (s *Service) Watermarks(ctx context.Context, table string) ([]status.Watermark, error) {
	t, err := s.table(ctx, table)
	if err != nil {
		return nil, err
	}
	records, err := s.records(ctx, t.ID+"/")
	if err != nil {
		return nil, err
	}
	all := []status.Watermark{}
	for _, region := range s.remotes(t) {
		id := s.sourceID(t, region)
		w := s.watermark(id, t)
		w.Outages = s.updated(id, records[id.key()]).Outages
		all = append(all, w)
	}
	return all, nil
}

func (s *Service) updated(id sourceID, r record) record {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.update(id, s.sourceLocked(id))
	return r
}

// persist loads the records, and then saves them while this node leads the catalog.
func (s *Service) persist(ctx context.Context) {
	for retry := (loop.Backoff{Min: 100 * time.Millisecond, Max: stepTimeout}); s.load(ctx) != nil; {
		if !retry.Sleep(ctx) {
			return
		}
	}
	var saved time.Time
	recording := leader.Loop{Leads: s.node.LeadsCatalog, Schedule: loop.Ticks(ctx, s.interval), Reset: func() { saved = time.Time{} }}
	recording.Run(ctx, func(ctx context.Context) {
		if s.unsaved.Swap(false) || time.Since(saved) >= saveInterval {
			saved = time.Now()
			if err := s.save(ctx); err != nil && ctx.Err() == nil {
				s.env.Logger.Warn("failover: failed to store the watermarks, will retry", "error", err)
				s.unsaved.Store(true)
				loop.Sleep(ctx, stepTimeout)
			}
		}
	})
}

// load restores the stored watermarks. If the whole region was down, that time was an outage.
func (s *Service) load(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	// The system table may be readable before the catalog has a leader.
	if err := s.node.Catalog().Refresh(ctx); err != nil || !s.env.System.Exists() {
		return err
	}
	records, err := s.records(ctx, "")
	if err != nil {
		return err
	}
	now, err := s.node.RegionClock().Now()
	if err != nil {
		return err
	}
	leads := s.node.LeadsCatalog()
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.sourceIDs() {
		r, src := records[id.key()], s.sourceLocked(id)
		if r.Joined != id.memberships() || r.Through.After(now) {
			continue
		}
		if src.through.IsZero() {
			src.through, src.monotonic = r.Through, time.Now().Add(r.Through.Sub(now))
			src.loaded = time.Now()
		}
		// A node that has just started leads the catalog only if the region was without a leader.
		if leads && now.Sub(r.Through) > outageIntervals*s.interval {
			src.outage = status.Outage{From: r.Through}
		}
	}
	return nil
}

// save writes the records, and deletes those of tables and replicas that are gone.
func (s *Service) save(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	stored, err := s.records(ctx, "")
	if err != nil {
		return err
	}
	var changed []systable.Record
	for id := range s.sourceIDs() {
		if r := s.updated(id, stored[id.key()]); !r.Through.IsZero() {
			value, err := json.Marshal(r)
			if err != nil {
				return err
			}
			changed = append(changed, systable.Record{Key: id.key(), Value: value})
		}
		delete(stored, id.key())
	}
	if len(changed) > 0 {
		err = s.env.System.Put(ctx, space, changed...)
	}
	if err == nil && len(stored) > 0 {
		err = s.env.System.Delete(ctx, space, slices.Collect(maps.Keys(stored))...)
	}
	return err
}

func (s *Service) flush(ctx context.Context, final bool) {
	if final || !s.node.LeadsCatalog() || !s.env.System.Exists() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := s.save(ctx); err != nil {
		s.env.Logger.Info("failover: failed to store the watermarks before stopping", "error", err)
	}
}
