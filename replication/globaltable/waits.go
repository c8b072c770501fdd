package globaltable

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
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
		if member.Present && g.Several() && ttlPendingIn(g, g.Each[ttlSetting], region) {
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
			text += ": its region is below cluster version 7, so this waits until clients stop writing there and replication has caught up between all replicas"
		}
		return text
	case !member.Present && own && t.Status != catalog.Deleting && g.Shared(region):
		return fmt.Sprintf("the replica in %s has left, and waits up to a minute for another region to confirm that", region)
	case !member.Present && !own && member.Status == catalog.ReplicaDeleting:
		return fmt.Sprintf("waiting up to a minute for %s to confirm that it has deleted its replica", region)
	case !member.Present || member.Status != catalog.ReplicaCreating:
		return ""
	case own && m.sourcesLost(t):
		return fmt.Sprintf("the replica in %s is incomplete, and no replica is left to backfill it: delete the table, or run `roundtable replication accept-incomplete %s %s`", region, t.Name, region)
	}
	if sources := m.misdirected(g, region); len(sources) > 0 {
		return fmt.Sprintf("the replica in %[1]s is waiting for %[2]s, where another cluster is linked as %[1]s: see `roundtable region list` there", region, strings.Join(sources, ", "))
	}
	return backfillWait(g, region)
}

func backfillWait(g *catalog.Global, region string) string {
	text := fmt.Sprintf("the replica in %s is waiting for", region)
	sources, departed := pendingSources(g, region), missingDeparted(g, region)
	switch {
	case len(sources) > 0 && g.Members[region].Again:
		return fmt.Sprintf("%s a new backfill from %s, because it may have lost writes", text, strings.Join(sources, ", "))
	case len(sources) > 0:
		return fmt.Sprintf("%s its backfill from %s", text, strings.Join(sources, ", "))
	case len(activeOthers(g, region)) == 0:
		return text + " a complete replica to backfill it"
	case len(departed) > 0:
		return fmt.Sprintf("%s the writes of the former replicas in %s", text, strings.Join(departed, ", "))
	}
	return text + " its partitions to start replicating"
}

// replicationWaits says what holds up the replication between another region and any member.
func (m *Manager) replicationWaits(t *catalog.Table, region string) []string {
	g, self := t.Global, m.options.Self
	own := reportOf(g, self)[region]
	theirs := reportOf(g, region)
	// This node's view is newer than this region's report.
	reasons := []string{cmp.Or(m.blockedHere(t, region), own), theirs[self]}
	for _, third := range slices.Sorted(maps.Keys(g.Members)) {
		if third != self && third != region && g.Members[third].Present {
			reasons = append(reasons, reportOf(g, third)[region], theirs[third])
		}
	}
	return reasons
}

// blockedHere says why this node cannot replicate a table with a region, or "".
func (m *Manager) blockedHere(t *catalog.Table, region string) string {
	if slices.Contains(t.Paused, region) {
		return fmt.Sprintf("%s has paused replication with %s", m.options.Self, region)
	}
	return m.LinkProblem(region)
}

// LinkProblem says why this node has no connection to a region, or "" if it has one.
func (m *Manager) LinkProblem(region string) string {
	if !m.Linked(region) {
		return fmt.Sprintf("%s has no link to %s", m.options.Self, region)
	}
	l := m.options.Link(region)
	if l.Up() {
		return ""
	}
	if l, ok := l.(diagnosedLink); ok {
		if cause := errors.Unwrap(l.Err()); cause != nil {
			return fmt.Sprintf("%s cannot reach %s: %v", m.options.Self, region, cause)
		}
	}
	return fmt.Sprintf("%s cannot reach %s", m.options.Self, region)
}

// diagnosedLink is a Link that can tell why it is down.
type diagnosedLink interface {
	Err() error
	Refused() bool
}

var _ diagnosedLink = (*link.Link)(nil)

// unreachableError is a failed call to another region, whose cause clients may see.
type unreachableError struct {
	error
	message string
}

func (e unreachableError) Unwrap() error { return e.error }

// ClientMessage replaces the generic text of an internal error.
func (e unreachableError) ClientMessage() string { return e.message }

// explainCall adds the cause to the error of a call that a client's request needed. A refusal is
// the operator's to fix, so it must not look like a failure that a retry can overcome.
func (m *Manager) explainCall(region string, err error) error {
	if storage.KindOf(err) != storage.Unavailable {
		return err
	}
	if l, ok := m.options.Link(region).(diagnosedLink); ok && l.Refused() {
		return storage.Validationf("Region %s refuses connections from region %s. Check that each is linked to the other. Cause: %s", region, m.options.Self, m.LinkProblem(region))
	}
	return unreachableError{err, fmt.Sprintf("Region %s did not answer. Cause: %s", region, cmp.Or(m.LinkProblem(region), err.Error()))}
}
