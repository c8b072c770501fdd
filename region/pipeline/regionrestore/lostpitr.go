package regionrestore

import (
	"context"
	"fmt"
	"math"
	"path"
	"strings"

	"github.com/roundtabledb/roundtable/region/pipeline/archive"
)

// The parts of the store's layout by which an archive without a manifest is found. See docs/design/archive.md.
const (
	dataArea   = "data"
	pitrPrefix = "pitr-"
)

// afterPITR returns a name that sorts after the PITR archives begun up to a time, and before all later ones.
func afterPITR(at archive.Time) string { return fmt.Sprintf("%s%014d", pitrPrefix, at+1) }

// checkLostPITR keeps an older state from silently replacing a PITR archive that has lost all its manifests.
func (s *Service) checkLostPITR(ctx context.Context, p *Plan, list *archive.Resources, entries []archive.Entry, r Request) error {
	if r.Archive != "" {
		return nil
	}
	newest := map[string]*archive.Manifest{}
	for _, e := range entries {
		if e.Manifest != nil && strings.HasPrefix(e.Dir.Name, pitrPrefix) {
			newest[e.Dir.TableID] = e.Manifest
		}
	}
	for i := range p.Tables {
		t := &p.Tables[i]
		if t.State != Pending || t.Earlier || !list.Tables[t.ID].PITR || t.Source.Time == r.limit() {
			continue
		}
		lost, err := s.lostPITR(ctx, t.Source.Dir, newest[t.ID], r.limit())
		if err != nil {
			return err
		}
		if lost {
			t.reportLostPITR(r.AcceptInexact, newest[t.ID] != nil)
		}
	}
	return nil
}

// lostPITR reports whether dir's table, which had PITR at the end, lacks the manifest of an archive that
// may have begun by limit. newest is its last PITR archive with a manifest, or nil.
func (s *Service) lostPITR(ctx context.Context, dir archive.Dir, newest *archive.Manifest, limit archive.Time) (bool, error) {
	dir.Name = ""
	table, after := path.Join(dataArea, dir.String())+"/", ""
	if newest != nil {
		// A closed archive looks like a stalled one, except for its successor's data. An archive that began
		// well before newest ended is no successor: a disk rollback has undone it.
		after = table + max(newest.Dir.Name+"~", afterPITR(newest.Resolved-liveLag.Milliseconds()))
	}
	objects, err := s.env.Stores.Archive().List(ctx, table+pitrPrefix, after, 1)
	if err != nil {
		return false, fmt.Errorf("list the archive: %w", err)
	}
	if len(objects) == 0 {
		return newest == nil, nil
	}
	return limit == math.MaxInt64 || objects[0].Key < table+afterPITR(limit), nil
}

func (t *Table) reportLostPITR(accepted, periodKnown bool) {
	const cause = "it had PITR, but the store has no manifest of its last PITR archive"
	if !accepted {
		reason := cause + "; --accept-inexact restores its state of " + formatTime(t.Source.Time)
		*t = Table{Name: t.Name, ID: t.ID, Status: Status{State: Failed, Reason: reason}}
		return
	}
	t.Note = strings.TrimPrefix(t.Note+"; "+cause+", so later writes are missing", "; ")
	if !periodKnown {
		t.Note += "; enable PITR for it again"
	}
}
