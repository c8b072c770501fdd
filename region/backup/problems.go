package backup

import (
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// FindProblems adds the problems of the object store, the backups and PITR that a region's status shows.
func FindProblems(l *problem.List, s *status.Status) {
	checkBackups(l, s)
	checkPITR(l, s)
}

func checkBackups(l *problem.List, s *status.Status) {
	var failing []string
	var cause string
	for _, n := range s.Nodes {
		if h, configured := s.ObjectStore[n.ID]; h.State == objstore.Failing {
			failing, cause = append(failing, string(n.ID)), h.Error
		} else if !configured && n.Reachable && len(s.ObjectStore) > 0 {
			l.Add(problem.ObjectStoreMissing, problem.Subject{Node: n.ID}, "node %s has no object store", n.ID)
		}
	}
	if len(failing) > 0 {
		l.Add(problem.ObjectStoreFailing, problem.Subject{}, "the object store is failing on %s", problem.Abridge(failing, len(failing))).Detail(cause)
	}
	h := s.Archive
	if h == nil {
		// The first backup creates the system table at the latest.
		if len(s.ObjectStore) > 0 && len(s.System) > 0 {
			l.Add(problem.BackupsUnreported, problem.Subject{}, "the state of the backups is not yet reported by the catalog leader")
		}
		return
	}
	unverifiable := func() *problem.Entry {
		return l.Add(problem.BackupMaintenanceFailing, problem.Subject{}, "backups cannot be verified")
	}
	unlisted := h.Unusable // the findings are cut short, and the counts are not
	for _, f := range h.Findings {
		name := "the PITR archive of table " + f.Table
		if f.Backup != "" {
			name = fmt.Sprintf("backup %s of table %s", f.Backup, f.Table)
		}
		if f.Unusable {
			unlisted--
			l.Add(problem.BackupUnusable, problem.Subject{}, "%s cannot be restored", name).Detail(f.Damage).Tables(f.Table)
		} else if f.Damage != "" {
			l.Add(problem.ArchiveIncomplete, problem.Subject{}, "%s has lost data", name).Detail(f.Damage).Tables(f.Table)
		}
		if f.Error != "" {
			unverifiable().Detail(name + ": " + f.Error).Tables(f.Table)
		}
	}
	if unlisted > 0 {
		l.Add(problem.BackupUnusable, problem.Subject{}, "%s cannot be restored", problem.Plural(unlisted, "unlisted backup"))
	}
	if h.Failing > 0 {
		unverifiable()
	}
	if h.Unconfirmed != "" {
		l.Add(problem.MoveUnconfirmed, problem.Subject{}, "the region may be a copy, and waits for confirmation").Detail(h.Unconfirmed)
	}
	for _, failure := range h.Errors {
		if failure != h.Unconfirmed {
			l.Add(problem.BackupMaintenanceFailing, problem.Subject{}, "backup maintenance failed to %s", failure)
		}
	}
	if h.Overdue() {
		l.Add(problem.BackupMaintenanceFailing, problem.Subject{}, "the verification of backups is over a week behind").Remedy("Raise --object-store-verify-bandwidth.")
	}
}

func checkPITR(l *problem.List, s *status.Status) {
	for _, t := range s.PITR {
		switch maxLag := max(5*time.Minute, 3*t.Interval); {
		case t.Error != "":
			l.Add(problem.PITRBehind, problem.Subject{}, "point-in-time recovery is failing").Detail(t.Error).Tables(t.Table)
		case t.Archived.IsZero():
			l.Add(problem.PITRUnreported, problem.Subject{}, "point-in-time recovery is not yet reported by the catalog leader").Tables(t.Table)
		case t.Lag > maxLag:
			l.Add(problem.PITRBehind, problem.Subject{}, "point-in-time recovery is over %d minutes behind", maxLag/time.Minute).Tables(t.Table)
		}
		for _, gap := range slices.Backward(t.Gaps) {
			code, message, end := problem.PITRInterrupted, "tables cannot be restored to the present", "now"
			if !gap.To.IsZero() {
				code, message, end = problem.PITRGap, "some past times cannot be restored", problem.Timestamp(gap.To)
			}
			l.Add(code, problem.Subject{}, "%s", message).Detail(fmt.Sprintf("%s has a gap from %s to %s: %s", t.Table, problem.Timestamp(gap.From), end, gap.Reason)).Tables(t.Table)
		}
	}
}
