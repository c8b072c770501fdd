package archiver

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog/leader"

	"github.com/roundtabledb/roundtable/region/service/status"
)

const (
	// maxFindings bounds the lists of a status.ArchiveHealth.
	maxFindings = 100
)

func (t *target) finding() status.ArchiveFinding {
	f := status.ArchiveFinding{Table: t.table, Backup: t.backupID, Unusable: t.Unusable != "", Damage: t.Unusable, Error: cmp.Or(t.Error, t.Skipped)}
	if n := len(t.Damage); n > 0 && !f.Unusable {
		f.Damage = t.Damage[n-1].Describe(t.dir)
	}
	return f
}

// Health returns nil unless this node leads the catalog, and verifies the archive or has an error.
func (s *Service) Health() *status.ArchiveHealth { return s.health.report() }

// healthTracker collects what the archivers, the verifier and the other background tasks report.
// It is safe for concurrent use.
type healthTracker struct {
	localRegion
	logger *slog.Logger

	mu       sync.Mutex
	stats    map[string]status.PITRStatus // by archive name
	targets  map[string]*target           // likewise; nil unless this node verifies
	failures map[string]string            // by background task
}

func newHealthTracker(local localRegion, logger *slog.Logger) *healthTracker {
	return &healthTracker{localRegion: local, logger: logger, stats: map[string]status.PITRStatus{}, failures: map[string]string{}}
}

func (ht *healthTracker) report() *status.ArchiveHealth {
	now, leads := ht.now(), ht.leadsCatalog()
	ht.mu.Lock()
	defer ht.mu.Unlock()
	if !leads || ht.targets == nil && len(ht.failures) == 0 {
		return nil
	}
	h := &status.ArchiveHealth{Archives: len(ht.targets), Errors: slices.Sorted(maps.Values(ht.failures))}
	if i := slices.IndexFunc(h.Errors, func(e string) bool { return strings.Contains(e, confirmRemedy) }); i >= 0 {
		h.Unconfirmed = h.Errors[i]
	}
	h.Errors = h.Errors[:min(len(h.Errors), maxFindings)]
	for _, name := range slices.Sorted(maps.Keys(ht.targets)) {
		t := ht.targets[name]
		f, since := t.finding(), t.Verified
		if since.IsZero() {
			since = t.created
			h.Unverified++
		}
		if f.Unusable {
			h.Unusable++
		} else {
			h.Age = max(h.Age, now.Sub(since))
		}
		if f.Error != "" {
			h.Failing++
		}
		if f.Damage+f.Error != "" && len(h.Findings) < maxFindings {
			h.Findings = append(h.Findings, f)
		}
	}
	return h
}

// noteOutcome keeps a background task's error for Health, logs the first of a series, and returns it.
func (ht *healthTracker) noteOutcome(ctx context.Context, task string, err error) error {
	ht.mu.Lock()
	defer ht.mu.Unlock()
	if err == nil || ctx.Err() != nil {
		delete(ht.failures, task)
		return err
	}
	if ht.failures[task] == "" {
		ht.logger.Warn("backup maintenance failed; will retry", "task", task, "error", err)
	}
	ht.failures[task] = task + ": " + errorText(err)
	return err
}

// maintain runs a task on the catalog's leader, and notes its outcomes. A node that does not lead has no failure.
func (ht *healthTracker) maintain(ctx context.Context, schedule leader.Schedule, name string, task func(context.Context) error) {
	note := func(err error) { _ = ht.noteOutcome(ctx, name, err) }
	leader.Loop{Leads: ht.leadsCatalog, Schedule: schedule, Reset: func() { note(nil) }}.Run(ctx, func(ctx context.Context) { note(task(ctx)) })
}

// setTargets takes ownership of the map. It is nil once this node has stopped verifying.
func (ht *healthTracker) setTargets(targets map[string]*target) {
	ht.mu.Lock()
	defer ht.mu.Unlock()
	ht.targets = targets
}

// putTarget replaces one of the targets of setTargets. The caller must not change t afterwards.
func (ht *healthTracker) putTarget(t *target) {
	ht.mu.Lock()
	defer ht.mu.Unlock()
	ht.targets[t.dir.Name] = t
}

func (ht *healthTracker) removeTarget(name string) {
	ht.mu.Lock()
	defer ht.mu.Unlock()
	delete(ht.targets, name)
}

// checkOf returns what this node's verifier knows of a directory. Updated is zero if that is nothing.
func (ht *healthTracker) checkOf(name string) check {
	ht.mu.Lock()
	defer ht.mu.Unlock()
	if t := ht.targets[name]; t != nil {
		return t.check
	}
	return check{}
}

func (ht *healthTracker) tableStats() []status.PITRStatus {
	ht.mu.Lock()
	all := slices.Collect(maps.Values(ht.stats))
	ht.mu.Unlock()
	for i := range all {
		all[i].Lag = max(0, ht.now().Sub(all[i].Archived))
	}
	slices.SortFunc(all, func(a, b status.PITRStatus) int { return cmp.Compare(a.Table, b.Table) })
	return all
}

// updateStats replaces an archive's statistics with the result of change, which runs under the lock.
func (ht *healthTracker) updateStats(name string, change func(stats status.PITRStatus, known bool) status.PITRStatus) {
	ht.mu.Lock()
	defer ht.mu.Unlock()
	stats, known := ht.stats[name]
	ht.stats[name] = change(stats, known)
}

// removeArchiver drops an archive's statistics together with the failure of its background task.
func (ht *healthTracker) removeArchiver(name, task string) {
	ht.mu.Lock()
	defer ht.mu.Unlock()
	delete(ht.stats, name)
	delete(ht.failures, task)
}
