package process

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/transport/reach"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

// regionOf returns the region of a node, or of a member of a multi-region cluster.
func (r *rules) regionOf(id cluster.NodeID) string {
	if at := strings.LastIndexByte(string(id), '@'); at >= 0 {
		return string(id[at+1:])
	}
	return r.s.Region
}

// linkEnds names a link by two nodes in order, or by a node and a region.
type linkEnds struct {
	node, other cluster.NodeID
	region      string
}

func (r *rules) endsOf(a, b cluster.NodeID) linkEnds {
	a, b = r.hostOf(a), r.hostOf(b)
	return linkEnds{node: min(a, b), other: max(a, b)}
}

func (r *rules) checkRegionLinks(joining *problem.Entry) {
	for _, remote := range r.s.Replication {
		region := remote.Region
		if remote.Linked == 0 {
			backlog := problem.Plural(int(remote.Pending), "pending change")
			if len(remote.Uncounted) > 0 {
				backlog = "an unknown number of pending changes"
			}
			r.lost[region] = r.Add(problem.RegionUnreachable, subject{RemoteRegion: region}, "region %s is unreachable from %s", region, r.s.Region).
				Detail(strings.TrimSuffix(backlog+"; "+remote.LinkProblem, "; ")).EffectOf(joining)
		}
		for _, n := range r.s.Nodes {
			var detail string
			if i := slices.IndexFunc(n.BrokenLinks, func(l reach.BrokenLink) bool { return l.Region == region && l.Partial }); i >= 0 {
				detail = "since " + problem.Timestamp(n.BrokenLinks[i].Since)
			} else if remote.Linked == 0 || !slices.Contains(remote.Unlinked, n.ID) {
				continue
			}
			r.links[linkEnds{node: n.ID, region: region}] = r.Add(problem.LinkDown, subject{Node: n.ID, RemoteRegion: region},
				"the link between node %s and region %s is down", n.ID, region).Detail(detail).EffectOf(r.lost[region])
		}
	}
}

// regionLinkProblem returns the problem that keeps a node of this region from another node's region, or nil.
func (r *rules) regionLinkProblem(from, to cluster.NodeID) *problem.Entry {
	if r.regionOf(from) != r.s.Region {
		return nil
	}
	return cmp.Or(r.lost[r.regionOf(to)], r.links[linkEnds{node: r.hostOf(from), region: r.regionOf(to)}])
}

// checkNodeLinks reports the broken links between running nodes. Those between the same two regions are one problem.
func (r *rules) checkNodeLinks(c status.Cluster) {
	var groups [][]reach.BrokenLink
	byRegions := map[[2]string]int{}
	for _, n := range c.Nodes {
		for _, l := range n.BrokenLinks {
			ends, from, to := r.endsOf(l.From, l.To), r.regionOf(l.From), r.regionOf(l.To)
			if _, seen := r.links[ends]; seen || l.To == "" || !l.Partial {
				continue
			}
			if r.links[ends] = cmp.Or(r.regionLinkProblem(l.From, l.To), r.regionLinkProblem(l.To, l.From)); r.links[ends] != nil {
				continue
			}
			regions := [2]string{min(from, to), max(from, to)}
			if i, ok := byRegions[regions]; ok && from != to {
				groups[i] = append(groups[i], l)
			} else {
				byRegions[regions], groups = len(groups), append(groups, []reach.BrokenLink{l})
			}
		}
	}
	for _, links := range groups {
		found := r.addLinks(links)
		for _, l := range links {
			r.links[r.endsOf(l.From, l.To)] = found
		}
	}
}

func (r *rules) addLinks(links []reach.BrokenLink) *problem.Entry {
	from, to := r.hostOf(links[0].From), r.hostOf(links[0].To)
	if len(links) == 1 {
		return r.Add(problem.LinkDown, subject{Node: from, RemoteNode: to}, "the link between nodes %s and %s is down", from, to).Detail("since " + problem.Timestamp(links[0].Since))
	}
	if r.regionOf(to) == r.s.Region {
		from, to = to, from
	}
	at := subject{Node: from, RemoteRegion: r.regionOf(to)}
	var names []string
	for _, l := range links {
		names = append(names, fmt.Sprintf("%s to %s", l.From, l.To))
		if r.hostOf(l.From) != from && r.hostOf(l.To) != from {
			at.Node = ""
		}
	}
	return r.Add(problem.LinkDown, at, "%d links between regions %s and %s are down", len(links), r.regionOf(from), r.regionOf(to)).
		Detail(problem.Abridge(names, len(names)))
}

// checkReachability finds one cause for each node that did not respond.
func (r *rules) checkReachability(c status.Cluster, joining *problem.Entry) {
	for _, n := range c.Nodes {
		if n.Reachable {
			continue
		}
		cause := cmp.Or(r.silent[r.hostOf(n.ID)], r.regionLinkProblem(r.s.Node, n.ID))
		if link := r.links[r.endsOf(r.s.Node, n.ID)]; cause == nil && link != nil {
			cause = r.Add(problem.StatusIncomplete, subject{Node: n.ID}, "the status of node %s is missing: ask another node", n.ID).EffectOf(link)
		} else if cause == nil {
			cause = r.Add(problem.NodeUnreachable, subject{Node: n.ID, Cluster: c.Name}, "node %s is unreachable", n.ID).
				Detail("it does not answer at " + n.Address).EffectOf(joining)
			if n.Leaving != "" && n.Assigned == 0 {
				cause.Remedy("It has no peers, but is still a member. Start it, or run roundtable node remove in its region.")
			}
		}
		r.silent[n.ID] = cause
	}
}
