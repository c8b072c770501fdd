package globaltable

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Waits says what each replica of a table is waiting for, and why, by region. This region's own entry
// covers its backfill, deletion and merge rules. It reads only this node's catalog and links.
func (m *Manager) Waits(t *catalog.Table) map[string][]string {
	g, waits := t.Global, map[string][]string{}
	if g == nil {
		return nil
	}
	for region, member := range g.Members {
		reasons := []string{m.lifecycleWait(t, region)}
		if member.Present && region != m.options.Self {
			reasons = append(reasons, m.replicationWaits(t, region)...)
		} else if member.Present {
			reasons = append(reasons, m.mergeRevisionWait(t))
		}
		if member.Present && g.HasSeveralReplicas() && ttlPendingIn(g, g.Each[ttlSetting], region) {
			reasons = append(reasons, fmt.Sprintf("waiting for %s to apply the TTL setting and deliver its earlier deletions", region))
		}
		if reasons = slices.DeleteFunc(reasons, func(s string) bool { return s == "" }); len(reasons) > 0 {
			waits[region] = reasons
		}
	}
	return waits
}

// lifecycleWait says what the creation or deletion of a region's replica is waiting for, or "".
func (m *Manager) lifecycleWait(t *catalog.Table, region string) string {
	g, own := t.Global, region == m.options.Self
	switch member := g.Members[region]; {
	case member.Draining():
		text := fmt.Sprintf("the replica in %s is handing over its writes before it is deleted", region)
		if report := member.Drain.Report; report.Detail != "" {
			text += fmt.Sprintf(": about %d changes left, %s", report.Unsent, report.Detail)
		} else if !member.CanDrain && !member.Drain.Started {
			text += ": its region has to be upgraded first"
		}
		return text
	case !member.Present && own && t.Status != catalog.Deleting && g.Shared(region):
		return fmt.Sprintf("the replica in %s has left, and waits up to a minute for another region to confirm that", region)
	case !member.Present && !own && member.Status == catalog.ReplicaDeleting:
		return fmt.Sprintf("waiting up to a minute for %s to confirm that it has deleted its replica", region)
	case !member.Present || member.Status != catalog.ReplicaCreating:
		return ""
	case own && m.backfills.sourcesLost(t):
		return fmt.Sprintf("the replica in %s is incomplete, and no replica is left to backfill it: delete the table, or run `roundtable replication accept-incomplete %s %s`", region, t.Name, region)
	}
	if sources := m.backfills.misdirected(g, region); len(sources) > 0 {
		return fmt.Sprintf("the replica in %[1]s is waiting for %[2]s, where another cluster is linked as %[1]s: see `roundtable region list` there", region, strings.Join(sources, ", "))
	}
	return backfillWait(g, region)
}

func backfillWait(g *catalog.Global, region string) string {
	text := fmt.Sprintf("the replica in %s is waiting for", region)
	sources, former := pendingSources(g, region), missingFormerMembers(g, region)
	switch {
	case len(sources) > 0 && g.Members[region].Again:
		return fmt.Sprintf("%s a new backfill from %s, because it may have lost writes", text, strings.Join(sources, ", "))
	case len(sources) > 0:
		return fmt.Sprintf("%s its backfill from %s", text, strings.Join(sources, ", "))
	case len(activeOthers(g, region)) == 0:
		return text + " a complete replica to backfill it"
	case len(former) > 0:
		return fmt.Sprintf("%s the writes of the former replicas in %s", text, strings.Join(former, ", "))
	case MayHaveMissedDeletions(g, region):
		return fmt.Sprintf("the replica in %s is looking for items that were deleted in the other regions", region)
	}
	return text + " its partitions to start replicating"
}

// replicationWaits says what holds up the replication between another region and any member.
func (m *Manager) replicationWaits(t *catalog.Table, region string) []string {
	g, self := t.Global, m.options.Self
	own := reportOf(g, self)[region]
	theirs := reportOf(g, region)
	// This node's view is newer than this region's report.
	reasons := []string{cmp.Or(m.peers.localBlocker(t, region), own), theirs[self]}
	for _, third := range slices.Sorted(maps.Keys(g.Members)) {
		if third != self && third != region && g.Members[third].Present {
			reasons = append(reasons, reportOf(g, third)[region], theirs[third])
		}
	}
	return reasons
}
