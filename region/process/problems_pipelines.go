package process

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

func (r *rules) checkBackups() {
	var failing []string
	var cause string
	for _, n := range r.s.Nodes {
		if h, configured := r.s.ObjectStore[n.ID]; h.State == objstore.Failing {
			failing, cause = append(failing, string(n.ID)), h.Error
		} else if !configured && n.Reachable && len(r.s.ObjectStore) > 0 {
			r.Add(problem.ObjectStoreMissing, subject{Node: n.ID}, "node %s has no object store", n.ID)
		}
	}
	if len(failing) > 0 {
		r.Add(problem.ObjectStoreFailing, subject{}, "the object store is failing on %s", abridge(failing, len(failing))).Detail(cause)
	}
	h := r.s.Archive
	if h == nil {
		// The first backup creates the system table at the latest.
		if len(r.s.ObjectStore) > 0 && len(r.s.System) > 0 {
			r.Add(problem.BackupsUnreported, subject{}, "the state of the backups is not yet reported by the catalog leader")
		}
		return
	}
	unverifiable := func() *problem.Entry {
		return r.Add(problem.BackupMaintenanceFailing, subject{}, "backups cannot be verified")
	}
	unlisted := h.Unusable // the findings are cut short, and the counts are not
	for _, f := range h.Findings {
		name := "the PITR archive of table " + f.Table
		if f.Backup != "" {
			name = fmt.Sprintf("backup %s of table %s", f.Backup, f.Table)
		}
		if f.Unusable {
			unlisted--
			r.Add(problem.BackupUnusable, subject{}, "%s cannot be restored", name).Detail(f.Damage).Tables(f.Table)
		} else if f.Damage != "" {
			r.Add(problem.ArchiveIncomplete, subject{}, "%s has lost data", name).Detail(f.Damage).Tables(f.Table)
		}
		if f.Error != "" {
			unverifiable().Detail(name + ": " + f.Error).Tables(f.Table)
		}
	}
	if unlisted > 0 {
		r.Add(problem.BackupUnusable, subject{}, "%s cannot be restored", plural(unlisted, "unlisted backup"))
	}
	if h.Failing > 0 {
		unverifiable()
	}
	if h.Unconfirmed != "" {
		r.Add(problem.MoveUnconfirmed, subject{}, "the region may be a copy, and waits for confirmation").Detail(h.Unconfirmed)
	}
	for _, failure := range h.Errors {
		if failure != h.Unconfirmed {
			r.Add(problem.BackupMaintenanceFailing, subject{}, "backup maintenance failed to %s", failure)
		}
	}
	if h.Overdue() {
		r.Add(problem.BackupMaintenanceFailing, subject{}, "the verification of backups is over a week behind").Remedy("Raise --object-store-verify-bandwidth.")
	}
}

func (r *rules) checkPITR() {
	for _, t := range r.s.PITR {
		switch maxLag := max(5*time.Minute, 3*t.Interval); {
		case t.Error != "":
			r.Add(problem.PITRBehind, subject{}, "point-in-time recovery is failing").Detail(t.Error).Tables(t.Table)
		case t.Archived.IsZero():
			r.Add(problem.PITRUnreported, subject{}, "point-in-time recovery is not yet reported by the catalog leader").Tables(t.Table)
		case t.Lag > maxLag:
			r.Add(problem.PITRBehind, subject{}, "point-in-time recovery is over %d minutes behind", maxLag/time.Minute).Tables(t.Table)
		}
		for _, gap := range slices.Backward(t.Gaps) {
			code, message, end := problem.PITRInterrupted, "tables cannot be restored to the present", "now"
			if !gap.To.IsZero() {
				code, message, end = problem.PITRGap, "some past times cannot be restored", timestamp(gap.To)
			}
			r.Add(code, subject{}, "%s", message).Detail(fmt.Sprintf("%s has a gap from %s to %s: %s", t.Table, timestamp(gap.From), end, gap.Reason)).Tables(t.Table)
		}
	}
}

func (r *rules) checkDeliveries() {
	drivers := Destinations{}.Drivers()
	for _, d := range r.s.Destinations {
		a := destination.DefaultAlert(d)
		for _, driver := range drivers {
			if driver.Name == d.Kind {
				driver.Alert(d, &a)
			}
		}
		var failing *problem.Entry
		if d.Failing {
			failing = r.Add(problem.DestinationFailing, a.Subject, "%s %s is failing", d.Kind, d.Name).Tables(d.Table).Remedy(a.Remedy)
		}
		if d.Lag > a.MaxLag {
			r.Add(a.Behind, a.Subject, "%s %s lags by %v", d.Kind, d.Name, d.Lag.Round(time.Second)).Tables(d.Table).Remedy(a.Remedy).EffectOf(failing)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(r.s.Jobs)) {
		if n := r.s.Jobs[kind].Retrying; n > 0 {
			r.Add(problem.JobRetrying, subject{Kind: kind}, "retrying %s after an error", plural(int(n), kind+" job"))
		}
	}
}
