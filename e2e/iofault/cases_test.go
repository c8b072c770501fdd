package iofault

// fixedCases are the gate's cases, by phase. The number of operations at a site varies with the
// schedule, so list only operations that every run has: the first, or one well before the last.
var fixedCases = map[string][]string{
	"bootstrap-plain": {
		"allocate-log-1-EIO-once", "open-state-3-EIO-persistent", "open-MANIFEST-2-EMFILE-once", "sync-node.json.new-3-EIO-once",
	},
	"bootstrap-encrypted": {
		"sync-state-1-EMFILE-once", "sync-state-5-ENOSPC-once", "sync-node.json.new-3-ENOSPC-once",
		"write-node.json.new-3-EIO-once", "open-logdir-1-EIO-once",
	},
	"memtable-plain":       {"statfs-state-1-EIO-once", "open-CHECKPOINT.new-1-ENOSPC-once"},
	"compaction-plain":     {"open-CHECKPOINT.new-1-EIO-once"},
	"compaction-encrypted": {"write-log-2-EIO-once"},
	"reclaim-plain": {
		"rename-NEW-MANIFEST-1-EMFILE-once", "open-mem-1-ENOSPC-once", "sync-mem-3-EIO-persistent",
		"sync-sst-1-EIO-once", "stat-mem-1-EIO-once",
	},
	"wal-encrypted":   {"write-log-3-ENOSPC-once"},
	"scrub-plain":     {"read-values-5-EIO-once"},
	"scrub-encrypted": {"open-sst-1-ENOSPC-once"},
	"shutdown-plain":  {"open-state-2-EMFILE-once", "rename-CHECKPOINT.new-1-EMFILE-once"},
	"restart-plain": {
		"open-node.json-1-EMFILE-persistent", "stat-KEYREGISTRY-1-EIO-persistent", "open-logdir-2-EMFILE-persistent",
		"open-sst-2-EIO-persistent", "read-KEYREGISTRY-2-EMFILE-once",
	},
	"restart-encrypted": {
		"open-log-3-ENOSPC-persistent", "read-identity-1-EIO-persistent", "mmap-mem-1-EIO-once",
		"read-sst-2-EMFILE-persistent", "write-log-2-EIO-once", "read-log-5-EMFILE-persistent",
	},
	"install-plain": {
		"sync-vlog-1-ENOSPC-persistent", "sync-state-10-EMFILE-persistent", "sync-sst-1-EIO-persistent", "truncate-sst-1-EMFILE-persistent",
	},
	"install-encrypted": {
		"truncate-sst-1-ENOSPC-persistent", "read-values-1-EMFILE-persistent", "unlink-sst-1-EIO-persistent", "sync-values-1-ENOSPC-persistent",
	},
	"send-encrypted": {"write-log-1-EMFILE-once"},
}
