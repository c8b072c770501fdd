package regionrestore

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/pipeline/archive"
)

// checkLostPITR keeps an older state from silently replacing a PITR archive that has lost all its manifests.
func (p *Plan) checkLostPITR(list *archive.Resources, entries []archive.Entry, r Request) {
	if r.Archive != "" {
		return
	}
	archives := map[string][]*archive.Manifest{}
	for _, e := range entries {
		if e.Manifest != nil && strings.HasPrefix(e.Dir.Name, "pitr-") {
			archives[e.Dir.TableID] = append(archives[e.Dir.TableID], e.Manifest)
		}
	}
	for i := range p.Tables {
		t := &p.Tables[i]
		listed := list.Tables[t.ID]
		if t.State != Pending || t.Earlier || !listed.PITR || listed.ArchiveSince > r.limit() || t.Source.Time == r.limit() {
			continue
		}
		// An archive that outlasted the list has replaced the one that the list names.
		if !slices.ContainsFunc(archives[t.ID], func(m *archive.Manifest) bool {
			return listed.Archive == "" || m.Dir.Name == listed.Archive || m.Dir.Name > listed.Archive && m.Resolved > list.Time
		}) {
			t.reportLostPITR(r.AcceptInexact, len(archives[t.ID]) > 0)
		}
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
