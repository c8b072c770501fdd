package peerrepair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// maxFindings bounds the list by dropping repaired findings. There is at most one open one for each file.
	maxFindings    = 20
	maxTablesNamed = 20
)

const (
	outcomeReadable   = "the error no longer occurs"
	outcomeDiscarded  = "the damaged part was discarded"
	outcomeReindexed  = "its index was rebuilt without loss"
	outcomeRebuilt    = "affected peers were rebuilt"
	outcomeRemoved    = "affected peers were deleted or moved"
	outcomeReinstated = "a recovery returned damaged peers to service, so items may be missing or outdated"

	remedyUnreadable = "No other node confirms a healthy copy, so this node keeps the file and retries. Check the disk, and start any stopped nodes. " +
		"The others first read their copies in full, which takes a while for large partitions, and which release 1.0.0 cannot do. " +
		"If the file stays unreadable, delete the affected tables and restore them from a backup."
	remedyFailing  = "The node keeps retrying. Check its disk and free space. The last error was: %v"
	remedyLastCopy = "This region has no other copy. For a global table, call DeleteTable here, then run roundtable replication force-delete, " +
		"which loses its unreplicated writes, and add the replica again. Delete any other affected tables, and restore them from a backup. " +
		"To use what is left of them or of the system table, stop the node and run roundtable recover: items may then be missing or outdated."
	remedyNoSnapshot = "No snapshot of partition %v arrives. Start any stopped nodes, and check this node's free space. " +
		"If all its peers are damaged, delete the table and restore it from a backup."
)

// repair is a finding, and what this process knows about it.
type repair struct {
	datadir.PeerRepair
	loss keyspace.Loss
	// since is when this process first located the damage, and progressed when the repair last advanced.
	since, progressed time.Time
	// blocker is the remedy if the damage stays pending.
	blocker string
}

func (x *repair) open() bool    { return x.State != finding.Repaired }
func (x *repair) tracked() bool { return !x.since.IsZero() }

func (x *repair) note(outcome string) {
	if !slices.Contains(x.Outcomes, outcome) {
		x.Outcomes = append(x.Outcomes, outcome)
	}
}

func clone(p datadir.PeerRepair) datadir.PeerRepair {
	p.Tables, p.Outcomes, p.Peers = slices.Clone(p.Tables), slices.Clone(p.Outcomes), maps.Clone(p.Peers)
	return p
}

// Findings lists the recent damage, oldest first. The result must not be modified.
func (r *Repairer) Findings() []finding.Finding { return *r.findings.Load() }

func (r *Repairer) stateDir() string { return filepath.Join(r.dir.Dir, datadir.StateDir) }

// track returns the open repair of a file, which it begins if necessary.
func (r *Repairer) track(file, cause string) *repair {
	i := slices.IndexFunc(r.repairs, func(x *repair) bool { return x.open() && x.File == file })
	if i < 0 {
		for len(r.repairs) >= maxFindings {
			oldest := slices.IndexFunc(r.repairs, func(x *repair) bool { return !x.open() })
			if oldest < 0 {
				break
			}
			r.repairs = slices.Delete(r.repairs, oldest, oldest+1)
		}
		f := finding.Finding{Time: r.opts.Now().UTC(), Kind: finding.DamagedFile, State: finding.Repairing, Node: r.dir.ID, File: file, Confined: true}
		i, r.repairs = len(r.repairs), append(r.repairs, &repair{PeerRepair: datadir.PeerRepair{Finding: f}})
		r.logger.Error("found a damaged file", "file", file, "detail", cause)
		r.opts.Events.Emit(cluster.Event{Kind: cluster.RepairEvent}, "Node %s found damage in %s.", r.dir.ID, file)
	}
	x := r.repairs[i]
	if !x.Pending || !x.tracked() {
		x.since, x.progressed, x.loss = time.Now(), time.Now(), keyspace.Loss{}
	}
	x.Cause, x.Pending = cause, true
	return x
}

// record adds affected peers to a repair, and saves it.
func (r *Repairer) record(x *repair, owners []host.Copy) {
	if x.Peers == nil {
		x.Peers = map[cluster.GroupID]layout.Keyspace{}
	}
	for _, c := range owners {
		x.Peers[c.Group] = c.Keyspace
	}
	r.describe(x)
	r.save()
}

// recordUnlisted reports the quarantined peers whose finding was not saved.
func (r *Repairer) recordUnlisted() {
	var unlisted []host.Copy
	for _, g := range r.opts.Host.Groups() {
		listed := func(x *repair) bool { return x.Peers[g.ID()] == g.Machine().Keyspace() }
		if errors.Is(g.Damage(), host.ErrQuarantined) && !slices.ContainsFunc(r.repairs, listed) {
			unlisted = append(unlisted, host.Copy{Group: g.ID(), Keyspace: g.Machine().Keyspace()})
		}
	}
	if len(unlisted) > 0 {
		x := r.track(r.stateDir(), "a file was damaged before the node restarted")
		x.Pending = false
		r.record(x, unlisted)
	}
}

// recordReindexed reports the damage that the engine has repaired while it opened. It cost nothing, but
// the disk may be failing.
func (r *Repairer) recordReindexed() {
	for _, damage := range r.opts.Engine.Reindexed() {
		x := r.track(damage.File, damage.Err.Error())
		x.Pending = false
		x.note(outcomeReindexed)
		r.dropUnmarked(x)
	}
}

// describe updates the detail of a finding. The catalog may be known only some time after the damage.
func (r *Repairer) describe(x *repair) {
	for id := range x.Peers {
		if name := r.nameOf(id); name != "" && !slices.Contains(x.Tables, name) {
			x.Tables = append(x.Tables, name)
		}
	}
	slices.Sort(x.Tables)
	parts := []string{x.Cause}
	if named := min(len(x.Tables), maxTablesNamed); named > 0 {
		parts = append(parts, "it affects this node's copies of "+strings.Join(x.Tables[:named], ", "))
		if more := len(x.Tables) - named; more > 0 {
			parts[1] += fmt.Sprintf(", and %d more", more)
		}
	}
	outcomes := x.Outcomes
	if len(x.Peers) > 0 { // only some were
		outcomes = slices.DeleteFunc(slices.Clone(outcomes), func(o string) bool { return o == outcomeRebuilt })
	}
	x.Detail = strings.Join(append(parts, outcomes...), "; ")
}

func (r *Repairer) nameOf(id cluster.GroupID) string {
	s := r.opts.Catalog()
	switch p := s.GroupOrPending(id); {
	case id == cluster.CatalogGroup:
		return "the catalog"
	case s.IsSystemGroup(id):
		return "the system table"
	case p != nil:
		if t := cmp.Or(s.TableOf(p.TableID), s.IndexTables[p.TableID]); t != nil {
			return t.Name
		}
	}
	return ""
}

// review brings the open findings up to date.
func (r *Repairer) review(ctx context.Context) {
	for _, x := range r.repairs {
		if !x.open() {
			continue
		}
		r.describe(x)
		waiting := r.waiting(x)
		if ctx.Err() != nil {
			break // the peers are stopping
		}
		r.describe(x)
		stalled := time.Since(x.progressed) >= blockedAfter
		refused := slices.IndexFunc(waiting, func(c host.Copy) bool { return c.DamagedSender != "" })
		switch {
		case !x.Pending && len(waiting) == 0:
			r.setState(x, finding.Repaired, "")
		case slices.ContainsFunc(waiting, func(c host.Copy) bool { return c.Sole && c.Quarantined }):
			r.setState(x, finding.Blocked, remedyLastCopy)
		case refused >= 0:
			r.setState(x, finding.Blocked, fmt.Sprintf(finding.RemedyDamagedSender, waiting[refused].DamagedSender, waiting[refused].Group))
		case stalled && x.blocker != "":
			r.setState(x, finding.Blocked, x.blocker)
		case stalled && !x.Pending:
			r.setState(x, finding.Blocked, fmt.Sprintf(remedyNoSnapshot, waiting[0].Group))
		default:
			r.setState(x, finding.Repairing, "")
		}
	}
	r.save()
}

// waiting returns the peers that still have a damaged state, and notes what has become of the others.
func (r *Repairer) waiting(x *repair) (waiting []host.Copy) {
	for _, id := range slices.Sorted(maps.Keys(x.Peers)) {
		c, exists, err := r.opts.Host.Copy(id)
		switch {
		case err != nil:
			waiting = append(waiting, host.Copy{Group: id})
			continue
		case !exists:
			x.note(outcomeRemoved)
		case c.Keyspace != x.Peers[id]:
			x.note(outcomeRebuilt)
		case c.Sole && r.opts.Catalog().Past[c.Table] != nil:
			x.note(outcomeRemoved) // it stays listed, because the peer exists until the table's stream expires
			continue
		case c.Quarantined || x.Pending:
			if waiting = append(waiting, c); c.Receiving {
				x.progressed = time.Now()
			}
			continue
		default:
			x.note(outcomeReinstated)
		}
		delete(x.Peers, id)
		x.progressed = time.Now()
	}
	return waiting
}

func (r *Repairer) setState(x *repair, state finding.RepairState, remedy string) {
	changed := x.State != state
	x.State, x.Remedy = state, remedy
	event := cluster.Event{Kind: cluster.RepairEvent}
	switch {
	case changed && state == finding.Blocked:
		r.logger.Error("the repair of a damaged file is blocked", "file", x.File, "detail", x.Detail, "remedy", remedy)
		r.opts.Events.Emit(event, "The repair of the damaged file %s on node %s is blocked.", x.File, x.Node)
	case changed && state == finding.Repaired:
		r.logger.Info("the repair of a damaged file is complete", "file", x.File, "detail", x.Detail)
		r.opts.Events.Emit(event, "The repair of the damaged file %s on node %s is complete: %s.", x.File, x.Node, strings.Join(x.Outcomes, "; "))
	}
}

func (r *Repairer) publish() {
	var findings []finding.Finding
	suspects := map[cluster.GroupID]bool{}
	for _, x := range r.repairs {
		findings = append(findings, x.Finding)
		for id := range x.Peers {
			suspects[id] = suspects[id] || x.Pending
		}
	}
	r.findings.Store(&findings)
	r.suspects.Store(&suspects)
}

// save publishes the findings, and writes them if they have changed. After a failure, the next call tries again.
func (r *Repairer) save() {
	defer r.publish()
	var list datadir.PeerRepairList
	for _, x := range r.repairs {
		list.Repairs = append(list.Repairs, clone(x.PeerRepair))
	}
	if !r.unsaved && reflect.DeepEqual(list, r.file.Read()) {
		return
	}
	err := r.file.Update(func(l *datadir.PeerRepairList) { *l = list })
	if err != nil && !r.unsaved {
		r.logger.Warn("failed to save the findings about damaged files; will retry", "error", err)
	}
	r.unsaved = err != nil
}
