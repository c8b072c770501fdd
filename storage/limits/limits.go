// Package limits defines the maximum sizes of items, keys, expressions, requests and stored records.
// It holds the limits of DynamoDB's API and derives from them what each layer below must accept, so
// that a request that the API admits fits everywhere it is stored or sent.
//
// A name that ends in Size counts bytes by DynamoDB's rules. A name that ends in Bytes counts bytes
// of an encoding. A Legacy limit applies to nodes and regions below cluster version 7.
//
// The package imports nothing of Roundtable.
package limits

// Limits of DynamoDB's API.
const (
	// MaxRequestBytes bounds the JSON body of a request.
	MaxRequestBytes = 16 << 20
	// MaxItemSize bounds an item, names and values together.
	MaxItemSize = 400 << 10
	// MaxNameSize bounds the name of an attribute.
	MaxNameSize = 65535
	// MaxKeyNameSize bounds the name of a key attribute.
	MaxKeyNameSize = 255
	// MaxPartitionKeySize bounds the partition key of a table or an index.
	MaxPartitionKeySize = 2048
	// MaxSortKeySize bounds the sort key of a table or an index.
	MaxSortKeySize = 1024
	// MaxKeyAttributes is how many attributes an index's partition key may consist
	// of, and likewise its sort key.
	MaxKeyAttributes = 4
	// MaxExpressionSize bounds the text of an expression.
	MaxExpressionSize = 4096
	// MaxStatementSize bounds the text of a PartiQL statement.
	MaxStatementSize = 8192
	// MaxBindingsSize bounds ExpressionAttributeNames and ExpressionAttributeValues
	// together.
	MaxBindingsSize = 2 << 20
	// MaxTransactItems is how many items a transaction may read or write.
	MaxTransactItems = 100
	// MaxTransactSize bounds the data of a transaction.
	MaxTransactSize = 4 << 20
	// MaxPageSize ends a page of Query, Scan or GetRecords. The last item may cross it.
	MaxPageSize = 1 << 20
	// MaxBatchGetSize bounds the items that BatchGetItem returns.
	MaxBatchGetSize = 16 << 20
)

// Encoded items and keys.
const (
	// Expansion is the most encoded bytes per byte that DynamoDB counts. The worst
	// case is a list element that is a set of one empty string: it counts 1 and takes 6.
	Expansion = 6
	// itemSlack covers the version byte and the at most 256 top-level attributes with
	// one-byte names, each of which can take 2 bytes more than Expansion allows.
	itemSlack = 1 << 10
	// MaxItemBytes bounds the encoding of any item of at most MaxItemSize.
	MaxItemBytes = Expansion*MaxItemSize + itemSlack
	// LegacyItemBytes is the largest encoded item that a log entry below cluster
	// version 7 can store.
	LegacyItemBytes = 1<<20 - 1 - 1024

	// keySlack covers a key's hash or index prefix and its attributes' terminators.
	keySlack = 64
	// MaxTableKeyBytes bounds an encoded primary key. Escaping doubles a NUL byte.
	MaxTableKeyBytes = 2*(MaxPartitionKeySize+MaxSortKeySize) + keySlack
	// MaxKeyItemBytes bounds a primary key that is encoded as an item.
	MaxKeyItemBytes = MaxPartitionKeySize + MaxSortKeySize + 2*MaxKeyNameSize + keySlack
	// MaxIndexKeyBytes bounds the key of an index entry, which is the index key
	// followed by the primary key.
	MaxIndexKeyBytes = 2 * MaxTableKeyBytes
	// MaxKeyBytes is the longest key that a command may name. It is a rule of apply
	// and cannot change within a cluster version.
	MaxKeyBytes = 15 << 10
)

// Commands and log entries.
const (
	// MaxTreeBytes bounds the encoded expressions of one operation, apart from the
	// names and values bound to them. A byte of text becomes at most three.
	MaxTreeBytes = 3 * max(2*MaxExpressionSize, MaxStatementSize)
	// MaxPayloadBytes bounds the encoded items, names and values of one request, each
	// counted once. An encoding is no longer than the mean of a value's JSON and its size.
	MaxPayloadBytes = (MaxRequestBytes + MaxTransactSize) / 2
	// headerBytes covers the fixed fields of an operation, result or record.
	headerBytes = 1 << 10
	// MaxCommandBytes bounds a command, or a read that is sent to another node. The
	// worst case is a transaction within one partition.
	MaxCommandBytes = MaxPayloadBytes + MaxTransactItems*(MaxTableKeyBytes+MaxTreeBytes+headerBytes)
	// MaxEntryBytes bounds a Raft entry: commands of MaxCommandBytes in total, their
	// lengths, and what the leader has looked up for them.
	MaxEntryBytes = MaxCommandBytes + 1<<20
	// LegacyEntryBytes bounds an entry that an earlier release may have left in a log.
	// Only the length of the proposal queue limited those.
	LegacyEntryBytes = 64<<20 + headerBytes
)

// Messages between the nodes of a region.
const (
	// MaxReplyBytes bounds the reply to a call. The worst case is a transactional read.
	MaxReplyBytes = Expansion*MaxTransactSize + MaxTransactItems*(itemSlack+headerBytes)
	// maxRecordsBytes bounds a page of stream or conflict records. It ends at MaxPageSize
	// of encoded keys and images, and the last record can have two images.
	maxRecordsBytes = 2*MaxPageSize + 2*MaxItemBytes
	// MaxMessageBytes bounds a call or a reply.
	MaxMessageBytes = max(MaxEntryBytes, LegacyEntryBytes, MaxReplyBytes) + 64<<10
	// LegacyMessageBytes is the largest message that nodes of every release accept.
	LegacyMessageBytes = 15 << 20
	// MaxFrameBytes bounds a frame, in which small messages may precede the largest.
	MaxFrameBytes = MaxMessageBytes + 1<<20
)

// Messages between regions. Regions of every release have the same two maximums.
const (
	// ReplicationBatchBytes ends a replication or repair batch. The last item may cross it.
	ReplicationBatchBytes = 256 << 10
	// ReplicationBatchItems is how many items and tombstones a sender reads for a batch.
	ReplicationBatchItems = 1024
	// worstBatchBytes is reached by a backfill, which counts items by their size and does
	// not count tombstones. Each state has a version, with a region's name.
	worstBatchBytes = Expansion*ReplicationBatchBytes + MaxStateBytes + ReplicationBatchItems*(MaxKeyItemBytes+headerBytes/2)
	// MaxReplicationBatchBytes bounds the uncompressed items of a batch.
	MaxReplicationBatchBytes = 8 << 20
	// MaxRegionMessageBytes bounds any message between regions.
	MaxRegionMessageBytes = 16 << 20
)

// The limits that earlier releases fixed must hold the derived ones. A negative
// difference does not compile.
const (
	_ uint = MaxKeyBytes - MaxIndexKeyBytes
	_ uint = LegacyMessageBytes - (MaxEntryBytes + headerBytes)
	_ uint = MaxReplicationBatchBytes - worstBatchBytes
	_ uint = min(LegacyMessageBytes, MaxRegionMessageBytes) - maxRecordsBytes
	_ uint = MaxRegionMessageBytes - 2*MaxReplicationBatchBytes
)
