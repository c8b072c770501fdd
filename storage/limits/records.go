package limits

// Fields of a command that Roundtable fills in itself. Every release stays far
// below these limits, so apply enforces them at every cluster version.
const (
	// MaxLabelBytes bounds a transaction's token and digest, a table's ID and a
	// region's name.
	MaxLabelBytes = 8 << 10
	// MaxVersionVectorBytes bounds the versions that a replicated write has seen.
	MaxVersionVectorBytes = 64 << 10
	// MaxParticipantsBytes bounds the item locations in a commit record.
	MaxParticipantsBytes = MaxTransactItems * (MaxLabelBytes + MaxKeyBytes)
	// MaxSettingsBytes bounds the encoded settings of a partition.
	MaxSettingsBytes = 1 << 20
	// MaxRetainedStreams is how many streams a partition remembers.
	MaxRetainedStreams = 1 << 16
)

// Records in the storage engine.
const (
	// MaxEngineKeyBytes bounds the key of any record. It decides which index entries
	// exist below cluster version 7, so it cannot change.
	MaxEngineKeyBytes = 16 << 10
	// MaxItemRecordBytes bounds an item with its version and its version vector, to
	// which a local write adds one version.
	MaxItemRecordBytes = MaxItemBytes + 2*MaxLabelBytes + MaxVersionVectorBytes + headerBytes
	// MaxLockRecordBytes bounds a pending item with the location of the primary lock.
	MaxLockRecordBytes = MaxItemBytes + MaxLabelBytes + MaxKeyBytes + headerBytes
	// MaxCommitRecordBytes bounds the commit record of a two-phase transaction.
	MaxCommitRecordBytes = MaxParticipantsBytes + headerBytes
	// MaxConflictRecordBytes bounds a losing item with its key and both versions.
	MaxConflictRecordBytes = MaxItemBytes + 2*MaxLabelBytes + MaxKeyBytes + headerBytes
	// MaxStreamRecordBytes bounds one part of a stream record: its key or one image.
	MaxStreamRecordBytes = max(MaxItemBytes, MaxKeyBytes+headerBytes)
	// MaxChangeRecordBytes bounds a record of the change log, which ends with the
	// change that takes it past 12 KiB.
	MaxChangeRecordBytes = 12<<10 + MaxKeyBytes + 2*MaxLabelBytes + headerBytes
	// MaxSessionResultBytes bounds a result that is kept to answer a retry.
	MaxSessionResultBytes = 1 << 20
	// SessionRecordBytes ends a record of such results. The last one may cross it.
	SessionRecordBytes = 256 << 10
	// MaxSessionRecordBytes bounds that record.
	MaxSessionRecordBytes = SessionRecordBytes + MaxSessionResultBytes + headerBytes
	// MaxMetaRecordBytes bounds a partition's metadata: settings, which may be merged
	// from two commands, 40 bytes per stream, and key range, membership and counts.
	MaxMetaRecordBytes = 2*MaxSettingsBytes + 40*MaxRetainedStreams + 256<<10
	// MaxEngineValueBytes bounds the value of any record.
	MaxEngineValueBytes = max(MaxItemRecordBytes, MaxLockRecordBytes, MaxCommitRecordBytes, MaxConflictRecordBytes,
		MaxStreamRecordBytes, MaxChangeRecordBytes, MaxSessionRecordBytes, MaxMetaRecordBytes)
	// MaxSnapshotChunkBytes bounds a chunk of a snapshot. A large record travels alone.
	MaxSnapshotChunkBytes = MaxEngineKeyBytes + MaxEngineValueBytes + headerBytes
)

// The evaluation budget. Work is counted as expr.Work counts it. All but PageWork
// are rules of apply from cluster version 7 on.
const (
	// MaxConditionWork bounds a condition or filter on one item. An expression of
	// MaxExpressionSize stays below it; the legacy parameters have no length limit.
	MaxConditionWork = 4 << 30
	// MaxTransactWork bounds the evaluation of a transaction. It is enough to check
	// and update MaxTransactSize of the items that are most expensive to decode.
	MaxTransactWork = 1024 * MaxTransactSize
	// MaxTransactReadBytes bounds the stored items that a transaction touches.
	MaxTransactReadBytes = max(Expansion*MaxTransactSize, MaxTransactItems*MaxItemSize) * 3 / 2
	// EntryWork ends a log entry: its remaining commands are deferred to a later one.
	EntryWork = 256 << 20
	// EntryDataBytes ends a log entry in the same way, by the bytes read and written.
	EntryDataBytes = 16 << 20
	// PageWork ends a page whose filter is expensive.
	PageWork = 512 << 20
)

// A negative difference does not compile.
const (
	_ uint = MaxEngineKeyBytes - (MaxKeyBytes + keySlack)
	_ uint = MaxEngineKeyBytes - (MaxLabelBytes + keySlack)
	_ uint = LegacyMessageBytes - MaxSnapshotChunkBytes
	// In a strong table, a lock also has the other items, the token and the digest of its transaction.
	_ uint = MaxEngineValueBytes - (MaxLockRecordBytes + MaxCommitRecordBytes + 2*MaxLabelBytes)
)
