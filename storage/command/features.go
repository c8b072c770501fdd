package command

// Each constant below is the cluster version that introduced a feature. A gate uses the name of its
// feature instead of an ordinal, so that a search finds the gates of one feature. A released value
// never changes. Up to MinVersion, only the features that stored data depends on are left.
// docs/design/formats.md describes the stored formats of each version.

// Cluster version 2.
const (
	// VersionWallTime adds the leader's wall time to entries, and so gives each partition a clock.
	VersionWallTime = V2
	// VersionLongKeys raises the limit of an encoded key to MaxKeySize.
	VersionLongKeys = V2
	// VersionBatchedChanges stores the changes of an entry together in the change log.
	VersionBatchedChanges = V2
	// VersionTombstoneRemoval adds Forget, which removes a tombstone.
	VersionTombstoneRemoval = V2
)

// Cluster version 3.
const (
	// VersionTableSettings adds Configure, which gives a partition its indexes, stream and TTL attribute.
	VersionTableSettings = V3
	// VersionTransactions adds transactions across partitions, and idempotency tokens.
	VersionTransactions = V3
)

// Cluster version 4.
const (
	// VersionIndexCounts adds index projections to the settings, and counts the items of each index.
	VersionIndexCounts = V4
)

// Cluster version 5.
const (
	// VersionCollectionSizes tracks and limits the size of item collections.
	VersionCollectionSizes = V5
)

// Cluster version 6.
const (
	// VersionTombstoneGC collects the tombstones of global tables in rounds.
	VersionTombstoneGC = V6
	// VersionConflictRecords detects and records concurrent writes in different regions.
	VersionConflictRecords = V6
	// VersionCustomRetention lets a table set the retention of its stream and conflict records.
	VersionCustomRetention = V6
)

// Cluster version 7.
const (
	// VersionSizeBudget bounds the size and the evaluation cost of commands. It also admits every valid
	// request, with larger encoded items and messages, and expressions that store repeated values once.
	VersionSizeBudget = V7
	// VersionIndexKeyLimits enforces DynamoDB's size limits on index keys.
	VersionIndexKeyLimits = V7
	// VersionTrim adds Trim, and makes an entry delete expired records in proportion to those it adds.
	VersionTrim = V7
	// VersionStreamSizes stores the size of each stream record.
	VersionStreamSizes = V7
	// VersionFences adds write fences to partitions.
	VersionFences = V7
	// VersionLargeCatalogRecords lets a catalog record span several items.
	VersionLargeCatalogRecords = V7
)

// Cluster version 8.
const (
	// VersionJournal adds the change journal.
	VersionJournal = V8
	// VersionCommitTimes adds times to the locks and commit records of transactions.
	VersionCommitTimes = V8
	// VersionKeyedTokens stores transaction tokens under an item's key.
	VersionKeyedTokens = V8
	// VersionTableLoading adds Load, with which a restore or an import fills a new table.
	VersionTableLoading = V8
	// VersionSplits adds partition splits, and the closed stream shards that they leave.
	VersionSplits = V8
	// VersionPartitionedIndexes lets a global secondary index have its own partitions.
	VersionPartitionedIndexes = V8
	// VersionIndexUnits lists the index writes in a result, for consumed capacity.
	VersionIndexUnits = V8
	// VersionTriggers adds triggers, and the stream cursors that store their progress.
	VersionTriggers = V8
)

// Cluster version 9.
const (
	// VersionVersionReset adds ResetVersion, and the rules for times that are far in the future.
	VersionVersionReset = V9
	// VersionCompactStreamRecords stores a small stream record as one value.
	VersionCompactStreamRecords = V9
	// VersionStreamOrigins records whether a stream record is of a local or a replicated write.
	VersionStreamOrigins = V9
	// VersionConflictLimit lets a table set its limit of conflict records, and counts the dropped ones.
	VersionConflictLimit = V9
	// VersionEqualConflicts records concurrent writes whose items are equal.
	VersionEqualConflicts = V9
	// VersionReadOnlyFences adds the fences that make a replica read-only for clients.
	VersionReadOnlyFences = V9
	// VersionEvacuation adds the evacuation of a region.
	VersionEvacuation = V9
)

// Cluster version 10.
const (
	// VersionAttributeMerge merges concurrent writes attribute by attribute.
	VersionAttributeMerge = V10
	// VersionVectorIndexes adds vector indexes.
	VersionVectorIndexes = V10
)

// Cluster version 11.
const (
	// VersionRevisedMerge revises the rules and the metadata of attribute-level merge.
	VersionRevisedMerge = V11
	// VersionVectorFilters adds conditions to vector searches, checks the types of filter attributes, and
	// meters vectors as DynamoDB does.
	VersionVectorFilters = V11
	// VersionPutDeadlines adds the Deadline of a Put, which keeps a bulk put from writing after its end.
	VersionPutDeadlines = V11
	// VersionStrongExtensions adds transactions and TTL to strong tables. It adds ImportTokens, and lets locks
	// and their outcomes name the other items of their transaction.
	VersionStrongExtensions = V11
)

// Cluster version 12.
const (
	// VersionCanceledTokens records that a transaction was canceled, so that no earlier request with its token
	// commits afterwards. It adds CancelToken and ReopenToken.
	VersionCanceledTokens = V12
	// VersionPurgeItems empties the partition of a deleted table with one command, PurgeItems.
	VersionPurgeItems = V12
	// VersionExpiredValues adds the value that TTL has acted on to merge metadata, so that a concurrent increment
	// of the TTL attribute brings the item back. It also logs the writes that lose to the expiry of a counter.
	VersionExpiredValues = V12
	// VersionBackfillPositions adds the position of an index or TTL backfill to a partition's settings.
	VersionBackfillPositions = V12
	// VersionNullFilters accepts NULL in the filter attributes of vector indexes, which VersionVectorFilters refuses.
	VersionNullFilters = V12
	// VersionStreamTags adds the tags of streams.
	VersionStreamTags = V12
	// VersionKafka adds Kafka destinations.
	VersionKafka = V12
)

// Cluster version 13.
const (
	// VersionPrincipalIDs binds the users and roles in resource and trust policies to their IDs.
	VersionPrincipalIDs = V13
	// VersionTokenClaims detects the reuse of a transaction's token on other partitions. It adds ClaimToken and RevokeClaim.
	VersionTokenClaims = V13
	// VersionSequenceTimes puts a time into the sequence numbers of stream records, so that a region that is
	// restored from old disks does not use them again.
	VersionSequenceTimes = V13
	// VersionSessionKeys says that all nodes supply aws:TokenIssueTime and the other keys that 1.0.0 treats as absent.
	VersionSessionKeys = V13
	// VersionServiceConditionKeys lets stored policies have the condition keys of services that are served in
	// part, and allow actions that do not exist.
	VersionServiceConditionKeys = V13
	// VersionKafkaSkips stores which oversized records a Kafka destination may leave out.
	VersionKafkaSkips = V13
	// VersionArchiveKeepAlive adds the keep-alive object of a region whose PITR interval is long.
	VersionArchiveKeepAlive = V13
	// VersionIdentityMerge revises how the identity stores of regions merge, so that a merge grants no new access.
	VersionIdentityMerge = V13
	// VersionReplicaProtection shares each replica's policy, deletion protection and point-in-time recovery
	// with the other regions, so that a rebuilt replica gets them back.
	VersionReplicaProtection = V13
	// VersionVectorGaps adds Batch.UnconfirmedSince, and logs a conflict if a restored region replaces a write that it had lost.
	VersionVectorGaps = V13
	// VersionUnconfirmedWrites adds Batch.Start, and keeps the writes of a restored region from counting as deleted.
	VersionUnconfirmedWrites = V13
	// VersionPositions stores the positions of a job's tasks with the items that they write. It adds EndTask and EndJob.
	VersionPositions = V13
	// VersionMissedDeletions tells a rolled-back region which of its items have been deleted since.
	VersionMissedDeletions = V13
	// VersionCompression compresses log entries, SSTables and the value log.
	VersionCompression = V13
	// VersionJournalAttributes adds JournalSetAttributes.
	VersionJournalAttributes = V13
	// VersionClientEpochs lets another region serve a region's clients at the global endpoint. It adds ClientEpoch and its fences.
	VersionClientEpochs = V13
	// VersionAccounts adds member accounts, and the qualified names of their tables.
	VersionAccounts = V13
)
