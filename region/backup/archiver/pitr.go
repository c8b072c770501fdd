package archiver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage"
)

const pitrPrefix = "pitr-"

// summary is the part of a PITR manifest that is copied to the system table, so that requests need
// no object store. It also keeps track of the directory until that is deleted or becomes a backup.
type summary struct {
	capture
	// Changed is when PITR was enabled or disabled. Cleanup waits for it, so for an archive that was
	// replaced it is the end of the recovery period.
	Changed  time.Time `json:"changed"`
	Disabled bool      `json:"disabled,omitempty"`
	// Resolved is zero until the first manifest has been written.
	Resolved archive.Time  `json:"resolved,omitempty"`
	Earliest archive.Time  `json:"earliest,omitempty"`
	Gaps     []archive.Gap `json:"gaps,omitempty"`
	// Move names the branch that has the manifest, if it was written at an unconfirmed location.
	Move string `json:"move,omitempty"`
	// Intent is the last write to the store that the region has begun.
	Intent intent `json:"intent,omitzero"`
	// Lost is the periods that Check.Damage keeps from being restored.
	Lost  []archive.Gap `json:"lost,omitempty"`
	Check check         `json:"check,omitzero"`
}

func archivesTo(t *catalog.Table, name string) bool { return t.PITR != nil && t.PITR.ID == name }

// earliest is the start of the recovery period.
func earliest(p *catalog.PITR, now time.Time) archive.Time {
	return max(p.SinceMillis, p.FloorMillis, now.Add(-time.Duration(p.Days)*day).UnixMilli())
}

// EnablePITR enables PITR or changes its period. With days 0 the period stays, or is the default.
func (s *Service) EnablePITR(ctx context.Context, table string, days int) (Window, error) {
	if days < 0 || days > MaxRecoveryDays {
		return Window{}, storage.Validationf("The recovery period must be between 1 and %d days", MaxRecoveryDays)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	t, err := s.lookup(ctx, table)
	if err = cmp.Or(err, s.available("Point-in-time recovery")); err != nil {
		return Window{}, err
	}
	if err := ignore(s.owner.mayWrite(ctx), errWatching); err != nil {
		return Window{}, err
	}
	if err := s.location.mayChange(ctx, archive.Dir{Name: pitrPrefix}); storage.KindOf(err) == storage.Validation { // other errors are transient
		return Window{}, err
	}
	var fresh *catalog.PITR
	if t.PITR == nil && serving(t) {
		if fresh, err = s.newArchive(ctx, t, MaxRecoveryDays); err != nil {
			return Window{}, err
		}
	}
	t, err = updateTable(ctx, s.catalog(), t.ID, func(t *catalog.Table) error {
		switch t.PITR = cmp.Or(t.PITR, fresh); {
		case !serving(t):
			return ErrTableNotFound
		case t.PITR == nil:
			return storage.Errorf(storage.Unavailable, "point-in-time recovery of table %s was disabled concurrently", t.Name)
		}
		changed := *t.PITR
		changed.Days, changed.FloorMillis = cmp.Or(days, changed.Days), earliest(t.PITR, s.now())
		t.PITR, t.PendingPITRDays = &changed, 0
		return nil
	})
	if err != nil {
		return Window{}, err
	}
	_ = s.holds.holdStored(ctx, t) // PITR is on regardless, and syncHolds retries
	return s.confirmedWindow(ctx, t)
}

// newArchive starts to capture changes. If the result never reaches the catalog, sweep cleans up.
func (s *Service) newArchive(ctx context.Context, t *catalog.Table, days int) (*catalog.PITR, error) {
	c := capture{Dir: s.dirOf(t, pitrPrefix+s.newID())}
	if err := s.summaries.put(ctx, c.Dir.Name, &summary{capture: c, Changed: s.now()}); err != nil {
		return nil, err
	}
	since, err := s.captures.register(ctx, t, c, 0)
	return &catalog.PITR{ID: c.Dir.Name, RegionID: c.Dir.RegionID, Days: days, SinceMillis: since}, err
}

// DisablePITR discards a table's history. For a table that is DELETING it only ends the wait for
// the object store, and what was archived becomes the system backup.
func (s *Service) DisablePITR(ctx context.Context, table string) error {
	t, err := s.lookup(ctx, table)
	if err == nil {
		err = s.cancelPendingPITR(ctx, t)
	}
	if err != nil || t.PITR == nil {
		return err
	}
	c := capture{Dir: s.pitrDir(t)}
	if t, err = s.replacePITR(ctx, c.Dir, nil); err != nil || t.Status == catalog.Deleting {
		return err
	}
	err = s.summaries.update(ctx, c.Dir.Name, func(sum *summary) error {
		sum.Disabled, sum.Changed, c = true, s.now(), sum.capture
		return nil
	})
	s.captures.unregister(ctx, t, c)
	return ignore(err, ErrNotFound)
}

// replacePITR changes a table's setting if it still archives to dir.
func (s *Service) replacePITR(ctx context.Context, dir archive.Dir, next *catalog.PITR) (*catalog.Table, error) {
	return updateTable(ctx, s.catalog(), dir.TableID, func(t *catalog.Table) error {
		if archivesTo(t, dir.Name) {
			t.PITR = next
		}
		return nil
	})
}

// Window returns the times to which a table can be restored.
func (s *Service) Window(ctx context.Context, table string) (Window, error) {
	t, err := s.lookup(ctx, table)
	if err != nil || t.PITR == nil {
		return Window{}, err
	}
	return s.confirmedWindow(ctx, t)
}

func (s *Service) summaryOf(ctx context.Context, t *catalog.Table) (*summary, error) {
	sum, err := s.summaries.get(ctx, t.PITR.ID)
	if errors.Is(err, ErrNotFound) {
		return &summary{capture: capture{Dir: s.pitrDir(t)}}, nil
	}
	return sum, err
}

// damaged reports whether the archive has lost the table's latest state.
func (sum *summary) damaged() bool { return interrupted(sum.Lost) || sum.Check.Unusable != "" }

// confirmedWindow goes beyond the archiver's last write only if the manifest can be read. The
// partitions of an idle table upload nothing, so their progress says nothing about the store.
func (s *Service) confirmedWindow(ctx context.Context, t *catalog.Table) (Window, error) {
	sum, err := s.summaryOf(ctx, t)
	if err != nil {
		return Window{}, err
	}
	if sum.Resolved != 0 && s.archive != nil {
		err := within(ctx, probeTimeout, func(ctx context.Context) error {
			_, err := s.archive.ReadManifest(ctx, sum.Dir)
			return err
		})
		if err == nil {
			w, _ := s.window(ctx, t, sum)
			return w, nil
		}
		if archive.IsLoss(err) {
			sum.Check.Unusable = err.Error()
			s.verifier.suspect(ctx, sum.Dir, "")
		}
	}
	return sum.window(t.PITR, s.now(), sum.Resolved), nil
}

// window includes what the partitions have uploaded. It also reports whether changes after w.Latest
// are being captured.
func (s *Service) window(ctx context.Context, t *catalog.Table, sum *summary) (w Window, live bool) {
	latest := max(sum.Resolved, t.PITR.SinceMillis)
	if t.Status != catalog.Creating && !interrupted(sum.Gaps) && !sum.damaged() {
		// A table whose partitions are down can still be restored up to the last manifest.
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		p, err := s.captures.progress(ctx, t, sum.capture, nil)
		if err == nil {
			latest, live = max(latest, p.Resolved), true
		}
		// The archiver has yet to record these.
		broken, _ := errors.AsType[*brokenError](err)
		switch {
		case broken == nil:
		case broken.intact != nil:
			latest = max(latest, broken.intact.Resolved)
		case broken.setBackTo != 0 && broken.setBackTo < latest:
			sum.Gaps = append(sum.Gaps, repeatedPeriod(broken.setBackTo, s.now().UnixMilli(), latest, s.interval))
		}
		if broken != nil && broken.setBackTo == 0 && sum.Resolved != 0 {
			sum.Gaps = append(sum.Gaps, archive.Gap{From: latest, Reason: broken.reason})
		}
	}
	return sum.window(t.PITR, s.now(), latest), live
}

func (sum *summary) window(p *catalog.PITR, now time.Time, latest archive.Time) Window {
	w := newWindow(p.Days, max(sum.Earliest, earliest(p, now)), max(latest, p.SinceMillis), inOrder(sum.Gaps, sum.Lost))
	w.Unusable = sum.Check.Unusable
	if interrupted(sum.Lost) && w.Latest.UnixMilli() < sum.Earliest {
		w.Unusable = sum.Lost[0].Reason
	}
	return w
}

// newWindow moves the bounds out of gaps. The latest state never expires.
func newWindow(days int, first, last archive.Time, gaps []archive.Gap) Window {
	w := Window{Days: days}
	for _, g := range gaps {
		gap := status.ArchiveGap{From: time.UnixMilli(g.From), Reason: g.Reason}
		switch {
		case g.To == 0:
			last = min(last, g.From)
		case g.To <= first:
			continue
		default:
			if gap.To = time.UnixMilli(g.To); g.From < first {
				first = g.To
			}
		}
		w.Gaps = append(w.Gaps, gap)
	}
	for _, g := range slices.Backward(gaps) {
		if g.From < last && last < g.To && slices.ContainsFunc(gaps, func(open archive.Gap) bool { return open.To == 0 && open.From == last }) {
			last = g.From // the snapshot that ended this gap is lost
		}
	}
	w.Earliest, w.Latest = time.UnixMilli(min(first, last)), time.UnixMilli(last)
	return w
}

// check returns a *TimeError unless the state at from and all changes up to to are in the window.
func (w Window) check(from, to time.Time) error {
	if w.Unusable != "" {
		return &TimeError{Time: to, Earliest: w.Earliest, Latest: w.Latest, Gap: &status.ArchiveGap{From: w.Earliest, Reason: w.Unusable}}
	}
	for _, at := range []time.Time{from, to} {
		if at.Before(w.Earliest) || at.After(w.Latest) {
			return &TimeError{Time: at, Earliest: w.Earliest, Latest: w.Latest}
		}
	}
	for _, g := range w.Gaps {
		if to.After(g.From) && from.Before(g.To) {
			return &TimeError{Time: to, Earliest: w.Earliest, Latest: w.Latest, Gap: &g}
		}
	}
	return nil
}
