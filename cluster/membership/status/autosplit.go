package status

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// AutoSplit is what automatic splits have found. Only the leader of the catalog reports it. The
// lists are cut short, and the counts are not.
type AutoSplit struct {
	HotKeys        []HotKey    `json:"hotKeys,omitempty"`
	HotKeyCount    int         `json:"hotKeyCount,omitempty"`
	Oversized      []Oversized `json:"oversized,omitempty"`
	OversizedCount int         `json:"oversizedCount,omitempty"`
}

// HotKey is a key that has most of the load of a saturated or throttled partition.
type HotKey struct {
	Table string          `json:"table"`
	Group cluster.GroupID `json:"group"`
	// Hash is that of the partition key, in hexadecimal. The key itself is user data.
	Hash string `json:"hash"`
	// Share is the key's part of the partition's load, up to 1.
	Share  float64             `json:"share"`
	Reason catalog.SplitReason `json:"reason"`
	// Isolated is set once the key has a partition of its own.
	Isolated bool `json:"isolated"`
}

// Oversized is a partition above the size limit.
type Oversized struct {
	Table string          `json:"table"`
	Group cluster.GroupID `json:"group"`
	// Bytes counts items and index entries.
	Bytes int64 `json:"bytes"`
	// Waiting is why no split was started.
	Waiting string `json:"waiting,omitempty"`
}
