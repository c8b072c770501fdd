// Package regionrestore restores all tables of a lost region from its archive into a new region.
//
// A Service runs on the nodes of the new region, and Run drives it from the operator's machine.
// Every call is idempotent, so an interrupted Run can be repeated. Nothing here changes an
// existing table or the lost region's data. See docs/recover/lost-region.md.
package regionrestore

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/storage"
)

// Region is the new region. Errors of kind storage.Validation are final; others may be retried.
type Region interface {
	// Plan chooses the state to which each table is restored. It changes nothing.
	Plan(ctx context.Context, r Request) (*Plan, error)
	// Start begins to restore a table, unless that has begun before.
	Start(ctx context.Context, s Source) (Status, error)
	// Poll reports on a table. A table is restored once it is complete, and has PITR if the lost one had it.
	Poll(ctx context.Context, table string) (Status, error)
	// RestoreResources restores the resources of some tables of a lost region, if those tables are back.
	RestoreResources(ctx context.Context, lost archive.Dir, tableIDs []string) ([]Resource, error)
}

// Request selects what to restore.
type Request struct {
	// Region and RegionID name the lost region. They are optional only if it had this region's
	// name and the archive is unambiguous.
	Region, RegionID string
	// Time is the time to restore. The default is the newest that the tables have in common.
	Time time.Time
	// Latest restores each table to its own latest time.
	Latest bool
	// Tables limits the plan. It does not affect the choice of times.
	Tables []string
	// SkipPolicies leaves out resource policies.
	SkipPolicies bool
	// ReplicasLost restores global tables without waiting for their other regions.
	ReplicasLost bool
	// AcceptInexact skips the tables that have no state up to Time, and gives those whose newest state is
	// known to be damaged or lost an earlier one. Both otherwise fail.
	AcceptInexact bool
	// SkipResources lists the tables' resources without restoring them.
	SkipResources bool
	// Archive selects one backup or PITR archive of any region, by the name or the path of its
	// directory. TargetTable may then name the new table.
	Archive, TargetTable string
	// Move selects the history of an unconfirmed move by its name, or the confirmed one with "none".
	Move string
}

func (r Request) validate() error {
	switch {
	case r.Latest && !r.Time.IsZero():
		return storage.Validationf("specify --time or --latest, not both")
	case r.Archive != "" && len(r.Tables) > 0:
		return storage.Validationf("specify --archive or --table, not both")
	case r.Archive != "" && r.Move != "":
		return storage.Validationf("specify --archive or --move, not both")
	case r.Archive == "" && r.TargetTable != "":
		return storage.Validationf("--target-table needs --archive")
	}
	return nil
}

// limit is the latest time that a table may get.
func (r Request) limit() archive.Time {
	if r.Time.IsZero() {
		return math.MaxInt64
	}
	return r.Time.UnixMilli()
}

// Plan lists the lost region's tables. Run updates their statuses.
type Plan struct {
	Region   string `json:"sourceRegion"`
	RegionID string `json:"sourceRegionId"`
	Target   string `json:"targetRegion"`
	// Time is the common time of the tables with PITR, if there is one.
	Time     time.Time `json:"time,omitzero"`
	Tables   []Table   `json:"tables"`
	Warnings []string  `json:"warnings,omitempty"`
	// Archive is the directory that Request.Archive selected.
	Archive string `json:"archive,omitempty"`
	// Move repeats Request.Move.
	Move string `json:"move,omitempty"`
	// Complete says that Tables includes those that had neither PITR nor a backup.
	Complete  bool       `json:"complete,omitempty"`
	Resources []Resource `json:"resources,omitempty"`
}

// Table is a table of the lost region.
type Table struct {
	// Name is empty if none of the table's manifests can be read.
	Name string `json:"name"`
	ID   string `json:"id"`
	Status
	// From says whether the items come from PITR or from a backup.
	From string `json:"from,omitempty"`
	// Note explains the choice of the table's time.
	Note   string `json:"note,omitempty"`
	Source Source `json:"source,omitzero"`
	// Absent says that the table is skipped because it did not exist at the requested time.
	Absent bool `json:"absent,omitempty"`
}

// Source is what Start restores.
type Source struct {
	Dir  archive.Dir  `json:"dir"`
	Time archive.Time `json:"time"`
	// Settings names the table's directory with the newest definition.
	Settings     string `json:"settings"`
	SkipPolicies bool   `json:"skipPolicies,omitempty"`
	// SkipTTL leaves TTL off. It is set if the operator has chosen a past state, whose items TTL may have deleted.
	SkipTTL bool `json:"skipTtl,omitempty"`
	// Table names the new table, if it does not keep the lost one's name.
	Table string `json:"table,omitempty"`
}

// State is how far a table is.
type State string

// The states of a table.
const (
	Pending   State = "PENDING"
	Restoring State = "RESTORING"
	Restored  State = "RESTORED"
	// Skipped tables were deleted or have no backup, or other regions replicate them.
	Skipped State = "SKIPPED"
	Failed  State = "FAILED"
	// Disabled is a resource that is restored, but delivers nothing until the operator enables it.
	Disabled State = "DISABLED"
)

// Status is the state of a table's restore.
type Status struct {
	State State `json:"state"`
	// Time is the time of the table's items.
	Time     time.Time `json:"time,omitzero"`
	Items    int64     `json:"items"`
	Fraction float64   `json:"fraction,omitempty"`
	// Reason says why the table is skipped or has failed, or what its job is retrying.
	Reason string `json:"reason,omitempty"`
	// Earlier says that an earlier run completed the restore. Time and Items are those of that run.
	Earlier bool `json:"earlier,omitempty"`
}

// sourceAccount returns the account ID of the deployment that wrote a manifest.
func sourceAccount(m *archive.Manifest) string { return cmp.Or(m.Account, cluster.DefaultAccount) }

func sourceARN(m *archive.Manifest, table string) string {
	return arn.Table(m.Dir.Region, sourceAccount(m), table)
}

// BackupARN returns the ARN of the backup that a manifest describes, or "".
func BackupARN(m *archive.Manifest) string {
	if m.Backup == nil {
		return ""
	}
	return sourceARN(m, definition(m).Table.Name) + "/backup/" + m.Backup.ID
}

// TimeLayout shows times with the archive's precision.
const TimeLayout = "2006-01-02T15:04:05.000Z07:00"

func timeOf(t archive.Time) time.Time { return time.UnixMilli(t).UTC() }

func formatTime(t archive.Time) string { return timeOf(t).Format(TimeLayout) }
