package problem

import (
	"time"
)

// Code is a kind of problem. Its name is a stable interface, and has a row in docs/reference/problems.md.
type Code struct {
	name, severity string
	scope          scope
	manual, remedy string
}

// scope says which nodes export a code in the gauge.
type scope int

const (
	// Every node exports local codes from its own report, so they need no quorum.
	local scope = iota
	// The catalog's leader exports the codes that need the reports of all nodes.
	clusterWide
)

var codes []*Code

func define(name, severity string, scope scope, manual, remedy string) *Code {
	c := &Code{name, severity, scope, manual, remedy}
	codes = append(codes, c)
	return c
}

// Define adds the code of a warning that each node exports from its own report. manual is a page below docs.
// A destination's package calls it in the declaration of a variable, because the list of codes has no lock.
func Define(name, manual, remedy string) *Code { return define(name, warning, local, manual, remedy) }

// Definition is what the manual and the alerts must know of a code.
type Definition struct {
	Name, Severity, Manual string
	ClusterWide            bool
}

// Definitions lists the codes of this package, and those that the program's other packages define.
func Definitions() (all []Definition) {
	for _, c := range codes {
		all = append(all, Definition{c.name, c.severity, c.manual, c.scope == clusterWide})
	}
	return all
}

// RemedyOf returns the fixed remedy of a code, which is empty if this release does not know it.
func RemedyOf(code string) string {
	for _, c := range codes {
		if c.name == code {
			return c.remedy
		}
	}
	return ""
}

// Nodes.
var (
	StatusIncomplete    = define("status_incomplete", warning, local, "troubleshooting.md#nodes", "Read the node's log, and check again.")
	NodeNotJoined       = define("node_not_joined", critical, local, "troubleshooting.md#nodes", "Start the missing nodes, and check --seeds and the network.")
	NodeUnreachable     = define("node_unreachable", critical, clusterWide, "troubleshooting.md#nodes", "Start the node, repair its network or replace it. Stop no other node meanwhile.")
	LinkDown            = define("link_down", warning, local, "troubleshooting.md#broken-links", "Check the routes, firewalls and MTU between the two ends.")
	NodeNotReady        = define("node_not_ready", warning, local, "troubleshooting.md#roundtablenodenotready", "Wait if the node is catching up. Otherwise read its log.")
	NodeOverloaded      = define("node_overloaded", warning, local, "operate/overload.md", "Reduce the load, or add that resource.")
	DiskFull            = define("disk_full", critical, local, "troubleshooting.md#roundtabledisknearlyfull", "Add disk space, purge streams, or delete items or tables.")
	DiskLow             = define("disk_low", warning, local, "troubleshooting.md#roundtabledisknearlyfull", "Add disk space before writes are refused.")
	DiskFilling         = define("disk_filling", notice, local, "troubleshooting.md#roundtabledisknearlyfull", "Plan for more disk space.")
	DiskSlow            = define("disk_slow", warning, local, "recover/damaged-files.md#slow-disks", "Check or replace the disk.")
	ClockWrong          = define("clock_wrong", warning, local, "troubleshooting.md#roundtableclockwrong", "Fix NTP on that machine.")
	CertificateInvalid  = define("certificate_invalid", critical, local, "operate/encryption.md#certificate-problems", "Correct the certificate files. Restart no node until then.")
	CertificateWarning  = define("certificate_warning", notice, local, "operate/encryption.md#certificate-problems", "Check the certificate, and renew it with roundtable cert --renew.")
	SettingsDiffer      = define("settings_differ", warning, clusterWide, "operate/machines.md#settings-that-must-agree", "Give all nodes the same value or file, and reload or restart them.")
	PolicyWeakened      = define("policy_weakened", warning, local, "operate/access-control.md#account-id", "Correct the policy, or add the ID to --account-id-aliases on all nodes.")
	TagInvalid          = define("tag_invalid", warning, local, "reference/limits.md#tags-that-are-settings", "Set the tag that was meant, and remove this one with UntagResource.")
	PrincipalMissing    = define("principal_missing", warning, local, "operate/access-control.md#principals", "Read the policy, correct or remove the name or ID, and save it again.")
	AccountMissing      = define("account_missing", warning, local, "operate/accounts.md#close-an-account", "Reopen or restore the account.")
	IdentitiesBehind    = define("identities_behind", warning, local, "operate/iam.md#failures", "Restore the system table's quorum, or the link. roundtable iam shows the error.")
	StoredKeyRefused    = define("stored_key_refused", warning, local, "operate/iam.md#failures", "Run roundtable status --production, which names the key. Give its user a new one, and delete it.")
	IdentityConflict    = define("identity_conflict", warning, local, "operate/iam.md#several-regions", "Run roundtable iam, which lists them.")
	AuditFailing        = define("audit_failing", warning, local, "troubleshooting.md#roundtableauditlost", "Fix the log's disk or permissions, then send the node SIGHUP.")
	TLSDisabled         = define("tls_disabled", notice, local, "operate/encryption.md#tls", "Give the node a certificate: see roundtable cert --help.")
	VersionHeld         = define("version_held", notice, local, "operate/upgrades.md#cluster-version-and-rollback", "Upgrade the nodes, then run roundtable upgrade finalize.")
	UpgradeNotFinalized = define("upgrade_not_finalized", notice, local, "troubleshooting.md#roundtableupgradenotfinalized", "Upgrade all nodes and run roundtable upgrade finalize, or roll back.")
	UpgradeIncomplete   = define("upgrade_incomplete", notice, clusterWide, "operate/upgrades.md#rolling-upgrade", "Upgrade the remaining nodes.")
	MetricHistoryBehind = define("metric_history_behind", notice, local, "troubleshooting.md#roundtablemetrichistorybehind", "Restore the quorum of the system table, or free space on its nodes.")
)

// Partitions and indexes.
var (
	NoLeader                 = define("no_leader", critical, local, "troubleshooting.md#roundtablepartitionswithoutleader", "Start the nodes that are down, and check the network between the nodes.")
	SinglePointOfFailure     = define("single_point_of_failure", critical, clusterWide, "troubleshooting.md#roundtablesinglepointoffailure", "Keep the named nodes or zones running until redundancy is restored.")
	UnderReplicated          = define("under_replicated", warning, clusterWide, "troubleshooting.md#roundtablepartitionsunderreplicated", "Start the missing nodes, or wait until the peers are rebuilt.")
	Misplaced                = define("misplaced", warning, clusterWide, "troubleshooting.md#roundtablepartitionsmisplaced", "Give every zone a running node with free space.")
	ZonesUneven              = define("zones_uneven", notice, clusterWide, "operate/sizing.md#nodes", "Add or remove nodes until each zone has the same number.")
	StrongTableMisplaced     = define("strong_table_misplaced", warning, local, "troubleshooting.md#roundtablestrongtablemisplaced", "Bring all three regions up, and finish their upgrades.")
	RedundancyUnknown        = define("redundancy_unknown", warning, clusterWide, "troubleshooting.md#roundtableredundancyunknown", "Check again. If it lasts, check the leaders of these partitions.")
	PeerMoveWaiting          = define("peer_move_waiting", notice, local, "operate/monitoring.md#redundancy", "Add a node or free space, as the reason suggests.")
	PartitionLimit           = define("partition_limit", warning, local, "operate/sizing.md#partitions-per-node", "Raise --memory-mb, add nodes or delete tables.")
	QuotaNear                = define("quota_near", notice, local, "operate/quotas.md#at-a-quota", "Delete data or tables, or ask an operator to raise the quota with roundtable account quota.")
	QuotaReached             = define("quota_reached", notice, local, "operate/quotas.md#at-a-quota", "Delete data or tables, or ask an operator to raise the quota with roundtable account quota.")
	SplitStuck               = define("split_stuck", warning, local, "troubleshooting.md#roundtablesplitstuck", "Start the partition's nodes, and read the log of its leader.")
	PartitionOversized       = define("partition_oversized", notice, local, "troubleshooting.md#roundtablepartitionoversized", "If it lasts, remove what the split is waiting for.")
	HotKey                   = define("hot_key", notice, local, "operate/hot-keys.md#watch-a-table", "Find the key with roundtable top. Splits cannot spread its load.")
	RepairBlocked            = define("repair_blocked", critical, local, "recover/damaged-files.md#when-a-repair-is-blocked", "Repair the node as the manual describes.")
	DataDamaged              = define("data_damaged", warning, local, "recover/damaged-files.md#repair", "Wait for the repair, and check the machine's disk and memory.")
	DataRepaired             = define("data_repaired", notice, local, "recover/damaged-files.md#repair", "Check the machine's disk and memory.")
	IntegrityCheckOverdue    = define("integrity_check_overdue", warning, local, "troubleshooting.md#roundtableintegritycheckoverdue", "Fix the cause, then run roundtable verify.")
	IntegrityCheckIncomplete = define("integrity_check_incomplete", notice, local, "recover/damaged-files.md#checks", "Fix the cause, then run roundtable verify.")
	IndexRebuilding          = define("index_rebuilding", warning, local, "operate/partitioned-indexes.md#failures", "Wait for the rebuild.")
	IndexBehind              = define("index_behind", warning, local, "operate/partitioned-indexes.md#monitor", "Check the leaders and the load of the index's partitions.")
	IndexFanOut              = define("index_fan_out", notice, local, "operate/partitioned-indexes.md#turn-them-on", "If the GSIs may lag, as on AWS, run all nodes with --partitioned-indexes, or tag the table.")
	VectorIndexStale         = define("vector_index_stale", warning, local, "troubleshooting.md#roundtablevectorindexstale", "If the lag keeps growing, write more slowly or add nodes.")
	VectorIndexUndercached   = define("vector_index_undercached", warning, local, "troubleshooting.md#roundtablevectorindexundercached", "Raise --memory-mb.")
)

// Other regions.
var (
	RegionUnreachable      = define("region_unreachable", critical, clusterWide, "troubleshooting.md#roundtableregionunreachable", "Check that region and the network to it. Changes are kept until it is back.")
	ClaimantRefused        = define("claimant_refused", warning, local, "troubleshooting.md#roundtableclaimantrefused", "Stop or detach the node if it is a copy. Otherwise correct the link's addresses.")
	ReplicationLag         = define("replication_lag", warning, local, "troubleshooting.md#roundtablereplicationlag", "Check the link's bandwidth, and the other region's leaders and clocks.")
	ReplicationPaused      = define("replication_paused", warning, local, "regions/global-tables.md#pause-replication", "Run roundtable replication resume. The replicas diverge until then.")
	ReplicaStale           = define("replica_stale", warning, clusterWide, "regions/failover.md#unplanned-failover", "Check the other region's replication. If that region is lost, fail over.")
	ReplicaDelayed         = define("replica_delayed", notice, clusterWide, "regions/failover.md#watermarks", "Wait for the other region to report.")
	ReplicaBackfilling     = define("replica_backfilling", warning, local, "regions/failover.md#watermarks", "Wait for the backfill before you fail over to that replica.")
	ProtectionUnpublished  = define("protection_unpublished", warning, local, "design/replica-lifecycle.md#a-replicas-own-protection", "Shorten the policies of the table and its streams, or remove tags, in any of its regions.")
	StateUnconfirmed       = define("state_unconfirmed", warning, local, "recover/copied-disks.md#the-check-after-a-start", "Restore the quorum, the link or replication. If the disks were restored, keep clients away until then.")
	ReplicaDisabled        = define("replica_disabled", critical, local, "troubleshooting.md#replication", "Link the region again, or delete the replica.")
	TableDiverged          = define("table_diverged", critical, local, "recover/diverged-table.md", "Compare the tables, then keep one of them or remove the tag.")
	ItemsRestored          = define("items_restored", notice, local, "troubleshooting.md#roundtableitemsgivenback", "Check this region's disks. The log gives the time and the table.")
	ConflictRecordsDropped = define("conflict_records_dropped", notice, local, "troubleshooting.md#roundtableconflictrecordsdropped", "Raise the limit of the conflict log.")
	Evacuated              = define("evacuated", warning, local, "regions/failover.md#planned-failover", "Run roundtable region evacuate to confirm that other regions have its writes, or roundtable region resume to end it.")
	TakenOver              = define("taken_over", warning, local, "regions/global-endpoint.md#when-a-region-is-lost", "The region gets its clients back a minute after it has returned and caught up. Then check roundtable conflicts, and roundtable replication outage.")
	RegionClocksDisagree   = define("region_clocks_disagree", warning, local, "troubleshooting.md#roundtableregionclocksdisagree", "Fix NTP in both regions.")
	TTLSuspended           = define("ttl_suspended", warning, local, "troubleshooting.md#roundtablettlsuspended", "Fix NTP, or the links to the other regions.")
	FutureVersions         = define("future_versions", critical, local, "troubleshooting.md#roundtablefutureversions", "Correct the clocks, then run roundtable replication reset-versions on each table.")
	TableMoveStalled       = define("table_move_stalled", warning, local, "regions/strong-tables.md#delete-replicas", "Fix the cause that DescribeTable gives, and keep the other regions running until the move has finished.")
	ConversionRolledBack   = define("conversion_rolled_back", notice, local, "regions/strong-tables.md#create", "Fix the cause, and convert the table again.")
)

// Backups, jobs and destinations.
var (
	ObjectStoreFailing       = define("object_store_failing", warning, local, "troubleshooting.md#roundtableobjectstorefailing", "Repair the store, or the node's access to it.")
	ObjectStoreMissing       = define("object_store_missing", warning, clusterWide, "operate/object-store.md", "Set --object-store on every node.")
	BackupUnusable           = define("backup_unusable", critical, local, "recover/damaged-backups.md", "Put the lost objects back, or take a new backup and delete the damaged one.")
	BackupsUnreported        = define("backups_unreported", warning, clusterWide, "operate/backups.md#verification", "Check again in a minute.")
	BackupMissed             = define("backup_missed", warning, local, "operate/backup-plans.md#missed-backups", "Run roundtable jobs, and check the object store.")
	ArchiveIncomplete        = define("archive_incomplete", notice, local, "operate/backups.md#verification", "Put the lost objects back if you need the times that depend on them.")
	BackupMaintenanceFailing = define("backup_maintenance_failing", warning, local, "troubleshooting.md#roundtablearchivemaintenancefailing", "Check that the nodes may list, read and delete objects.")
	MoveUnconfirmed          = define("move_unconfirmed", warning, local, "recover/copied-disks.md#confirm-a-move", "Stop or detach every copy. Then run roundtable backup confirm-move, for the original only.")
	ResourceBackupFailing    = define("resource_backup_failing", warning, local, "troubleshooting.md#roundtableresourcebackupfailing", "Read the log of the catalog's leader.")
	PITRBehind               = define("pitr_behind", critical, local, "troubleshooting.md#roundtablepitrbehind", "Fix the cause before the backlog overflows. It is usually the object store.")
	PITRUnreported           = define("pitr_unreported", warning, clusterWide, "operate/monitoring.md#backups-and-jobs", "Check again once the catalog has a leader.")
	PITRInterrupted          = define("pitr_interrupted", critical, local, "troubleshooting.md#roundtablepitrgap", "Keep the object store available until a new snapshot is complete.")
	PITRGap                  = define("pitr_gap", notice, local, "troubleshooting.md#roundtablepitrgap", "Restore to a time before or after the gap.")
	JobRetrying              = define("job_retrying", warning, local, "troubleshooting.md#roundtablejobstuck", "Run roundtable jobs for the error.")
	JobFailed                = define("job_failed", notice, local, "troubleshooting.md#roundtablejobfailed", "Run roundtable jobs for the error, fix its cause and repeat the request.")
	DestinationFailing       = define("destination_failing", warning, local, "troubleshooting.md#streams-and-destinations", "Read the nodes' logs for the error.")
	DestinationBehind        = define("destination_behind", warning, local, "troubleshooting.md#streams-and-destinations", "Check the destination's capacity, and the nodes' logs.")
)

// MaxLag is the lag beyond which a replica or a partitioned index is a problem.
const MaxLag = time.Minute
