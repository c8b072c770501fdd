package status

import (
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

const withheld = "the details are shown only to operators"

// Restrict returns the status for a caller who is not an operator. It copies what may be shown, so a
// new field stays hidden until it is added here. Free text may quote anything, so it is shown only if it belongs to
// tables that the caller may describe. Every problem remains, so a degraded region never looks healthy.
func Restrict(s Status, mayDescribe func(table string) bool) Status {
	v := view{}
	for _, t := range s.Tables {
		v[t.Name] = mayDescribe(t.Name)
	}
	out := Status{
		Restricted: true, Region: s.Region, Cluster: s.Cluster, ClusterVersion: s.ClusterVersion, VersionHeld: s.VersionHeld, Node: s.Node,
		Plain: s.Plain, Waiting: withhold(s.Waiting), Exhausted: s.Exhausted, System: s.System, Jobs: s.Jobs, Clients: s.Clients,
		Problems: v.problems(s.Problems), Nodes: v.nodes(s.Nodes), Redundancy: v.redundancy(s.Redundancy), Replication: v.remotes(s.Replication),
		Clocks: status.ClockReport{Remotes: s.Clocks.Remotes, TTLSuspended: visibleKeys(v, s.Clocks.TTLSuspended), VersionsAhead: visibleKeys(v, s.Clocks.VersionsAhead)},

		Tables:             visible(v, s.Tables, func(t TableStatus) string { return t.Name }),
		PartitionedIndexes: visible(v, s.PartitionedIndexes, func(x IndexStatus) string { return x.Table }),
		FanOutTables:       v.names(s.FanOutTables),
		BlockedIndexTables: v.names(s.BlockedIndexTables),
		Splits:             visible(v, s.Splits, func(x SplitStatus) string { return x.Table }),
		HotKeys:            visible(v, s.HotKeys, func(k status.HotKey) string { return k.Table }),
		Oversized:          visible(v, s.Oversized, func(o status.Oversized) string { return o.Table }),
		PITR:               visible(v, s.PITR, func(t PITRStatus) string { return t.Table }),
		Destinations:       visible(v, s.Destinations, func(d Destination) string { return d.Table }),
		Watermarks:         visible(v, s.Watermarks, func(w Watermark) string { return w.Table }),
		VectorIndexes:      visible(v, s.VectorIndexes, func(x VectorIndexStatus) string { return x.Table }),
		Evacuations:        slices.DeleteFunc(slices.Clone(s.Evacuations), func(e Evacuation) bool { return v.hides(e.Table) }),

		NotReady: map[cluster.NodeID]string{}, ObjectStore: map[cluster.NodeID]objstore.Health{},
	}
	for id, why := range s.NotReady {
		out.NotReady[id] = withhold(why)
	}
	for _, c := range s.CertificateProblems {
		c.Message = withheld
		out.CertificateProblems = append(out.CertificateProblems, c)
	}
	for id, h := range s.ObjectStore {
		out.ObjectStore[id] = objstore.Health{State: h.State, Since: h.Since}
	}
	for _, c := range s.StrongClusters {
		out.StrongClusters = append(out.StrongClusters, status.Cluster{
			Name: c.Name, Regions: c.Regions, ClusterVersion: c.ClusterVersion, NotReady: withhold(c.NotReady), Misplaced: c.Misplaced,
			Redundancy: v.redundancy(c.Redundancy), Nodes: v.nodes(c.Nodes),
		})
	}
	return out
}

// view says of each table whether the caller may describe it. Tables that it lacks are hidden too.
type view map[string]bool

// hides takes the name of a table, or "" for something that belongs to none.
func (v view) hides(table string) bool { return table != "" && !v[table] }

func visible[T any](v view, all []T, table func(T) string) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !v[table(x)] })
}

func visibleKeys[T any](v view, byTable map[string]T) map[string]T {
	shown := maps.Clone(byTable)
	maps.DeleteFunc(shown, func(table string, _ T) bool { return !v[table] })
	return shown
}

func (v view) names(tables []string) []string {
	return slices.DeleteFunc(slices.Clone(tables), v.hides)
}

// withhold keeps only whether there is a text.
func withhold(text string) string {
	if text == "" {
		return ""
	}
	return withheld
}

func (v view) problems(all []problem.Problem) []problem.Problem {
	shown := slices.Clone(all)
	for i, p := range all {
		out := problem.Problem{Code: p.Code, Severity: p.Severity, Manual: p.Manual, Tables: v.names(p.Tables), Effects: v.problems(p.Effects)}
		// The problem of a cluster may also be about other tables than it lists.
		if len(p.Tables) > 0 && p.Subject.Cluster == "" && !slices.ContainsFunc(p.Tables, func(t string) bool { return !v[t] }) {
			out.Subject, out.Message, out.Detail, out.Remedy = p.Subject, p.Message, p.Detail, p.Remedy
		} else {
			out.Subject = problem.Subject{Node: p.Subject.Node, RemoteNode: p.Subject.RemoteNode, RemoteRegion: p.Subject.RemoteRegion, Cluster: p.Subject.Cluster}
			if len(p.Tables) == 0 {
				out.Subject.Kind = p.Subject.Kind
			}
			out.Message, out.Remedy = summarize(p.Code, out.Subject), problem.RemedyOf(p.Code)
		}
		shown[i] = out
	}
	return shown
}

// summarize words a problem from its code and subject, as in "node unreachable (eu-2)".
func summarize(code string, s problem.Subject) string {
	text := strings.ReplaceAll(code, "_", " ")
	if names := slices.DeleteFunc([]string{string(s.Node), string(s.RemoteNode), s.RemoteRegion, s.Kind}, func(name string) bool { return name == "" }); len(names) > 0 {
		text += " (" + strings.Join(names, ", ") + ")"
	}
	return text
}

func (v view) nodes(all []status.Node) []status.Node {
	shown := make([]status.Node, len(all))
	for i, n := range all {
		out := status.Node{
			ID: n.ID, Region: n.Region, Zone: n.Zone, Address: n.Address, Version: n.Version, MaxClusterVersion: n.MaxClusterVersion,
			Reachable: n.Reachable, Leaving: n.Leaving, Assigned: n.Assigned, PeerLimit: n.PeerLimit, Catalog: n.Catalog, Clock: n.Clock,
			Disk: n.Disk, BrokenLinks: n.BrokenLinks,
		}
		for _, p := range n.Peers {
			out.Peers = append(out.Peers, status.Peer{Group: p.Group, Leads: p.Leads, Leader: p.Leader, Term: p.Term})
		}
		for _, w := range n.MoveWaits {
			w.Reason = withhold(w.Reason)
			out.MoveWaits = append(out.MoveWaits, w)
		}
		scrub, comparison := n.Integrity.Scrub, n.Integrity.Comparison
		scrub.Incomplete, comparison.Incomplete = withhold(scrub.Incomplete), withhold(comparison.Incomplete)
		out.Integrity.Scrub, out.Integrity.Comparison = scrub, comparison
		for _, f := range n.Integrity.Findings {
			f.File, f.TableID, f.Detail, f.Remedy = "", "", withheld, ""
			out.Integrity.Findings = append(out.Integrity.Findings, f)
		}
		shown[i] = out
	}
	return shown
}

func (v view) redundancy(r status.Redundancy) status.Redundancy {
	r.Unchecked, r.CriticalNodes, r.CriticalZones = withhold(r.Unchecked), slices.Clone(r.CriticalNodes), slices.Clone(r.CriticalZones)
	lists := []*status.Partitions{&r.Leaderless, &r.Unknown, &r.UnderReplicated, &r.Misplaced}
	for _, critical := range [][]status.Critical{r.CriticalNodes, r.CriticalZones} {
		for i := range critical {
			lists = append(lists, &critical[i].Partitions)
		}
	}
	for _, l := range lists {
		l.First = slices.DeleteFunc(slices.Clone(l.First), func(p status.Partition) bool { return v.hides(p.Table) })
	}
	return r
}

func (v view) remotes(all []RemoteStatus) []RemoteStatus {
	shown := make([]RemoteStatus, len(all))
	for i, r := range all {
		shown[i] = RemoteStatus{
			Region: r.Region, Linked: r.Linked, Unlinked: r.Unlinked, LinkProblem: withhold(r.LinkProblem), Pending: r.Pending, Lag: r.Lag,
			Rebootstrapped: r.Rebootstrapped, Backfilling: r.Backfilling, Bandwidth: r.Bandwidth, Repaired: r.Repaired,
			Uncounted: v.names(r.Uncounted), Copied: visibleKeys(v, r.Copied), Paused: v.names(r.Paused),
		}
	}
	return shown
}
