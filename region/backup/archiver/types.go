package archiver

import (
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// MaxRecoveryDays is the longest and the default recovery period.
const MaxRecoveryDays = 35

// Errors that callers match with errors.Is.
var (
	ErrTableNotFound = errors.New("table not found")
	ErrNotFound      = errors.New("backup not found")
	ErrCreating      = errors.New("the backup is still being created")
	ErrInUse         = errors.New("the backup is being used to restore a table")
	ErrSystemBackup  = errors.New("a system backup cannot be deleted")
	ErrPlanned       = errors.New("only its plan can delete the backup")
	ErrPITRDisabled  = errors.New("point-in-time recovery is not enabled")
	ErrTooMany       = errors.New("too many backups of the table are in progress")
	ErrTooManyKept   = errors.New("the account has too many on-demand backups")
	ErrNotReady      = errors.New("waiting for the archive to reach the requested time")
)

// TimeError reports a time that cannot be restored.
type TimeError struct {
	Time, Earliest, Latest time.Time
	// Gap is set if the time is between Earliest and Latest, but changes are missing.
	Gap *status.ArchiveGap
}

func (e *TimeError) Error() string {
	text := func(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
	if e.Gap != nil && e.Gap.To.IsZero() {
		return fmt.Sprintf("the archive lacks the times after %s (%s)", text(e.Gap.From), e.Gap.Reason)
	}
	if e.Gap != nil {
		return fmt.Sprintf("changes between %s and %s were not archived (%s)", text(e.Gap.From), text(e.Gap.To), e.Gap.Reason)
	}
	return fmt.Sprintf("%s is outside the recovery window, %s to %s", text(e.Time), text(e.Earliest), text(e.Latest))
}

// Type is DynamoDB's BackupType.
type Type string

// The types of backup.
const (
	User   Type = "USER"
	System Type = "SYSTEM"
	// Planned is the type of a backup plan's backups, which have the plan's name.
	Planned Type = "AWS_BACKUP"
)

// Status is DynamoDB's BackupStatus.
type Status string

// The statuses of a backup.
const (
	Creating  Status = "CREATING"
	Available Status = "AVAILABLE"
	Deleted   Status = "DELETED"
)

// Ref is the parts of a backup's ARN.
type Ref struct{ Region, Table, ID string }

// Backup describes a backup.
type Backup struct {
	// ID is the last part of the ARN. IDs sort by creation time.
	ID      string    `json:"id"`
	Name    string    `json:"name"`
	Type    Type      `json:"type"`
	Status  Status    `json:"status"`
	Created time.Time `json:"created"`
	// Expires is set for system backups, and by Expire.
	Expires time.Time `json:"expires,omitzero"`
	// Table and Policy are the table's definition and resource policy at the time of the backup.
	Table  schema.Table `json:"table"`
	Policy string       `json:"policy,omitempty"`
	// Items and Bytes estimate the table's size, as DescribeTable does.
	Items int64 `json:"items"`
	Bytes int64 `json:"bytes"`
	// Damage says why the backup cannot be restored, once verification has found that.
	Damage string `json:"damage,omitempty"`
	// Verified says that verification has read the whole backup. Only List sets it.
	Verified bool `json:"-"`
}

// Filter selects a page of backups. Zero fields select all.
type Filter struct {
	Table string
	// Selects is called with the catalog's name of a backup's table.
	Selects func(table string) bool
	Type    Type
	// From is inclusive and To is exclusive.
	From, To time.Time
	// After is the ID that ended the previous page. That backup need not exist.
	After string
	Limit int
}

// Window is the times to which a table can be restored.
type Window struct {
	// Days is the recovery period, or 0 if PITR is disabled.
	Days     int                 `json:"days"`
	Earliest time.Time           `json:"earliest"`
	Latest   time.Time           `json:"latest"`
	Gaps     []status.ArchiveGap `json:"gaps,omitempty"`
	// Unusable says why no time at all can be restored.
	Unusable string `json:"unusable,omitempty"`
}

// Point identifies data to read: a backup, or a table at a time. Jobs store it as JSON.
type Point struct {
	Region   string       `json:"region"`
	RegionID string       `json:"regionId"`
	Table    schema.Table `json:"table"`
	Policy   string       `json:"policy,omitempty"`
	// Archive is the name of the archive directory.
	Archive string `json:"archive"`
	// BackupID is empty for point-in-time recovery.
	BackupID string `json:"backupId,omitempty"`
	// Bytes estimates the size of the data.
	Bytes int64 `json:"bytes,omitempty"`
	// Time is the time of the data. From is set by ResolveRange.
	Time time.Time `json:"time"`
	From time.Time `json:"from,omitzero"`
}

func (p *Point) dir() archive.Dir {
	return archive.Dir{Region: p.Region, RegionID: p.RegionID, TableID: p.Table.ID, Name: p.Archive}
}
