package catalog

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
)

// GCProgress is one member's progress in the tombstone GC rounds, by which the regions of a replica set find out which
// deletions all of them have received (package globaltable, gc_rounds.go). Only the member itself changes it.
type GCProgress struct {
	// ReplicaSetID is the Global.ReplicaSetID of the replica set that agreed on the rounds.
	ReplicaSetID string `json:"set,omitempty"`
	// Base is the round number from which the member proposed to count.
	Base uint64 `json:"base,omitempty"`
	// Began is the round that the member's partitions must begin. Done is the latest round such that all their
	// changes from before it have reached all other members. Neither decreases.
	Began uint64 `json:"began,omitempty"`
	Done  uint64 `json:"done,omitempty"`
	// After is a round that the partitions have already begun. A partition that has not was rolled back to an
	// earlier copy.
	After uint64 `json:"after,omitempty"`
}

// Newer reports whether t is a later state of a member than u.
func (t GCProgress) Newer(u GCProgress) bool {
	return t.Began > u.Began || t.Began == u.Began && t.Done > u.Done
}

// ReplicaSetID returns an identifier of the replica set. It changes whenever the membership does.
func (g *Global) ReplicaSetID() string {
	h := sha256.New()
	for _, region := range slices.Sorted(maps.Keys(g.Members)) {
		m := g.Members[region]
		fmt.Fprintf(h, "%s %v %t\n", region, m.Version, m.Present)
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}
