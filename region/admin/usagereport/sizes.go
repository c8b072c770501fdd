package usagereport

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const backupPage = 500

// sampler adds up the sizes of tables and backups over time, on the catalog's leader. It reads its totals in every
// round, and each says which time it includes, so two leaders cannot add the same time twice.
type sampler struct {
	env      *service.Env
	diskFull func() bool
	backups  *archiver.Service
	// silent has the writers that were reachable in the previous round, but did not record.
	silent map[string]bool
}

// size is the bytes of a table or of a backup, which exists since a time.
type size struct {
	table          *schema.Table
	since          time.Time
	stored, backup int64
}

func (s *sampler) reset() { s.silent = nil }

func (s *sampler) sample(ctx context.Context) error {
	system, now := s.env.System, s.env.Node().Now()
	if !system.Exists() || now.Unix() == 0 { // the node may not know the time yet
		return nil
	}
	if s.diskFull() {
		return errDiskFull
	}
	writers, err := loadCoverage(ctx, system)
	if err != nil || len(writers) == 0 {
		return err
	}
	c, known := writers[sizeWriter]
	if !known {
		c.Began = now
		for _, other := range writers {
			c.Began = earlier(c.Began, other.Began)
		}
		c.Through = c.Began
	}
	if c.Through.Sub(now) > heartbeat { // the clock was set back
		c.Lost = c.Lost.with(c.Through, now)
	}
	sizes, err := s.measure(ctx)
	if err != nil {
		return err
	}
	// After an outage, today's sizes stand for the time in between.
	for from := later(c.Through, monthOf(now).plus(-PastMonths).Time); from.Before(now); from = monthOf(from).plus(1).Time {
		l, err := loadLedger(ctx, system, monthOf(from), sizeWriter)
		if err != nil {
			return err
		}
		l.addSizes(sizes, from, earlier(now, l.month.plus(1).Time))
		if err := l.save(ctx, system); err != nil {
			return err
		}
	}
	if c.Through = now; s.findsSilentNode(writers, now) {
		c.Lost = c.Lost.with(now.Add(-heartbeat), now)
	}
	return c.save(ctx, system, sizeWriter)
}

// findsSilentNode reports whether a node runs without recording, as one of an older release does. It takes two rounds
// to tell that from a node that is starting.
func (s *sampler) findsSilentNode(writers map[string]coverage, now time.Time) (found bool) {
	silent := map[string]bool{}
	for writer, reachable := range reachability(s.env) {
		if c := writers[writer]; reachable && c.Through.Before(now.Add(-silence)) && (c.Stopped || c.Through.IsZero()) {
			silent[writer], found = true, found || s.silent[writer]
		}
	}
	s.silent = silent
	return found
}

// measure returns the current sizes. As on AWS, point-in-time recovery counts as a backup of the table's size.
func (s *sampler) measure(ctx context.Context) (sizes []size, _ error) {
	tables := map[string]*schema.Table{}
	for _, t := range s.env.Node().Catalog().State().Tables {
		own := size{table: &t.Table, since: time.UnixMilli(t.CreatedMillis)}
		_, own.stored = s.env.Store.IndexSize(t, 0)
		for _, x := range t.Indexes {
			_, bytes := s.env.Store.IndexSize(t, x.ID)
			own.stored += bytes
		}
		if t.PITR != nil {
			own.backup = own.stored
		}
		sizes, tables[t.ID] = append(sizes, own), own.table
	}
	for filter := (archiver.Filter{Limit: backupPage}); ; {
		page, more, err := s.backups.List(ctx, filter)
		if err != nil {
			return nil, err
		}
		for _, b := range page {
			if tables[b.Table.ID] == nil {
				tables[b.Table.ID] = &schema.Table{ID: b.Table.ID, Name: b.Table.Name, Tags: b.Table.Tags}
			}
			sizes, filter.After = append(sizes, size{table: tables[b.Table.ID], since: b.Created, backup: b.Bytes}), b.ID
		}
		if !more {
			return sizes, nil
		}
	}
}

// addSizes adds the part of a period that each total does not include yet. From a total that reaches into the
// future, because the clock was set back, it subtracts that time at the current sizes.
func (l *ledger) addSizes(sizes []size, from, to time.Time) {
	inFuture := func(t *total) bool { return t.Through.Sub(to) > heartbeat } // by more than another leader can be ahead
	for _, s := range sizes {
		if s.stored <= 0 && s.backup <= 0 || !s.since.Before(to) {
			continue
		}
		t := l.open(s.table, dayOf(to.Add(-time.Minute)))
		seconds := to.Sub(later(later(from, s.since), t.Through)).Seconds()
		if seconds < 0 && !inFuture(t) {
			continue
		}
		t.Amounts.add(amounts{StoredByteSeconds: seconds * float64(max(s.stored, 0)), BackupByteSeconds: seconds * float64(max(s.backup, 0))})
	}
	for t := range l.changed {
		if t.Through.Before(to) || inFuture(t) {
			t.Through = to
		}
		t.Amounts.StoredByteSeconds, t.Amounts.BackupByteSeconds = max(t.Amounts.StoredByteSeconds, 0), max(t.Amounts.BackupByteSeconds, 0)
	}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
