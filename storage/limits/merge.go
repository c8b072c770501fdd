package limits

// Attribute-level merge. These are rules of apply from cluster version 10 on.
const (
	// MaxCounters is how many counters a table may declare.
	MaxCounters = 32
	// MaxWrittenMetadataBytes bounds an item's merge metadata after a client's write.
	MaxWrittenMetadataBytes = 32 << 10
	// MaxMetadataBytes bounds it after a merge, without the item that an expired state keeps.
	MaxMetadataBytes = 8 * MaxWrittenMetadataBytes
	// MaxStateBytes bounds an encoded item and its merge metadata together.
	MaxStateBytes = MaxItemBytes + 2*MaxWrittenMetadataBytes
	// MaxMergedItemSize bounds a merged item. Its encoding must also fit MaxItemBytes.
	MaxMergedItemSize = 5 * MaxItemSize
	// MaxConflictNamesBytes bounds the attribute names in a conflict record.
	MaxConflictNamesBytes = MaxWrittenMetadataBytes
)

// An item, lock or conflict record fits the engine with these additions. A negative difference does not compile.
const _ uint = MaxEngineValueBytes - (max(MaxItemRecordBytes, MaxLockRecordBytes, MaxConflictRecordBytes) + MaxMetadataBytes)
