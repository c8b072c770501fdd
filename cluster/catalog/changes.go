package catalog

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
)

// Changes is what a loop that wakes at every change of the catalog has to look at again.
type Changes struct {
	// All is set if anything may be affected. The lists are then empty.
	All bool
	// Groups is the groups whose records were written or deleted, in order.
	Groups []cluster.GroupID
	// Tables is the user tables whose records, settings or policies were written.
	Tables []*Table
}

// ChangesSince compares s with an earlier state, at a cost that is proportional to the difference.
// The result is All if old is nil or of the same revision, which is how a loop asks for a full scan.
func (s *State) ChangesSince(old *State) Changes {
	if old == nil || old.Revision == 0 || old.Revision >= s.Revision {
		return Changes{All: true}
	}
	var c Changes
	for key := range s.records.changedSince(old.records) {
		switch kind, name := splitKey(key); kind {
		case headKey:
		case groupPrefix:
			id, _ := groupOfKey(name) // a state has only valid keys
			c.Groups = append(c.Groups, id)
		case tablePrefix, settingsPrefix, policiesPrefix:
			if t := s.Tables[name]; t == nil {
				return Changes{All: true}
			} else if !slices.Contains(c.Tables, t) {
				c.Tables = append(c.Tables, t)
			}
		default:
			return Changes{All: true}
		}
	}
	slices.Sort(c.Groups)
	return c
}

// With returns c with further groups.
func (c Changes) With(groups []cluster.GroupID) Changes {
	if !c.All && len(groups) > 0 {
		c.Groups = slices.Concat(c.Groups, groups)
		slices.Sort(c.Groups)
		c.Groups = slices.Compact(c.Groups)
	}
	return c
}

// WithTablePartitions returns c with the groups of its tables.
func (c Changes) WithTablePartitions() Changes {
	var groups []cluster.GroupID
	for _, t := range c.Tables {
		for _, p := range t.AllPartitions() {
			groups = append(groups, p.Group)
		}
	}
	return c.With(groups)
}

// AffectedPeers returns a node's peers of the changed groups, given the functions that list all
// its peers and find one.
func AffectedPeers[P any](c Changes, all func() []P, find func(cluster.GroupID) (P, bool)) (peers []P) {
	if c.All {
		return all()
	}
	for _, id := range c.Groups {
		if peer, ok := find(id); ok {
			peers = append(peers, peer)
		}
	}
	return peers
}

// AffectedPartitions returns the part of s.Groups that has changed. It must not be modified.
func (s *State) AffectedPartitions(c Changes) map[cluster.GroupID]*Partition {
	if c.All {
		return s.Groups
	}
	affected := map[cluster.GroupID]*Partition{}
	for _, id := range c.Groups {
		if p := s.Groups[id]; p != nil {
			affected[id] = p
		}
	}
	return affected
}
