package regionrestore

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

func isPITR(m *archive.Manifest) bool { return strings.HasPrefix(m.Dir.Name, "pitr-") }

// lostPITR reports whether the table's last PITR archive began by limit, and has lost all its manifests.
// Only the region's list, which may be nil, shows that.
func (t *lostTable) lostPITR(list *archive.Resources, limit archive.Time) bool {
	if list == nil {
		return false
	}
	listed := list.Tables[t.id]
	return listed.PITR && listed.ArchiveSince <= limit && !slices.ContainsFunc(t.manifests, func(m *archive.Manifest) bool {
		return isPITR(m) && (listed.Archive == "" || m.Dir.Branch("").Name == listed.Archive || list.OutdatedBy(m))
	})
}

// checkLostPITR keeps an older state from silently replacing a lost PITR archive.
func (p *Plan) checkLostPITR(state *catalog.State, list *archive.Resources, entries []archive.Entry, r Request) {
	lost := map[string]*lostTable{}
	for _, t := range groupTables(entries) {
		if t.lostPITR(list, r.limit()) {
			lost[t.id] = t
		}
	}
	for i := range p.Tables {
		t := &p.Tables[i]
		if lost[t.ID] == nil || t.State != Pending || t.Earlier || t.Source.Time == r.limit() {
			continue
		}
		// A pending table exists only if an interrupted run has begun its restore.
		existing := state.Tables[t.Name]
		begun := existing != nil && existing.Status != catalog.Deleting
		t.reportLostPITR(r.AcceptInexact || begun, slices.ContainsFunc(lost[t.ID].manifests, isPITR))
	}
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
