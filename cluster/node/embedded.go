package node

import (
	"slices"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
)

// minCacheFraction is how far caches and write buffers may shrink.
const minCacheFraction = 1.0 / 8

// Share fits this node and the embedded nodes of its process into this node's memory budget, by
// shrinking all caches and write buffers in proportion. It also makes each node leave disk space
// for the others' compactions. It returns the bytes of memory that do not fit. Without embedded
// nodes it restores the full budget.
func (n *Node) Share(embedded []*Node) (excess int64) {
	s := n.sharing.Load()
	s.mu.Lock()
	s.embedded = slices.Clone(embedded)
	for _, m := range embedded {
		m.sharing.Store(s)
	}
	s.mu.Unlock()
	return s.divide()
}

// sharing is a node and its embedded nodes.
type sharing struct {
	regional *Node

	mu       sync.Mutex
	embedded []*Node
}

// processNodes returns the regional node of this node's process, followed by the embedded ones.
func (n *Node) processNodes() []*Node {
	s := n.sharing.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]*Node{s.regional}, s.embedded...)
}

// otherPeers counts the peers that are assigned to the other nodes of this node's process.
func (n *Node) otherPeers() (count int) {
	for _, m := range n.processNodes() {
		if m != n {
			count += placement.AssignedPeers(m.catalog.State(), m.ID())
		}
	}
	return count
}

// divide sizes the caches and write buffers by the memory that vector indexes leave them.
func (s *sharing) divide() (excess int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := append([]*Node{s.regional}, s.embedded...)
	var budget, fixed, elastic, reserve int64
	for _, m := range all {
		needs := m.engine.Requirements()
		fixed += needs.Fixed
		elastic += needs.Elastic + m.log.CacheBytes()
		reserve += needs.Reserve
		if m == s.regional {
			budget = fixed + elastic
		}
		fixed += m.vectors.Reserved()
	}
	fraction := max(float64(budget-fixed)/float64(elastic), minCacheFraction)
	for _, m := range all {
		m.engine.Share(fraction, reserve-m.engine.Requirements().Reserve)
		m.log.ScaleCache(fraction)
	}
	return max(0, fixed+int64(fraction*float64(elastic))-budget)
}

// neighbour reports whether another node of a multi-region cluster is in this node's region.
func (c *Config) neighbour(id cluster.NodeID) bool {
	return strings.HasSuffix(string(id), "@"+c.Zone)
}
