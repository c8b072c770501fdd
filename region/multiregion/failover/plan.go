package failover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage"
)

// Even a healthy watermark trails the present, so a plan waits for it to pass the end of the period.
const (
	watermarkWait = 5 * time.Second
	watermarkPoll = 250 * time.Millisecond
)

// plan is the response of GET /outage/{table}?source=…&since=…&until=…, whose parameters are optional.
type plan struct {
	Region  string   `json:"region"`
	Periods []period `json:"periods"`
	// Gaps says what a report that starts now will lack.
	Gaps []string `json:"gaps"`
}

// period includes both ends, and has the precision of versions: a millisecond.
type period struct {
	Source string    `json:"source"`
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until"`
}

func (s *outageReporter) now() time.Time { return s.env.Node().Now().UTC().Truncate(time.Millisecond) }

// parsePeriod leaves the fields of absent parameters zero.
func (s *outageReporter) parsePeriod(t *catalog.Table, query url.Values) (p period, err error) {
	p.Source = query.Get("source")
	if _, known := t.Global.Members[p.Source]; p.Source != "" && !known || p.Source == s.env.Region {
		return p, storage.Validationf("the source must be another region of table %s, such as %v", t.Name, t.Global.Others(s.env.Region))
	}
	now := s.now()
	if p.Since, err = parseTime(query.Get("since"), now); err != nil {
		return p, err
	}
	p.Until, err = parseTime(query.Get("until"), now)
	return p, err
}

func parseTime(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if age, notAge := time.ParseDuration(text); notAge == nil && age >= 0 {
		at, err = now.Add(-age), nil
	}
	if err != nil || at.IsZero() {
		return at, storage.Validationf("%q is neither a time such as 2026-03-01T09:00:00Z nor an age such as 90m", text)
	}
	return at.UTC().Truncate(time.Millisecond), nil
}

func (s *outageReporter) plan(ctx context.Context, t *catalog.Table, query url.Values) (any, error) {
	requested, err := s.parsePeriod(t, query)
	if err != nil {
		return nil, err
	}
	periods, err := s.periods(ctx, t, requested)
	if err != nil {
		return nil, err
	}
	out := plan{Region: s.env.Region, Periods: periods, Gaps: []string{}}
	deadline := time.Now().Add(watermarkWait)
	for _, p := range periods {
		if p.Since.After(p.Until) {
			return nil, storage.Validationf("the period starts at %s, after its end at %s", p.Since.Format(time.RFC3339), p.Until.Format(time.RFC3339))
		}
		if err := s.awaitArrival(ctx, t, p, deadline); err != nil {
			out.Gaps = append(out.Gaps, err.Error())
		}
	}
	retention := time.Duration(t.ConflictRetentionMillis()) * time.Millisecond
	if slices.ContainsFunc(periods, func(p period) bool { return s.now().Sub(p.Since) > retention }) {
		out.Gaps = append(out.Gaps, fmt.Sprintf("conflict records older than %.0f hours have expired", retention.Hours()))
	}
	return out, nil
}

// periods fills in what a request leaves open, for each source.
func (s *outageReporter) periods(ctx context.Context, t *catalog.Table, requested period) (periods []period, _ error) {
	now := s.now()
	if requested.Since.IsZero() {
		marks, err := s.failover.Watermarks(ctx, t.Name)
		if err != nil {
			return nil, err
		}
		if periods = latestOutages(marks, requested, now); len(periods) == 0 {
			return nil, storage.Validationf("region %s has recorded no outage of %s for table %s: give the period with --since",
				s.env.Region, cmp.Or(requested.Source, "another region"), t.Name)
		}
		return periods, nil
	}
	for _, region := range slices.Sorted(maps.Keys(t.Global.Members)) {
		m := t.Global.Members[region]
		wasReplica := m.Present || m.Version.Time.Millis() >= requested.Since.UnixMilli()
		if region == requested.Source || requested.Source == "" && region != s.env.Region && wasReplica {
			periods = append(periods, period{region, requested.Since, cmp.Or(requested.Until, now)})
		}
	}
	if len(periods) == 0 {
		return nil, storage.Validationf("table %s had no other replica in that period", t.Name)
	}
	return periods, nil
}

// latestOutages returns the outage that ended last, and each other source's latest one if they
// overlap, as they do when this region was the one cut off.
func latestOutages(marks []status.Watermark, requested period, now time.Time) (periods []period) {
	for _, w := range marks {
		if len(w.Outages) > 0 && (requested.Source == "" || requested.Source == w.Source) {
			last := w.Outages[len(w.Outages)-1]
			periods = append(periods, period{w.Source, last.From, cmp.Or(last.To, now)})
		}
	}
	if len(periods) == 0 {
		return nil
	}
	latest := slices.MaxFunc(periods, func(a, b period) int { return a.Until.Compare(b.Until) })
	periods = slices.DeleteFunc(periods, func(p period) bool { return p.Until.Before(latest.Since) })
	for i := range periods {
		periods[i].Until = cmp.Or(requested.Until, periods[i].Until)
	}
	return periods
}

// awaitArrival returns nil once this replica has all the writes of a period, or else why it may not.
func (s *outageReporter) awaitArrival(ctx context.Context, t *catalog.Table, p period, deadline time.Time) error {
	for {
		marks := s.failover.AllWatermarks()
		i := slices.IndexFunc(marks, func(w status.Watermark) bool { return w.Table == t.Name && w.Source == p.Source })
		if i < 0 {
			return fmt.Errorf("%s no longer has a replica, so its last writes may never have arrived", p.Source)
		}
		switch w := marks[i]; {
		case !w.CompleteThrough.Before(p.Until):
			return nil
		case (w.State != Stale || w.Stored) && time.Now().Before(deadline) && loop.Sleep(ctx, watermarkPoll):
		case w.CompleteThrough.IsZero():
			return fmt.Errorf("writes of %s may still arrive: its watermark is %s", p.Source, w.State)
		default:
			return fmt.Errorf("writes that %s acknowledged after %s may still arrive", p.Source, w.CompleteThrough.Format(time.RFC3339Nano))
		}
	}
}
