package regionrestore

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/storage"
)

// maxLag limits how many writes the common time gives up. An archive that trails the others by
// more was stalled, and must not hold them back.
func maxLag(m *archive.Manifest) archive.Time { return max(5*time.Minute, m.MaxLag()).Milliseconds() }

// lostTable is what the archive has of one table.
type lostTable struct {
	id string
	// manifests are in order of name: backups, then PITR archives, each from oldest to newest.
	manifests  []*archive.Manifest
	unreadable []archive.Entry
	marked     bool
	replaced   bool
	// goneBy is a time by which a deleted table no longer existed, or 0 if none is known.
	goneBy archive.Time
}

// groupTables requires entries in the order of Inventory.
func groupTables(entries []archive.Entry) []*lostTable {
	var tables []*lostTable
	for _, e := range entries {
		if len(tables) == 0 || tables[len(tables)-1].id != e.Dir.TableID {
			tables = append(tables, &lostTable{id: e.Dir.TableID, marked: e.Deleted, goneBy: e.Marked})
		}
		if t := tables[len(tables)-1]; e.Err != nil {
			t.unreadable = append(t.unreadable, e)
		} else if t.pitr() == nil || !t.pitr().Outlives(e.Manifest) {
			t.manifests = append(t.manifests, e.Manifest)
		}
	}
	slices.SortStableFunc(tables, func(a, b *lostTable) int {
		x, y := definition(a.newest()).Table, definition(b.newest()).Table
		return cmp.Or(strings.Compare(x.Name, y.Name), cmp.Compare(x.CreatedMillis, y.CreatedMillis))
	})
	markReplaced(tables)
	return tables
}

// markReplaced leaves one table of each name, given tables in order of creation. A later table
// proves a deletion that the region had no time to record, unless a disk rollback undid both.
func markReplaced(tables []*lostTable) {
	holders := map[string]*lostTable{}
	for _, t := range tables {
		switch earlier := holders[t.name()]; {
		case t.name() == "":
		case earlier == nil:
			holders[t.name()] = t
		case earlier.outlived(t):
			t.replaced, t.goneBy = true, t.created()
		default:
			earlier.replaced, holders[t.name()] = true, t
			earlier.goneBy = min(cmp.Or(earlier.goneBy, math.MaxInt64), t.created())
		}
	}
}

// outlived reports whether t was still being archived well after other's archive ended.
func (t *lostTable) outlived(other *lostTable) bool {
	return !t.deleted() && t.lastSeen() > other.newest().Resolved+maxLag(other.newest())
}

func definition(m *archive.Manifest) archive.Schema {
	if m == nil {
		return archive.Schema{}
	}
	return m.SchemaAt(math.MaxInt64)
}

func isSystem(m *archive.Manifest) bool {
	return m.Backup != nil && m.Backup.Type == string(archiver.System)
}

// newest returns the manifest that was written last, or nil.
func (t *lostTable) newest() *archive.Manifest {
	if len(t.manifests) == 0 {
		return nil
	}
	return slices.MaxFunc(t.manifests, func(a, b *archive.Manifest) int { return cmp.Compare(a.Resolved, b.Resolved) })
}

func (t *lostTable) name() string { return definition(t.newest()).Table.Name }

func (t *lostTable) created() archive.Time { return definition(t.newest()).Table.CreatedMillis }

// pitr returns the table's current PITR archive, or nil.
func (t *lostTable) pitr() *archive.Manifest {
	if n := len(t.manifests); n > 0 && t.manifests[n-1].Backup == nil {
		return t.manifests[n-1]
	}
	return nil
}

func (t *lostTable) deleted() bool {
	if slices.ContainsFunc(t.manifests, isSystem) {
		// PITR continues after a system backup only if a disk rollback has undone the deletion.
		return t.replaced || t.pitr() == nil
	}
	return t.replaced || t.marked
}

// serves reports whether PITR can restore the table to a time.
func (t *lostTable) serves(at archive.Time) bool {
	if t.pitr() == nil || t.deleted() {
		return false
	}
	_, err := t.pitr().At(at)
	return err == nil
}

// lastSeen returns the time of the newest archived state. A damaged one still proves that the table existed.
func (t *lostTable) lastSeen() (last archive.Time) {
	for _, m := range t.manifests {
		latest, _ := m.WithoutDamage().Latest()
		last = max(last, latest)
	}
	return last
}

// latestIn is Manifest.LatestUntil, except that a system backup also offers the history of its PITR archive.
func latestIn(m *archive.Manifest, limit archive.Time) (archive.Time, bool) {
	if !isSystem(m) {
		return m.LatestUntil(limit)
	}
	history := *m
	history.Backup = nil
	return history.LatestUntil(min(limit, m.Backup.Time))
}

// latestUntil returns the newest state up to a time, from PITR or a backup.
func (t *lostTable) latestUntil(limit archive.Time) (best *archive.Manifest, at archive.Time) {
	for _, m := range t.manifests {
		if latest, ok := latestIn(m, limit); ok && latest >= at {
			best, at = m, latest
		}
	}
	return best, at
}

// damageAfter returns an error if recorded damage hides the newest state after a time and up to limit.
func (t *lostTable) damageAfter(at, limit archive.Time) error {
	for _, m := range t.manifests {
		if latest, _ := latestIn(m.WithoutDamage(), limit); latest > at {
			if _, err := m.At(latest); err != nil {
				return err
			}
		}
	}
	return nil
}

// commonTime returns the newest of the recent times that serve the most tables, or 0.
func commonTime(tables []*lostTable) (best archive.Time) {
	var candidates []archive.Time
	var lag archive.Time
	for _, t := range tables {
		if t.pitr() == nil || t.deleted() {
			continue
		}
		if latest, ok := t.pitr().Latest(); ok && t.damageAfter(latest, math.MaxInt64) == nil {
			candidates, lag = append(candidates, latest), max(lag, maxLag(t.pitr()))
		}
	}
	if len(candidates) == 0 {
		return 0
	}
	slices.Sort(candidates)
	recent, _ := slices.BinarySearch(candidates, candidates[len(candidates)-1]-lag)
	candidates = candidates[recent:]
	// steps[i] is how many more tables candidate i serves than the one before it.
	steps := make([]int, len(candidates)+1)
	for _, t := range tables {
		for cuts := t.cuts(candidates); len(cuts) > 1; cuts = cuts[1:] {
			if t.serves(candidates[cuts[0]]) {
				steps[cuts[0]]++
				steps[cuts[1]]--
			}
		}
	}
	most, served := 1, 0
	for i, at := range candidates {
		if served += steps[i]; served >= most {
			best, most = at, served
		}
	}
	return best
}

// cuts divides sorted times into runs that the table serves either all or not at all. Asking for each
// time would be quadratic in the number of tables.
func (t *lostTable) cuts(times []archive.Time) []int {
	m := t.pitr()
	if m == nil {
		return nil
	}
	bounds := []archive.Time{m.Earliest, m.Resolved + 1}
	for _, s := range m.Snapshots {
		bounds = append(bounds, s.Start, s.Start+1, s.End)
	}
	for _, g := range m.Gaps {
		bounds = append(bounds, g.From+1, g.To)
	}
	for _, l := range m.Damage {
		bounds = append(bounds, l.From+1)
	}
	cuts := []int{0, len(times)}
	for _, bound := range bounds {
		i, _ := slices.BinarySearch(times, bound)
		cuts = append(cuts, i)
	}
	slices.Sort(cuts)
	return slices.Compact(cuts)
}

// newPlan does no I/O, and gives the same result for the same archive. list may be nil.
func newPlan(lost archive.Dir, entries []archive.Entry, list *archive.Resources, r Request) (*Plan, error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	if r.Archive != "" {
		return planArchive(entries[0].Manifest, r), nil
	}
	entries, warnings := withoutUnconfirmed(entries)
	tables := groupTables(entries)
	// The predecessor of a lost archive must not hold the other tables back.
	common := commonTime(slices.DeleteFunc(slices.Clone(tables), func(t *lostTable) bool { return t.lostPITR(list, r.limit()) }))
	switch {
	case r.Latest:
		common = 0
	case !r.Time.IsZero():
		if err := checkEnd(tables, common, lastTime(entries), r.limit()); err != nil {
			return nil, err
		}
		common = r.limit()
	}
	p, found := &Plan{Region: lost.Region, RegionID: lost.RegionID, Warnings: warnings}, map[string]bool{}
	for _, name := range r.Tables {
		found[name] = false
	}
	for _, t := range tables {
		if _, selected := found[t.name()]; len(r.Tables) > 0 && !selected {
			continue
		}
		planned := t.plan(common, r)
		p.Tables, p.Warnings, found[t.name()] = append(p.Tables, planned), append(p.Warnings, t.warnings(planned)...), true
		if planned.State == Pending && planned.Source.Time == common {
			p.Time = timeOf(common)
		}
	}
	for _, name := range r.Tables {
		if !found[name] {
			return nil, storage.Validationf("the archive of %s has no readable backup of table %q: %s", lost.Region, name,
				cmp.Or(strings.Join(warnings, "; "), `see "roundtable backup list --config FILE"`))
		}
	}
	return p, nil
}

// checkEnd refuses a time after the end of the archive, unless it holds only backups.
func checkEnd(tables []*lostTable, common, end, requested archive.Time) error {
	switch {
	case requested <= end:
	case common != 0:
		return storage.Validationf("the archive ends before %s: without --time, tables are restored to %s", formatTime(requested), formatTime(common))
	case commonTime(tables) != 0:
		return storage.Validationf("the archive ends before %s: what is left of it ends at %s", formatTime(requested), formatTime(end))
	}
	return nil
}

func (t *lostTable) warnings(planned Table) (all []string) {
	if planned.State != Pending {
		return nil
	}
	if t.unauthenticated(planned.Source) {
		all = append(all, fmt.Sprintf("the backup of table %s is not encrypted, so anyone with access to the store could have written it", planned.Name))
	}
	for _, e := range t.unreadable {
		all = append(all, fmt.Sprintf("another backup of table %s cannot be read: %v", planned.Name, e.Err))
	}
	return all
}

// unauthenticated reports whether the items or settings come from an unauthenticated manifest.
func (t *lostTable) unauthenticated(src Source) bool {
	return slices.ContainsFunc(t.manifests, func(m *archive.Manifest) bool {
		return m.Unauthenticated && (m.Dir == src.Dir || m.Dir.Name == src.Settings)
	})
}

// plan skips a table unless it is known to have existed at the requested time, or else at the end.
func (t *lostTable) plan(common archive.Time, r Request) Table {
	skip := func(absent bool, reason string) Table {
		return Table{Name: t.name(), ID: t.id, Status: Status{State: Skipped, Reason: reason}, Absent: absent}
	}
	switch last := t.lastSeen(); {
	case t.created() > r.limit():
		return skip(true, "created after "+formatTime(r.limit()))
	case !t.deleted():
	case cmp.Or(t.goneBy, last+1) <= r.limit():
		return skip(true, "deleted"+t.lastBackup())
	case last < r.limit():
		return skip(false, "deleted, possibly after "+formatTime(r.limit())+t.lastBackup())
	}
	return t.choose(common, r)
}

// stateAt returns the state at the common or requested time if it can, and otherwise the newest up to limit.
func (t *lostTable) stateAt(common, limit archive.Time) (*archive.Manifest, archive.Time) {
	if t.serves(common) {
		return t.pitr(), common
	}
	return t.latestUntil(limit)
}

// choose plans the restore of a table.
func (t *lostTable) choose(common archive.Time, r Request) Table {
	planned, limit := Table{Name: t.name(), ID: t.id}, r.limit()
	end := func(state State, reason string) Table {
		planned.State, planned.Reason = state, reason
		return planned
	}
	m, at := t.stateAt(common, limit)
	// Older items must not silently take the place of those that cannot be read.
	for _, e := range slices.Backward(t.unreadable) {
		if m == nil || e.Dir.Name > m.Dir.Name {
			return end(Failed, e.Err.Error())
		}
	}
	switch damage := t.damageAfter(at, limit); {
	case damage != nil && m == nil:
		return end(Failed, damage.Error())
	case damage != nil && at != common && !r.AcceptInexact:
		return end(Failed, fmt.Sprintf("%v; --accept-inexact restores its state of %s", damage, formatTime(at)))
	case m == nil && limit != math.MaxInt64:
		state := Failed
		if r.AcceptInexact {
			state = Skipped
		}
		return end(state, "the archive has no state of this table at or before "+formatTime(limit))
	case m == nil:
		return end(Failed, "the region was lost before the table's first snapshot was complete")
	case at == limit && archiver.Repeated(m, at):
		return end(Failed, "the region's clock was set back, so it went through "+formatTime(at)+" twice")
	}
	planned.From, planned.Time = "PITR", timeOf(at)
	planned.Source = Source{Dir: m.Dir, Time: at, Settings: t.newest().Dir.Name, SkipPolicies: r.SkipPolicies, SkipTTL: r.Archive != "" || !r.Time.IsZero()}
	if m.Backup != nil && at == m.Backup.Time {
		planned.From = "backup " + m.Backup.Name
	}
	if t.pitr() != nil && common != 0 && at != common {
		_, err := t.pitr().At(common)
		planned.Note = fmt.Sprintf("not at the common time: %v", err)
	}
	return end(Pending, "")
}

func (t *lostTable) lastBackup() string {
	if m, _ := t.latestUntil(math.MaxInt64); m != nil && m.Backup != nil {
		return fmt.Sprintf("; its last backup is %s (--archive %s)", BackupARN(m), m.Dir.Name)
	}
	return ""
}
