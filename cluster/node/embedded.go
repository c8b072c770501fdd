package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// EmbeddedDir is the subdirectory that holds the data directories of embedded nodes.
const EmbeddedDir = "unions"

// IsRemoved reports whether an error from Start or Config.Fatal says that the cluster has
// removed or replaced this node's disk. The handshake carries a refusal only as text.
func IsRemoved(err error) bool {
	return storage.KindOf(err) == storage.Validation &&
		(strings.Contains(err.Error(), " was removed from region ") || strings.Contains(err.Error(), " was taken for lost, "))
}

// wasMember reports whether a node has left the cluster.
func wasMember(s *catalog.State, id cluster.NodeID) bool {
	for _, d := range s.Departures {
		if d.Node == id && d.Done {
			return true
		}
	}
	return false
}

// rotateEmbedded moves all embedded directories to the newest key. The operator may discard the
// old key once the host node has opened, and embedded nodes open later or not at all.
func rotateEmbedded(c *Config) error {
	root := filepath.Join(c.Dir, EmbeddedDir)
	entries, err := os.ReadDir(root)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		path := filepath.Join(root, entry.Name(), encryptionFile)
		text, err := os.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) || entry.Type().IsRegular() {
			continue
		}
		var fresh []byte
		if err == nil {
			_, fresh, err = seal.Unlock(text, c.Keys)
		}
		if err != nil { // regional tables do not depend on it
			c.Logger.Error("failed to unlock the directory of an embedded node; keep the old keys", "path", path, "error", err)
		} else if fresh != nil {
			if err := replaceFile(path, fresh); err != nil {
				return err
			}
		}
	}
	return nil
}

// minCacheFraction is how far caches and write buffers may shrink.
const minCacheFraction = 1.0 / 8

// Share fits this node and the embedded nodes of its process into this node's memory budget, by
// shrinking all caches and write buffers in proportion. It also makes each node leave disk space
// for the others' compactions. It returns the bytes of memory that do not fit. Without embedded
// nodes it restores the full budget.
func (n *Node) Share(embedded []*Node) (excess int64) {
	all := append([]*Node{n}, embedded...)
	var budget, fixed, elastic, reserve int64
	for _, m := range all {
		needs := m.engine.Needs()
		fixed += needs.Fixed
		elastic += needs.Elastic + m.log.CacheBytes()
		reserve += needs.Reserve
		if m == n {
			budget = fixed + elastic
		}
	}
	fraction := max(float64(budget-fixed)/float64(elastic), minCacheFraction)
	for _, m := range all {
		m.engine.Share(fraction, reserve-m.engine.Needs().Reserve)
		m.log.ScaleCache(fraction)
	}
	return max(0, fixed+int64(fraction*float64(elastic))-budget)
}
