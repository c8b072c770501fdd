package failover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// A node reconciles after each change of the catalog, but with a pause, and periodically for new leaderships.
	reconcilePause    = 50 * time.Millisecond
	reconcileInterval = 2 * time.Second
	// refreshTimeout bounds the wait for the newest catalog before a write is refused.
	refreshTimeout = time.Second
	// maxConcurrent bounds the partitions that are asked at once.
	maxConcurrent = 64

	evacuationFence = machine.ReadOnlyFencePrefix + "evacuation:"
	replicaFence    = machine.ReadOnlyFencePrefix + "replica:"
)

// fence is a reason to refuse writes. The zero value is none.
type fence struct{ name, message string }

// fenceOf returns why this region refuses the writes to a table.
func (s *Service) fenceOf(state *catalog.State, t *catalog.Table) fence {
	region := s.env.Region
	if e := state.Evacuation(region, t.ID); e != nil {
		return fence{evacuationFence + e.ID, fmt.Sprintf(
			"Region %s is evacuated and does not accept writes to table %s. Write to another region, or run roundtable region resume.", region, t.Name)}
	}
	if writers := t.WriteRegions(); writers != nil && !slices.Contains(writers, region) {
		message := fmt.Sprintf("The replica of table %s in region %s is read-only. Write to %s, or change the tag %s.",
			t.Name, region, strings.Join(writers, " or "), catalog.WriteRegionsTag)
		return fence{fmt.Sprintf("%s%x", replicaFence, xxhash.Sum64String(message)), message}
	}
	return fence{}
}

// AdmitWrite returns an error of kind ReadOnly if clients may not write to a table in this region.
// A write that it admits with an outdated catalog meets the partition's fence.
func (s *Service) AdmitWrite(ctx context.Context, t *catalog.Table) error {
	f := s.fenceOf(s.state(), t)
	if f.name == "" {
		return nil
	}
	// Another node may just have resumed the region.
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	if t, err := s.table(ctx, t.Name); err == nil {
		if f = s.fenceOf(s.state(), t); f.name == "" {
			return nil
		}
	}
	return &storage.Error{Kind: storage.ReadOnly, Message: f.message}
}

// partitionFences returns the fences of a table's partitions. Only asynchronous replication needs any.
func (s *Service) partitionFences(state *catalog.State, t *catalog.Table) (fences []fence) {
	if t.Strong != nil || !t.Global.HasSeveralReplicas() {
		return nil
	}
	if f := s.fenceOf(state, t); f.name != "" {
		fences = append(fences, f)
	}
	for _, a := range state.Assignments {
		if a.Epoch == 0 {
			continue // the clients have never moved
		}
		least := command.ClientEpoch{Region: a.Region, Number: a.Epoch}
		if a.Server != s.env.Region {
			least.Number++
		}
		fences = append(fences, fence{name: machine.EpochFence(least)})
	}
	return fences
}

func (s *Service) reconcile(ctx context.Context, what string, step func(context.Context) error) {
	for failing := false; ; {
		changed := s.node.Catalog().Changed()
		limited, cancel := context.WithTimeout(ctx, stepTimeout)
		err := step(limited)
		cancel()
		if err != nil && !failing && ctx.Err() == nil {
			s.env.Logger.Warn("failover: background work failed, will retry", "task", what, "error", err)
		}
		failing = err != nil
		if !loop.Sleep(ctx, reconcilePause) || !loop.Wait(ctx, reconcileInterval, changed) {
			return
		}
	}
}

// updateFences makes the partitions that this node leads follow the catalog.
func (s *Service) updateFences(ctx context.Context) error {
	outdated := map[*catalog.Partition][]string{}
	state := s.state()
	for _, t := range state.Tables {
		want := s.partitionFences(state, t)
		for _, p := range t.Partitions {
			if g, ok := s.node.Peer(p.Group); ok && g.IsLeader() {
				if have := g.Machine().ReadOnlyFences(); len(fenceChanges(have, want)) > 0 {
					outdated[p] = have
				}
			}
		}
	}
	if len(outdated) == 0 {
		return nil
	}
	// The catalog must be newer than the fences that were read, or one of a new evacuation could be removed.
	if err := s.node.Catalog().Refresh(ctx); err != nil {
		return err
	}
	state = s.state()
	var updates errgroup.Group
	updates.SetLimit(maxConcurrent)
	for p, have := range outdated {
		if t, ok := state.TableByID(p.TableID); ok {
			updates.Go(func() error { return s.changeFences(ctx, p, fenceChanges(have, s.partitionFences(state, t))) })
		}
	}
	return updates.Wait()
}

// fenceChanges adds the wanted fences before it removes the others.
func fenceChanges(have []string, want []fence) (changes []command.ConsumerChange) {
	for _, f := range want {
		if !slices.Contains(have, f.name) {
			changes = append(changes, command.ConsumerChange{Op: command.Register, Name: f.name, State: []byte(f.message)})
		}
	}
	for _, name := range have {
		if !slices.ContainsFunc(want, func(f fence) bool { return f.name == name }) {
			changes = append(changes, command.ConsumerChange{Op: command.Remove, Name: name})
		}
	}
	return changes
}

func (s *Service) changeFences(ctx context.Context, p *catalog.Partition, changes []command.ConsumerChange) error {
	for _, change := range changes {
		res, err := s.node.GroupClient(p.Group).Execute(ctx, &command.Command{Kind: command.Consumer, Consumer: change})
		if err != nil {
			return err
		}
		if res.Err != nil {
			return res.Err
		}
	}
	return nil
}

// checkFences lists the tables with a partition whose fences differ from the catalog, by consistent reads.
func (s *Service) checkFences(ctx context.Context, state *catalog.State, tables []*catalog.Table) (pending []string) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var mu sync.Mutex
	var reads errgroup.Group
	reads.SetLimit(maxConcurrent)
	for _, t := range tables {
		if t.Global == nil || t.Strong != nil {
			continue
		}
		for _, p := range t.Partitions {
			reads.Go(func() error {
				out, err := s.node.GroupClient(p.Group).Export(ctx, machine.ExportRequest{})
				have := slices.DeleteFunc(out.Consumers, func(name string) bool { return !strings.HasPrefix(name, machine.ReadOnlyFencePrefix) })
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					pending = append(pending, fmt.Sprintf("%s: partition %v cannot be read: %v", t.Name, p.Group, err))
				} else if len(fenceChanges(have, s.partitionFences(state, t))) > 0 {
					pending = append(pending, t.Name+": the write fences of its partitions are being updated")
				}
				return nil
			})
		}
	}
	_ = reads.Wait() // errors are in pending
	return pending
}
