package process

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service/problem"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

func (r *rules) titleOf(c status.Cluster) string {
	if len(c.Regions) == 0 {
		return "region " + r.s.Region
	}
	return "the strong tables of " + strings.Join(c.Regions, ", ")
}

// checkLeaders reports the groups in which no peer that has responded knows a leader, and those whose
// nodes are all silent.
func (r *rules) checkLeaders(c status.Cluster, joining *problem.Entry) {
	led, members := map[cluster.GroupID]bool{}, map[cluster.NodeID]bool{}
	for _, n := range c.Nodes {
		members[n.ID] = true
		for _, p := range n.Peers {
			led[p.Group] = led[p.Group] || p.Leads || p.Leader != ""
		}
	}
	add := func() *problem.Entry {
		return r.Add(problem.NoLeader, subject{Cluster: c.Name}, "partitions of %s have no leader", r.titleOf(c)).EffectOf(joining)
	}
	if known, held := led[cluster.CatalogGroup]; held && !known {
		add().Detail("the catalog is among them, so tables and nodes cannot be changed")
	}
	others := c.Redundancy.Leaderless.Count // such as the system table and retired parents
	check := func(table string, partitions []regionstatus.PartitionStatus, serving bool) {
		for _, p := range partitions {
			if !slices.ContainsFunc(p.Peers, func(id cluster.NodeID) bool { return members[id] }) {
				continue // group IDs repeat in other clusters
			}
			known, held := led[p.Group]
			if held && !known {
				others--
			}
			if serving && !known && (held || !slices.ContainsFunc(p.Peers, func(id cluster.NodeID) bool { return r.silent[id] == nil })) {
				add().Tables(table)
			}
		}
	}
	// The partitions of a new table or index have not held their first election yet.
	for _, t := range r.s.Tables {
		check(t.Name, t.Partitions, t.Status != catalog.Creating && t.Status != catalog.Deleting)
	}
	for _, x := range r.s.PartitionedIndexes {
		check(x.Table, x.Partitions, x.Phase != catalog.IndexCreating && x.Phase != catalog.IndexDeleting)
	}
	if others > 0 {
		add().Detail(partitionNames(c.Redundancy.Leaderless))
	}
}

func (r *rules) checkRedundancy(c status.Cluster, joining *problem.Entry) {
	found, at, title := c.Redundancy, subject{Cluster: c.Name}, r.titleOf(c)
	anySilent := joining
	for _, n := range c.Nodes {
		anySilent = cmp.Or(anySilent, r.silent[n.ID])
		for _, w := range n.MoveWaits {
			goal := "restore the copies or zones of " + problem.Plural(w.Groups, "partition")
			if w.Node != "" {
				goal = fmt.Sprintf("move %s off node %s", problem.Plural(w.Groups, "partition"), w.Node)
			}
			r.Add(problem.PeerMoveWaiting, subject{Cluster: c.Name, Node: w.Node}, "waiting to %s", goal).Detail(w.Reason).EffectOf(r.silent[w.Node])
		}
	}
	unknown := status.Partitions{Count: found.Unknown.Count + found.Leaderless.Count, First: slices.Concat(found.Unknown.First, found.Leaderless.First)}
	if found.Partitions == 0 || unknown.Count > 0 {
		r.Add(problem.RedundancyUnknown, at, "the redundancy of %s is unknown", title).Detail(found.Unchecked).Detail(partitionNames(unknown)).EffectOf(anySilent)
	}
	if l := found.UnderReplicated; l.Count > 0 {
		r.Add(problem.UnderReplicated, at, "%s in %s", problem.Plural(l.Count, "under-replicated partition"), title).Detail(partitionNames(l)).EffectOf(r.silentVoter(l.First))
	}
	if l := found.Misplaced; l.Count > 0 {
		r.Add(problem.Misplaced, at, "%s in %s", problem.Plural(l.Count, "misplaced partition"), title).Detail(partitionNames(l))
	}
	if len(c.Misplaced) > 0 {
		r.Add(problem.StrongTableMisplaced, at, "the quorum of %s of %s is in one region", problem.Plural(len(c.Misplaced), "partition"), title)
	}
	r.checkCritical(c, "node", found.CriticalNodes)
	r.checkCritical(c, "zone", found.CriticalZones)
}

func (r *rules) checkCritical(c status.Cluster, kind string, all []status.Critical) {
	var names []string
	var partitions []status.Partition
	for _, critical := range all {
		if !critical.Unavoidable {
			names, partitions = append(names, critical.Name), append(partitions, critical.Partitions.First...)
		}
	}
	at := subject{Cluster: c.Name, Kind: kind}
	if kind == "zone" && len(c.Regions) > 0 {
		kind = "region"
	}
	if len(names) > 0 {
		r.Add(problem.SinglePointOfFailure, at, "%s would not survive the loss of one %s", r.titleOf(c), kind).
			Detail("a quorum needs " + problem.Abridge(names, len(names))).EffectOf(cmp.Or(r.silentVoter(partitions), r.brokenLink(partitions)))
	}
}

// silentVoter returns the problem of a node that did not respond, if each partition has a voter on such a node.
func (r *rules) silentVoter(partitions []status.Partition) (cause *problem.Entry) {
	for _, p := range partitions {
		i := slices.IndexFunc(p.Voters, func(id cluster.NodeID) bool { return r.silent[id] != nil })
		if i < 0 {
			return nil
		}
		cause = cmp.Or(cause, r.silent[p.Voters[i]])
	}
	return cause
}

// brokenLink returns the problem of a link, if each partition has voters at both ends of a broken one.
func (r *rules) brokenLink(partitions []status.Partition) (cause *problem.Entry) {
	for _, p := range partitions {
		var found *problem.Entry
		for _, from := range p.Voters {
			for _, to := range p.Voters {
				found = cmp.Or(found, r.links[r.endsOf(from, to)])
			}
		}
		if found == nil {
			return nil
		}
		cause = cmp.Or(cause, found)
	}
	return cause
}

func partitionNames(l status.Partitions) string {
	var names []string
	for _, p := range l.First {
		names = append(names, strings.TrimSuffix(fmt.Sprintf("%s of %s (%s)", p.Group, cmp.Or(p.Table, "the catalog"), p.Reason), " ()"))
	}
	return problem.Abridge(names, l.Count)
}

func (r *rules) checkSplits() {
	for _, split := range r.s.Splits {
		if r.now.Sub(split.Began) > 30*time.Minute {
			r.Add(problem.SplitStuck, subject{}, "a split has run for over 30 minutes").Tables(split.Table)
		}
	}
	for _, p := range r.s.Oversized {
		if !slices.ContainsFunc(r.s.Splits, func(s regionstatus.SplitStatus) bool { return s.Table == p.Table && s.Group == p.Group }) {
			r.Add(problem.PartitionOversized, subject{}, "oversized partitions are waiting to split").Tables(p.Table).
				Detail(strings.TrimSuffix(fmt.Sprintf("%s of %s has %s: %s", p.Group, p.Table, humanize.Bytes(uint64(p.Bytes)), p.Waiting), ": "))
		}
	}
	for _, key := range r.s.HotKeys {
		r.Add(problem.HotKey, subject{}, "one key has most of a partition's load").Tables(key.Table)
	}
}
