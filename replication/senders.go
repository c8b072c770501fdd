package replication

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/receiver"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// reconcileEvery is how often a node looks whether the right senders run,
// besides at every change.
const reconcileEvery = 5 * time.Second

// route is where a sender ships from and to.
type route struct {
	group  cluster.GroupID
	remote string
}

// plan is what a sender is to be started with.
type plan struct {
	table     *catalog.Table
	partition sender.Partition
	term      uint64
	// members is the replica set as far as it matters to senders. When it
	// changes, the sender is replaced.
	members string
	// link is nil if the region is not linked. When it changes, the sender is replaced.
	link *link.Link
}

// running is a sender and what it was started with.
type running struct {
	plan
	*sender.Sender
	watermarkKey uint64
	barrier      *barrier // guarded by Replicator.mu
}

// reconcile keeps a sender running on every route that this node should ship
// on, and none on others, until ctx ends.
func (r *Replicator) reconcile(ctx context.Context) {
	var forgetting sync.WaitGroup
	defer forgetting.Wait()
	for {
		changed, led := r.config.Cluster.Changed(), r.config.Cluster.LeadershipChanged()
		plans := r.plans()
		r.apply(plans)
		r.dropMeters()
		forgetting.Go(func() {
			r.updateFences(ctx)
			r.forget(ctx)
			r.beginGCRounds(ctx)
		})
		select {
		case <-changed:
		case <-led:
		case <-time.After(reconcileEvery):
		case <-ctx.Done():
			r.apply(nil)
			return
		}
		// One at a time: what it proposes must not pile up.
		forgetting.Wait()
	}
}

// plans is every route that this node should ship on.
func (r *Replicator) plans() map[route]plan {
	plans := map[route]plan{}
	for _, t := range r.config.Cluster.State().Tables {
		if t.Global == nil || t.Status == catalog.Deleting || !t.Global.Members[r.config.Self.Region].Present {
			continue
		}
		members := fmt.Sprint(t.Global.ReplicaSetID(), r.returns(t.Global), t.Paused)
		for _, p := range withPendingChildren(t) {
			partition, term, ok := r.lead(p.Group)
			if !ok {
				continue
			}
			for remote, member := range t.Global.Members {
				if member.Present && remote != r.config.Self.Region {
					plans[route{p.Group, remote}] = plan{table: t, partition: partition, term: term, members: fmt.Sprint(members, r.lacksGCRound(partition, t)), link: r.Link(remote)}
				}
			}
		}
	}
	return plans
}

// withPendingChildren returns a table's partitions and the children of those that are splitting.
// The children take writes before the catalog lists them.
func withPendingChildren(t *catalog.Table) []*catalog.Partition {
	all := slices.Clip(t.Partitions)
	for _, p := range t.Partitions {
		if p.Splitting() {
			children := p.Children()
			all = append(all, children[:]...)
		}
	}
	return all
}

// lead returns a partition that this node leads, unless it has split.
func (r *Replicator) lead(group cluster.GroupID) (sender.Partition, uint64, bool) {
	p, term, ok := r.config.Cluster.Lead(group)
	return p, term, ok && !retired(p)
}

func retired(p sender.Partition) bool {
	meta := p.Meta()
	return meta.Retired()
}

// apply stops senders that should not run, or not as they are, and starts
// those that are missing.
func (r *Replicator) apply(plans map[route]plan) {
	for _, s := range r.stop(plans) {
		s.Wait()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for at, p := range plans {
		if r.mu.senders[at] == nil {
			r.mu.senders[at] = &running{plan: p, Sender: r.startLocked(at, p), watermarkKey: WatermarkKey(p.table.Global)}
		}
	}
}

// stop asks the senders that should not run, or not as they are, to end.
func (r *Replicator) stop(plans map[route]plan) (stopping []*running) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for at, s := range r.mu.senders {
		p, ok := plans[at]
		if ok && p.term == s.term && p.members == s.members && p.link == s.link && !s.Ended() {
			continue
		}
		_, term, leads := r.lead(at.group)
		s.Stop(leads && term == s.term)
		stopping = append(stopping, s)
		delete(r.mu.senders, at)
	}
	return stopping
}

func (r *Replicator) startLocked(at route, p plan) *sender.Sender {
	source := receiver.Source{Region: at.remote, TableID: p.table.Global.ID}
	if r.mu.meters[source] == nil {
		r.mu.meters[source] = &sender.Meter{}
	}
	l := r.linkTo(at.remote)
	switch {
	case slices.Contains(p.table.Paused, at.remote):
		l = unlinked{fmt.Errorf("replication with region %s is paused", at.remote)}
	case r.returns(p.table.Global), r.lacksGCRound(p.partition, p.table):
		l = unlinked{fmt.Errorf("this region sends no changes until it has been backfilled again")}
	}
	_, down := l.(unlinked) // its sender must not wait for a checkpoint
	return sender.Start(sender.Options{
		Partition:  p.partition,
		Table:      &p.table.Table,
		Global:     p.table.Global,
		Self:       r.config.Self.Region,
		Remote:     at.remote,
		Link:       l,
		Meter:      r.mu.meters[source],
		MaxBacklog: r.config.MaxBacklog,
		Forgot: func(ctx context.Context) error {
			return r.tables.Refill(ctx, p.table.Global.ID, at.remote, p.table.Global.Members[at.remote].Version)
		},
		Checkpoints: !down && !r.config.NoCheckpoints,
		Now:         r.config.Now,
		Logger:      r.config.Logger,
	})
}

// returns reports whether this region is a member again, with the table that it had, and has not
// everything yet. Until then it ships nothing: others may know that it was deleted.
func (r *Replicator) returns(g *catalog.Global) bool {
	self := g.Members[r.config.Self.Region]
	return self.Again && self.Status != catalog.ReplicaActive
}

// linkTo is the link by which a sender ships. A member region that this node's
// configuration does not name has a sender, too: changes and tombstones are kept
// for it, and not for ever.
func (r *Replicator) linkTo(region string) sender.Link {
	l := r.Link(region)
	switch {
	case l == nil:
		return unlinked{errUnknownRegion(region)}
	case r.config.Tracer != nil:
		return tracedLink{Link: l, tracer: r.config.Tracer, attributes: r.spanAttributes, remote: region}
	}
	return l
}

// unlinked is a link that never comes up.
type unlinked struct{ why error }

func (unlinked) Room(uint64) (bool, <-chan struct{}) { return false, make(chan struct{}) }

func (u unlinked) Err() error { return u.why }

func (unlinked) Reached() <-chan struct{} { return make(chan struct{}) }

func (unlinked) Window(flow.Priority) *flow.Window { return nil }

func (unlinked) Slowdown() string { return "" }

func (u unlinked) Checkpoint(context.Context, *link.Shipment, checkpoint.Checkpoint) (checkpoint.Checkpoint, checkpoint.Result, error) {
	return "", 0, u.why
}

func (u unlinked) Recall(context.Context, *link.Shipment) (int, error) {
	return 0, u.why
}

func (u unlinked) Ship(_ *link.Shipment, done func(link.Verdict, error)) {
	done(link.Verdict{}, u.why)
}

// forget removes the consumers of regions that have left, from the partitions
// that this node leads.
func (r *Replicator) forget(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reconcileEvery)
	defer cancel()
	for p := range r.led() {
		if err := forgetAt(ctx, p.partition, p.table.Global); err != nil && ctx.Err() == nil {
			r.config.Logger.Warn("replication: failed to delete the cursor of a removed region, will retry", "table", p.table.Name, "group", p.group, "error", err)
		}
	}
}

// led is a partition of a global table, and the term in which this node leads it.
type led struct {
	table     *catalog.Table
	group     cluster.GroupID
	partition sender.Partition
	term      uint64
}

// led is the partitions of global tables that this node leads.
func (r *Replicator) led() iter.Seq[led] {
	return func(yield func(led) bool) {
		for _, t := range r.config.Cluster.State().Tables {
			if t.Global == nil {
				continue
			}
			for _, p := range t.Partitions {
				partition, term, ok := r.lead(p.Group)
				if ok && !yield(led{t, p.Group, partition, term}) {
					return
				}
			}
		}
	}
}

// forgetAt removes consumers from one partition. Whether a region has left is
// judged by the departure on record, never by its absence: this node's catalog
// may be older than the consumer, and a consumer that is removed and comes
// back has missed tombstones.
func forgetAt(ctx context.Context, p sender.Partition, g *catalog.Global) error {
	consumers, err := p.Consumers()
	if err != nil {
		return err
	}
	for name, state := range consumers {
		region, ok := strings.CutPrefix(name, machine.RegionPrefix)
		if !ok {
			continue
		}
		member, ok := g.Members[region]
		if !ok || member.Present || !member.Version.Newer(sender.Joined(state)) {
			continue
		}
		remove := command.ConsumerChange{Name: name, Op: command.Remove}
		result, err := p.Propose(ctx, &command.Command{Kind: command.Consumer, Consumer: remove})
		if err != nil {
			return err
		}
		if result.Err != nil {
			return result.Err
		}
	}
	return nil
}

// Progress is how far this node's senders for a global table toward a region
// are.
func (r *Replicator) Progress(globalID, remote string) []globaltable.Progress {
	if globalID == globaltable.StalledTables {
		return r.stalled(remote)
	}
	var all []globaltable.Progress
	for at, s := range r.senders() {
		if at.remote == remote && s.table.Global.ID == globalID {
			meta := s.partition.Meta()
			status := s.Status()
			if !r.onAllPeers(at.group, s.term, status.Passed) {
				status.Passed = 0
			}
			p := globaltable.Progress{Status: status, Copied: s.copied(at), Collected: collectedThrough(&meta)}
			if meta.Settings != nil {
				p.Epoch = meta.Settings.Epoch
			}
			s.measureDrain(&p, r.config.Self.Region)
			all = append(all, p)
		}
	}
	return all
}

// copied is how much of the partition the region has been shipped since it joined, from 0 to 1.
func (s *running) copied(at route) float64 {
	consumers, err := s.partition.Consumers()
	if err != nil {
		return 0
	}
	meta := s.partition.Meta()
	return sender.Copied(consumers[machine.RegionPrefix+at.remote], meta.Lo, meta.Hi)
}

// senders is the senders that run now. That of a partition which has split is left out even before
// it has stopped, so whatever waits for all partitions waits for the children.
func (r *Replicator) senders() map[route]*running {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := maps.Clone(r.mu.senders)
	maps.DeleteFunc(all, func(_ route, s *running) bool { return retired(s.partition) })
	return all
}
