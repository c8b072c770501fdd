package model

import "strings"

// An action is one step of a run.
type action struct {
	name  string
	kinds kind // the tables that it applies to
	flags flag
	do    func(*run)
}

// isHazard reports whether TestHazardsUnderLoad runs the action.
func (a action) isHazard() bool { return strings.HasPrefix(a.name, "hazard/") }

type flag int

const (
	// frequent actions are drawn four times per seed, the others once.
	frequent flag = 1 << iota
	// slow actions are left out of the default seeds.
	slow
	// rare actions take many minutes. They run once in a long run, or by MODEL_ACTIONS.
	rare
)

var actions = append([]action{
	{"item/put", anyKind, frequent, putItems},
	{"item/update", anyKind, frequent, updateItems},
	{"item/delete", anyKind, frequent, deleteItems},
	{"item/query", anyKind, frequent, queryItems},
	{"item/read", anyKind, 0, readItems},
	{"item/malformed-key", anyKind, 0, malformedKeys},
	{"item/replace-largest", anyKind, 0, replaceLargest},
	{"item/largest-messages", anyKind, slow, largestMessages},

	{"index/backfill", anyKind, 0, backfillIndex},
	{"index/delete", anyKind, 0, deleteIndex},
	{"vector/write", anyKind, 0, writeVectors},
	{"vector/kill", anyKind, slow, searchAfterKill},
	{"stream/toggle", regional | strong, 0, toggleStream},
	{"stream/read", anyKind, 0, readStream},
	{"stream/read-deleted", regional | strong, slow, readDeletedStream},
	{"table/reuse-name", anyKind, slow, reuseName},
	{"ttl/toggle", regional | global, 0, toggleTTL},
	{"replica/replace", global, 0, replaceReplica},
	{"replica/switch", global | strong, frequent, switchRegion},

	{"backup/on-demand", anyKind, 0, restoreBackup},
	{"backup/point-in-time", anyKind, 0, restoreToTime},

	{"bulk/put", anyKind, 0, bulkPut},
	{"bulk/cancel", regional, slow, cancelBulkPut},

	{"fault/kill", anyKind, 0, killNode},
	{"fault/kill-all", anyKind, slow, killAll},
	{"fault/cut-conflicts", global, 0, cutWithConflicts},
	{"fault/cut-minority", strong, 0, cutMinority},

	{"operator/restart", anyKind, 0, restartNode},
	{"operator/drain", anyKind, 0, drainNode},
	{"operator/remove", anyKind, slow, removeNode},
	{"operator/pause", global, 0, pauseReplication},
	{"operator/purge", anyKind, 0, purge},
	{"operator/index-verify", anyKind, 0, verifyIndexes},
	{"operator/replication-verify", global, 0, verifyReplication},

	// TestHazardsUnderLoad runs these, slow or not.
	{"hazard/index-key", anyKind, 0, hugeIndexKey},
	{"hazard/index-backfill", anyKind, 0, hugeIndexKeyBackfill},
	{"hazard/widest-index", anyKind, 0, widestIndexKey},
	{"hazard/huge-transaction", regional | global, slow, hugeTransaction},
	{"hazard/reused-value", anyKind, 0, reusedValue},
	{"hazard/projected-name", anyKind, 0, hugeProjectedName},
	{"hazard/repeated-copies", regional | global, slow, repeatedCopies},
	{"hazard/read-absent", regional | global, 0, readAbsent},
	{"hazard/replica-backlog", global, slow, deleteReplicaWithBacklog},
	{"hazard/ttl-backlog", regional | global, slow, disableTTLWithBacklog},
	{"hazard/many-tables", global, rare, manyTables},
	{"hazard/list-append", anyKind, 0, repeatedListAppend},
	{"hazard/large-conflict", global, slow, largeConflict},
	{"hazard/large-lock", regional | global, slow, largeLock},
	{"hazard/many-sets", anyKind, 0, manySets},
}, each(boundaries, boundary.action)...)
