package archiver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Stats describes the tables with PITR in order of name. Only the catalog leader has any.
func (s *Service) Stats() []status.PITRStatus { return s.health.tableStats() }

// report records the outcome of a round.
func (a *archiver) report(t *catalog.Table, err error) {
	now := a.now()
	a.health.updateStats(a.dir.Name, func(stats status.PITRStatus, known bool) status.PITRStatus {
		if !known {
			stats = status.PITRStatus{Table: t.Name, Archived: time.UnixMilli(t.PITR.SinceMillis)}
		}
		return a.statsAfterRound(stats, t, now, err)
	})
}

// statsAfterRound adds a round's outcome to stats, and logs the first error of a series.
func (a *archiver) statsAfterRound(stats status.PITRStatus, t *catalog.Table, now time.Time, err error) status.PITRStatus {
	if a.written == nil && a.resolved != 0 {
		stats.Archived = time.UnixMilli(a.resolved) // from the summary, while the store cannot be read
	}
	if a.catalog().State().Past[t.ID] != nil {
		stats.Table = t.Name + systemSuffix // another table may have the name
	}
	if l := a.line; l != nil {
		latest, _ := l.LatestUntil(a.resolved)
		stats.Archived = time.UnixMilli(max(latest, t.PITR.SinceMillis))
		if err == nil && interrupted(a.lost) {
			err = fmt.Errorf("a new snapshot is needed: %s", a.lost[len(a.lost)-1].Reason)
		}
		stats.Snapshotting = l.state.Scan != nil
		// A round has nothing to write, and so succeeds, while the partitions fail to upload.
		if err == nil && now.Sub(time.UnixMilli(l.Resolved)) > l.MaxLag() {
			err = errors.New("changes are not reaching the object store")
		}
		stats.Gaps = newWindow(t.PITR.Days, earliest(t.PITR, now), l.Resolved, inOrder(l.gaps(), a.lost)).Gaps
	}
	if err != nil && stats.Error == "" {
		a.env.Logger.Warn("failed to archive table; will retry", "table", t.Name, "error", err)
	}
	if stats.Days, stats.Interval, stats.Error = t.PITR.Days, a.interval, ""; err != nil {
		stats.Error = fmt.Sprintf("%.300s", err)
	}
	return stats
}

func (a *archiver) removeStats() { a.health.removeArchiver(a.dir.Name, a.collectionTask()) }

// observe exports Stats and Health.
func (s *Service) observe() (metric.Registration, error) {
	m := metrics.NewSet(s.env.Meters, "backup")
	lag := m.FloatGauge("roundtable.pitr.lag", "s", "Age of the latest state that can be restored from the object store, by table.")
	gaps := m.IntGauge("roundtable.pitr.gaps", "{gap}", "Periods within the recovery window that cannot be restored, by table.")
	failing := m.IntGauge("roundtable.pitr.failing", "", "1 if the last attempt to update the archive failed, by table.")
	losses := m.IntCounter("roundtable.archive.losses", "{loss}", "Times that verification found a newly missing or damaged object.")
	unusable := m.IntGauge("roundtable.archive.unusable", "{archive}", "Backups that cannot be restored, and PITR archives whose manifest is lost.")
	blocked := m.IntGauge("roundtable.archive.failing", "{task}", "Archives that cannot be verified, plus failing background tasks such as deletions.")
	age := m.FloatGauge("roundtable.archive.unverified", "s", "The longest time for which a backup or PITR archive has not been verified.")
	m.OnScrape(func(_ context.Context, o metric.Observer) {
		o.ObserveInt64(losses, s.verifier.losses.Load())
		if h := s.Health(); h != nil {
			o.ObserveInt64(unusable, int64(h.Unusable))
			o.ObserveInt64(blocked, int64(h.Failing+len(h.Errors)))
			o.ObserveFloat64(age, h.Age.Seconds())
		}
		for _, stats := range s.Stats() {
			table := metric.WithAttributes(attribute.String("table", stats.Table))
			o.ObserveFloat64(lag, stats.Lag.Seconds(), table)
			o.ObserveInt64(gaps, int64(len(stats.Gaps)), table)
			o.ObserveInt64(failing, int64(min(1, len(stats.Error))), table)
		}
	})
	return m, m.Err()
}
