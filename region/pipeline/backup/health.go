package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"
)

const (
	// maxFindings bounds the lists of a Health.
	maxFindings = 100
	// maxUnverified is the age at which verification is overdue.
	maxUnverified = 7 * 24 * time.Hour
)

// Health is the state of the verification and cleanup of a region's backups and PITR archives.
type Health struct {
	// Archives counts them. Unverified ones await their first complete pass, nothing can be restored
	// from Unusable ones, and the verification of Failing ones is blocked.
	Archives   int `json:"archives"`
	Unverified int `json:"unverified"`
	Unusable   int `json:"unusable"`
	Failing    int `json:"failing"`
	// Age is the longest time for which one has not been verified.
	Age time.Duration `json:"ageNanos"`
	// Findings has up to 100 archives with damage or errors.
	Findings []Finding `json:"findings,omitempty"`
	// Errors names up to 100 background tasks, such as deletions, whose last attempt failed.
	Errors []string `json:"errors,omitempty"`
}

// Finding is a backup or PITR archive that has lost an object or cannot be verified.
type Finding struct {
	Table string `json:"table"`
	// Backup is the last part of the backup's ARN, or empty for a PITR archive.
	Backup   string `json:"backup,omitempty"`
	Unusable bool   `json:"unusable,omitempty"`
	Damage   string `json:"damage,omitempty"`
	Error    string `json:"error,omitempty"`
}

// Overdue reports whether an archive has not been verified for a week.
func (h *Health) Overdue() bool { return h.Age > maxUnverified }

// Degraded reports whether an operator has to act. It is false for nil.
func (h *Health) Degraded() bool {
	return h != nil && (h.Unusable > 0 || h.Failing > 0 || len(h.Errors) > 0 || h.Overdue())
}

func (t *target) finding() Finding {
	f := Finding{Table: t.table, Backup: t.backupID, Unusable: t.Unusable != "", Damage: t.Unusable, Error: cmp.Or(t.Error, t.Skipped)}
	if n := len(t.Damage); n > 0 && !f.Unusable {
		f.Damage = t.Damage[n-1].Describe(t.dir)
	}
	return f
}

// Health returns nil unless this node leads the catalog, and verifies the archive or has an error.
func (s *Service) Health() *Health {
	now, leads := s.now(), s.env.LeadsCatalog()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !leads || s.targets == nil && len(s.failures) == 0 {
		return nil
	}
	h := &Health{Archives: len(s.targets), Errors: slices.Sorted(maps.Values(s.failures))}
	h.Errors = h.Errors[:min(len(h.Errors), maxFindings)]
	for _, name := range slices.Sorted(maps.Keys(s.targets)) {
		t := s.targets[name]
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
func (s *Service) noteOutcome(ctx context.Context, task string, err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil || ctx.Err() != nil {
		delete(s.failures, task)
		return err
	}
	if s.failures[task] == "" {
		s.env.Logger.Warn("backup maintenance failed; will retry", "task", task, "error", err)
	}
	s.failures[task] = task + ": " + errorText(err)
	return err
}
