package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/vector"
)

// vectorEighths is how many eighths of the engine's budget vector indexes may take. The engine's
// caches and write buffers, and the log's cache, shrink by as much.
const vectorEighths = 3

// openVectors precedes the groups, so that it sees every entry that they apply.
func (n assembler) openVectors() (err error) {
	needs := n.engine.Requirements()
	n.vectors, err = vector.Open(vector.Options{
		Region:      n.config.Region,
		Engine:      n.engine,
		MemoryBytes: (needs.Fixed + needs.Elastic) / 8 * vectorEighths,
		Resized:     func() { n.sharing.Load().divide() },
		Peer:        n.Peer,
		AwaitWrites: n.config.SearchAwaitsWrites,
		Budget:      n.BackgroundBudget(),
		Stopping:    n.ctx,
		Logger:      n.logger,
	})
	return err
}

func (n assembler) wireVectors() {
	n.vectorClient = &vector.Client{Self: n.config.ID, Local: n.vectors, Transport: n.transport, Up: n.discovery.Up}
	if n.config.Lent {
		n.vectorClient.Near = n.config.neighbour
	}
	n.router.UseVectors(n.vectorClient)
	n.vectors.UseResponder(n.Dispatcher.Responder())
	n.transport.HandleContext(transport.VectorSearch, n.vectors.ServeSearch)
	vector.StatusMethod.Handle(n.transport, n.vectors.ServeStatus)
}

// VectorsBuilt returns a check that searches find all items that a table had when it was first checked. The
// check must be used from one goroutine.
func (n *Node) VectorsBuilt() func(context.Context, *catalog.Table) bool {
	return (&vector.Activation{Client: n.vectorClient}).Ready
}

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
	// Upgrading says that some entries have the short labels of an older release. They slow down searches
	// with other operators than = and IN.
	Upgrading bool
	// Undercached says that recent searches have read much of the index from the store, because the cache is full.
	Undercached bool
}

// VectorStats reads only memory. It lists the indexes in order of table ID and name.
func (n *Node) VectorStats() VectorStats {
	var stats VectorStats
	stats.CacheBytes, stats.CacheLimit = n.vectors.CacheBytes()
	for _, x := range n.vectors.Stats() {
		stats.Indexes = append(stats.Indexes, VectorIndexStats(x))
	}
	slices.SortFunc(stats.Indexes, func(a, b VectorIndexStats) int {
		return cmp.Or(cmp.Compare(a.TableID, b.TableID), cmp.Compare(a.Index, b.Index))
	})
	return stats
}
