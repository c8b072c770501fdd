package integrity

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A DivergentPeer or CountMismatch finding is kept by the peer's node, and a NoMajority finding by the node
// that led the comparison. That node has the group compared again until the finding is repaired.

const (
	maxFindings = 64
	// A peer is rebuilt up to maxRebuilds times, unless rebuildWindow passes without a finding.
	maxRebuilds   = 3
	rebuildWindow = 7 * 24 * time.Hour
	// The pause between the comparisons for a finding doubles from minRecheck to maxRecheck.
	minRecheck = time.Second
	maxRecheck = time.Hour
	// A CountMismatch finding is blocked after this many comparisons that could not be made.
	blockAfter = 5
	// reloadAttempts bounds the attempts to reload the catalog.
	reloadAttempts = 60
)

const remedyUncompared = "Make the other peers available and finish any upgrade, then run roundtable verify. If they are lost: " + remedyChoose

const remedyRepeated = "The peer stays out of service. Check the node's memory and disk, then restart it to rebuild the peer once more, or replace the node."

// record is a finding and the state of its repair.
type record struct {
	finding.Finding
	// Outvoted counts how often the peer was outvoted lately.
	Outvoted int `json:"outvoted,omitempty"`
	// Mismatch is the last result of a CountMismatch finding's peer, while it lives in Keyspace.
	Mismatch *layout.CountMismatch `json:"mismatch,omitempty"`
	Keyspace layout.Keyspace       `json:"keyspace,omitempty"`

	recheck  time.Time
	rechecks int
	// split is set once the group is seen to have split.
	split bool
}

func (r *record) open() bool { return r.State != finding.Repaired }

// resolvedBy reports whether a comparison of the record's group shows that the difference is gone.
func (r *record) resolvedBy(out *outcome) bool {
	if r.Kind != finding.NoMajority && slices.Contains(out.Majority, r.Node) {
		return true
	}
	outvoted := slices.ContainsFunc(out.Findings, func(f finding.Finding) bool { return f.Node == r.Node })
	return out.Majority != nil && out.Incomplete == "" && !outvoted
}

// findings lists the node's findings, oldest first.
func (c *Checker) findings() []finding.Finding {
	all := slices.Clone(c.opts.Damage())
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.state.Findings {
		all = append(all, r.Finding)
	}
	slices.SortStableFunc(all, func(a, b finding.Finding) int { return a.Time.Compare(b.Time) })
	return all
}

// addLocked adds a record in place of an open one about the same difference.
func (c *Checker) addLocked(r *record) {
	c.dropLocked(r.Kind, r.Group)
	if all := c.state.Findings; len(all) >= maxFindings {
		oldest := max(0, slices.IndexFunc(all, func(old *record) bool { return !old.open() }))
		c.state.Findings = slices.Delete(all, oldest, oldest+1)
	}
	if r.Kind == finding.NoMajority {
		r.recheck = time.Now().Add(maxRecheck)
	}
	c.state.Findings = append(c.state.Findings, r)
	loop.Signal(c.found)
}

// openLocked returns the open record of a kind about a group, or nil.
func (c *Checker) openLocked(kind finding.Kind, id cluster.GroupID) *record {
	for _, r := range c.state.Findings {
		if r.open() && r.Kind == kind && r.Group == id {
			return r
		}
	}
	return nil
}

// canAddLocked reports whether a record can be added without dropping an open one.
func (c *Checker) canAddLocked() bool {
	return len(c.state.Findings) < maxFindings || slices.ContainsFunc(c.state.Findings, func(r *record) bool { return !r.open() })
}

func (c *Checker) dropLocked(kind finding.Kind, id cluster.GroupID) {
	c.state.Findings = slices.DeleteFunc(c.state.Findings, func(r *record) bool { return r.open() && r.Kind == kind && r.Group == id })
}

// outvote takes a local peer out of service, and returns the finding as it is recorded.
func (c *Checker) outvote(ctx context.Context, g *group.Group, f finding.Finding) (finding.Finding, error) {
	f.Time = c.opts.Now()
	r := &record{Finding: f, Outvoted: 1}
	c.mu.Lock()
	for _, old := range c.state.Findings {
		if old.Kind == f.Kind && old.Group == f.Group && (old.open() || f.Time.Sub(old.Time) < rebuildWindow) {
			r.Outvoted = old.Outvoted + 1
		}
	}
	c.mu.Unlock()
	if r.Outvoted > maxRebuilds {
		r.State, r.Remedy = finding.Blocked, remedyRepeated
		r.Detail += fmt.Sprintf("; the peer differs again after %d rebuilds", r.Outvoted-1)
	}
	if err := c.opts.Host.Outvote(ctx, g, r.State == finding.Repairing); err != nil {
		return f, err
	}
	c.opts.Events.Emit(cluster.Event{Kind: cluster.RepairEvent, Group: g.ID()},
		"The peer of partition %v on node %s has lost a comparison and was taken out of service.", g.ID(), c.opts.ID)
	c.opts.Logger.Error("this node's peer has lost a comparison with its group and was taken out of service",
		"group", f.Group, "detail", r.Detail, "repair", r.State)
	f = r.Finding
	c.mu.Lock()
	c.dropLocked(finding.CountMismatch, f.Group)
	c.addLocked(r)
	c.mu.Unlock()
	c.save()
	if f.Group == cluster.CatalogGroup {
		c.opts.Go(c.reloadCatalogs)
	}
	return f, nil
}

// recordWithheldPeers restores the findings that a crash or a damaged file has lost.
func (c *Checker) recordWithheldPeers() {
	now := c.opts.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, g := range c.opts.Host.Groups() {
		recorded := func(r *record) bool { return r.open() && r.Kind == finding.DivergentPeer && r.Group == g.ID() }
		if c.opts.Host.Outvoted(g.ID()) && !slices.ContainsFunc(c.state.Findings, recorded) {
			c.addLocked(&record{Outvoted: 1, Finding: finding.Finding{
				Time: now, Kind: finding.DivergentPeer, State: finding.Repairing, Node: c.opts.ID,
				Group: g.ID(), TableID: g.Machine().Meta().Table, Detail: "the peer was outvoted before the node restarted",
			}})
		}
	}
}

// reloadCatalogs replaces the cached catalogs that may have come from this node's outvoted peer: its
// own, and then those of the nodes without a peer.
func (c *Checker) reloadCatalogs(ctx context.Context) {
	if !c.reloadCatalog(ctx) {
		return
	}
	s := c.opts.Catalog.State()
	each(s.NodeIDs(), func(node cluster.NodeID) {
		if p := s.Groups[cluster.CatalogGroup]; p == nil || slices.Contains(p.Nodes(), node) {
			return
		}
		if _, err := c.poll(ctx, node, 0, request{Op: opReloadCatalog}); err != nil && ctx.Err() == nil {
			c.opts.Logger.Warn("a node may have cached the catalog of an outvoted peer; restart it", "peer_node", node, "error", err)
		}
	})
}

func (c *Checker) reloadCatalog(ctx context.Context) (ok bool) {
	for attempt := 1; ; attempt++ {
		err := c.opts.Catalog.Reload(ctx)
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		if attempt == reloadAttempts {
			c.opts.Logger.Error("failed to replace the cached catalog, which may come from an outvoted peer; restart this node", "error", err)
			return false
		}
		loop.Sleep(ctx, time.Second)
	}
}

// noteOutcome records a comparison that began at a given time, and in which a local peer took part.
func (c *Checker) noteOutcome(g *group.Group, began time.Time, out *outcome, leader cluster.NodeID) {
	id := g.ID()
	if out.Incomplete == "" && len(out.Findings) == 0 && slices.Contains(out.Majority, c.opts.ID) {
		if err := c.opts.Host.MarkIndependent(g); err != nil {
			c.opts.Logger.Warn("failed to record that a peer equals the others; it may not count in the next comparison", "group", id, "error", err)
		}
	}
	c.mu.Lock()
	c.noteAttemptLocked(id, out)
	if out.Incomplete == "" {
		c.state.Compared[id] = began.UnixMilli()
	}
	changed := false
	for _, r := range c.state.Findings {
		// The children of a retired group may have inherited the difference: see recheck.
		if r.open() && r.Group == id && !out.Retired && r.resolvedBy(out) {
			c.closeLocked(r)
			changed = true
		}
	}
	for _, f := range out.Findings {
		if r := c.openLocked(f.Kind, id); r != nil && f.Kind == finding.CountMismatch && f.Node == c.opts.ID {
			c.blockLocked(r, f.Detail, f.Remedy)
			changed = true
		}
		if f.Kind != finding.NoMajority {
			continue
		}
		changed = true
		if c.dropLocked(f.Kind, id); leader == c.opts.ID {
			c.opts.Logger.Error("the peers of a group differ and no majority agrees; none is rebuilt", "group", id, "detail", f.Detail, "remedy", f.Remedy)
			c.addLocked(&record{Finding: f})
		}
	}
	c.mu.Unlock()
	if changed {
		c.save()
	}
}

func (c *Checker) blockLocked(r *record, detail, remedy string) {
	if r.Remedy != remedy {
		c.opts.Logger.Error("this node's peer does not match its counts and cannot be rebuilt", "group", r.Group, "detail", detail, "remedy", remedy)
	}
	r.State, r.Detail, r.Remedy = finding.Blocked, detail, remedy
}

func (c *Checker) closeLocked(r *record) {
	r.State, r.Remedy = finding.Repaired, ""
	c.opts.Logger.Info("a difference between the peers of a group is resolved", "group", r.Group, "kind", r.Kind)
}

// followUp compares the groups of open findings again, until ctx ends.
func (c *Checker) followUp(ctx context.Context) {
	for ctx.Err() == nil {
		c.mu.Lock()
		records := slices.DeleteFunc(slices.Clone(c.state.Findings), func(r *record) bool { return !r.open() })
		c.mu.Unlock()
		for _, r := range records {
			c.recheck(ctx, r)
		}
		if len(records) > 0 {
			loop.Sleep(ctx, minRecheck)
		} else {
			loop.Wait(ctx, maxRecheck, c.found)
		}
	}
}

// recheck closes a record if its group agrees again or no longer exists. Its descendants must have been
// compared too, because a split passes a difference on.
func (c *Checker) recheck(ctx context.Context, r *record) {
	s := c.opts.Catalog.State()
	g, running := c.opts.Peer(r.Group)
	gone := s.Groups[r.Group] == nil && len(lineage(s, r.Group)) == 0
	c.mu.Lock()
	// The children get findings of their own, so this one no longer waits for an operator.
	if p := s.Groups[r.Group]; !r.split && s.Revision > 0 && (p == nil || p.Retired()) {
		r.split, r.recheck, r.rechecks = true, time.Time{}, 0
	}
	due := r.open() && (gone || !time.Now().Before(r.recheck))
	c.mu.Unlock()
	if !due || s.Revision == 0 || running && g.Withheld() {
		return
	}
	resolved, blocker := true, ""
	for _, p := range lineage(s, r.Group) {
		out := c.compareAtLeader(ctx, p, request{})
		if p.Group == r.Group {
			resolved, blocker = resolved && r.resolvedBy(&out), out.Incomplete
		} else {
			resolved = resolved && out.Incomplete == ""
		}
		resolved = resolved && out.Retired == p.Retired() // or the children are not listed yet
	}
	c.mu.Lock()
	delay := loop.Backoff{Min: minRecheck, Max: maxRecheck}.Delay(r.rechecks)
	r.rechecks++
	mismatch := c.openLocked(finding.CountMismatch, r.Group) == r
	if mismatch && !resolved && r.State == finding.Repairing && blocker != "" && r.rechecks >= blockAfter {
		c.blockLocked(r, r.Detail+"; "+blocker, remedyUncompared)
	}
	if !r.split && (r.Kind == finding.NoMajority || mismatch && r.State == finding.Blocked && blocker == "") {
		delay = maxRecheck // it waits for an operator
	}
	r.recheck = time.Now().Add(delay)
	if resolved && r.open() {
		c.closeLocked(r)
	}
	c.mu.Unlock()
	c.save()
}

// lineage returns a group and its descendants, as far as the catalog lists them.
func lineage(s *catalog.State, id cluster.GroupID) (found []*catalog.Partition) {
	family := map[cluster.GroupID]bool{id: true}
	for _, other := range slices.Sorted(maps.Keys(s.Groups)) { // a parent precedes its children
		if p := s.Groups[other]; other == id || family[p.Parent] {
			family[other] = true
			found = append(found, p)
		}
	}
	if p := s.Pending[id]; p != nil {
		found = append(found, p)
	}
	return found
}
