package catalog

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
)

// Turn is how far a member of a replica set is with the turns by which regions find out
// which deletions all of them have (package globaltable, gc_rounds.go). Only the member itself
// changes it.
type Turn struct {
	// Set is the replica set that the turns were agreed on by: Global.Set.
	Set string `json:"set,omitempty"`
	// Base is what the member proposed to count from.
	Base uint64 `json:"base,omitempty"`
	// Began is the turn that the member's partitions are to begin, and Done the last
	// before which all that they had changed has reached all others. Neither falls.
	Began uint64 `json:"began,omitempty"`
	Done  uint64 `json:"done,omitempty"`
	// After is the turn that the partitions have begun before. One that has not was put
	// back to an earlier copy.
	After uint64 `json:"after,omitempty"`
}

// Newer reports whether a member was at t after it was at u.
func (t Turn) Newer(u Turn) bool {
	return t.Began > u.Began || t.Began == u.Began && t.Done > u.Done
}

// Set names a replica set: any change of its members gives it another name.
func (g *Global) Set() string {
	h := sha256.New()
	for _, region := range slices.Sorted(maps.Keys(g.Members)) {
		m := g.Members[region]
		fmt.Fprintf(h, "%s %v %t\n", region, m.Version, m.Present)
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}
