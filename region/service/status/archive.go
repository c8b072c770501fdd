package status

import (
	"time"
)

// PITRStatus is the health of one table's PITR archive.
type PITRStatus struct {
	// Table ends in $DeletedTableBackup once a deleted table has given up its name.
	Table string `json:"table"`
	Days  int    `json:"days"`
	// Archived is the time up to which the store holds the table, and Lag how long ago that is.
	// Until that is known, it is when PITR was enabled.
	Archived time.Time     `json:"archived"`
	Lag      time.Duration `json:"lagNanos"`
	// Interval is the period of uploads. A healthy archive trails by less than three.
	Interval time.Duration `json:"intervalNanos,omitempty"`
	// Snapshotting says that a snapshot is in progress.
	Snapshotting bool         `json:"snapshotting,omitempty"`
	Gaps         []ArchiveGap `json:"gaps,omitempty"`
	// Error is why the archive is not advancing.
	Error string `json:"error,omitempty"`
}

// ArchiveGap is a period whose changes are missing from the archive. Its bounds can be restored.
type ArchiveGap struct {
	From time.Time `json:"from"`
	// To is zero until a new snapshot has begun.
	To     time.Time `json:"to,omitzero"`
	Reason string    `json:"reason"`
}

// ArchiveHealth is the state of the verification and cleanup of a region's backups and PITR archives.
type ArchiveHealth struct {
	// Archives counts them. Unverified ones await their first complete pass, nothing can be restored
	// from Unusable ones, and the verification of Failing ones is blocked.
	Archives   int `json:"archives"`
	Unverified int `json:"unverified"`
	Unusable   int `json:"unusable"`
	Failing    int `json:"failing"`
	// Age is the longest time for which one has not been verified.
	Age time.Duration `json:"ageNanos"`
	// Findings has up to 100 archives with damage or errors.
	Findings []ArchiveFinding `json:"findings,omitempty"`
	// Errors names up to 100 background tasks, such as deletions, whose last attempt failed.
	Errors []string `json:"errors,omitempty"`
	// Unconfirmed repeats one of them, with its remedy, while the region waits for an operator to confirm a move.
	Unconfirmed string `json:"unconfirmed,omitempty"`
}

// ArchiveFinding is a backup or PITR archive that has lost an object or cannot be verified.
type ArchiveFinding struct {
	Table string `json:"table"`
	// Backup is the last part of the backup's ARN, or empty for a PITR archive.
	Backup   string `json:"backup,omitempty"`
	Unusable bool   `json:"unusable,omitempty"`
	Damage   string `json:"damage,omitempty"`
	Error    string `json:"error,omitempty"`
}

// maxUnverified is the age at which verification is overdue.
const maxUnverified = 7 * 24 * time.Hour

// Overdue reports whether an archive has not been verified for a week.
func (h *ArchiveHealth) Overdue() bool { return h.Age > maxUnverified }

// Degraded reports whether an operator has to act. It is false for nil.
func (h *ArchiveHealth) Degraded() bool {
	return h != nil && (h.Unusable > 0 || h.Failing > 0 || len(h.Errors) > 0 || h.Overdue())
}
