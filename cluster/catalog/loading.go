package catalog

// Loading is the state of a new table that a restore or an import is filling. The table stays
// CREATING while it has one. It is immutable.
type Loading struct {
	// Job is the ID of the job that owns the table.
	Job string `json:"job"`
	// RegionID is the region's ID when loading began. A forced recovery changes the ID, and may
	// have lost loaded items.
	RegionID string `json:"regionId,omitempty"`
	// MinPartitions is how many partitions the expected size needs.
	MinPartitions int `json:"minPartitions,omitempty"`
	// IgnoreQuotas is set for a member account's table in the restore of a region. It requires command.VersionAccounts.
	IgnoreQuotas bool `json:"ignoreQuotas,omitempty"`
	// SourceARN, BackupARN and RestoreMillis are the RestoreSummary of a restore.
	SourceARN     string `json:"sourceArn,omitempty"`
	BackupARN     string `json:"backupArn,omitempty"`
	RestoreMillis int64  `json:"restoreMillis,omitempty"`
}
