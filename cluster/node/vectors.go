package node

import "time"

// VectorStats describes the vector indexes that a node keeps of its own peers.
type VectorStats struct {
	Indexes []VectorIndexStats
	// CacheBytes is the memory that they use, and CacheLimit the most that they may.
	CacheBytes, CacheLimit int64
}

// VectorIndexStats describes a node's share of one vector index.
type VectorIndexStats struct {
	// TableID identifies the table, and Index is the name of the index.
	TableID, Index string
	// Entries is the number of vectors, and StoredBytes what they take in the node's store.
	Entries, StoredBytes int64
	// Queued is the number of changed items that are waiting to be indexed.
	Queued int
	// Lag is the age of the oldest change that searches may miss. A first backfill does not count.
	Lag time.Duration
	// Partitions is the number of the node's peers of the table. Rebuilding is how many of them are
	// being backfilled or compared with the index.
	Partitions, Rebuilding int
}

// VectorStats reads only memory.
func (n *Node) VectorStats() VectorStats { return VectorStats{} }
