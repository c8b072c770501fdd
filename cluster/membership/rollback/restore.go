package rollback

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// If a majority of disks is rolled back unnoticed, a group continues without writes that this node
// still holds. The node then merges all its items into the group, where the newer version wins,
// and takes the leader's snapshot. Deletions are restored only in tables that keep tombstones.
//
// The catalog cannot be merged, because ids may have been issued twice. The node takes the
// region's catalog only if that has all tables known here. Otherwise it stays out, and serves
// eventually consistent reads of what it holds.

const (
	restoreRetryInterval = 5 * time.Second
	catalogTimeout       = 5 * time.Second
)

// RestoreLostWrites starts restoring the next diverged group in the background, the catalog first.
// It reports whether the local catalog agrees with the region's.
func (rep *Repairer) RestoreLostWrites() bool {
	own := !rep.opts.Host.Diverged(cluster.CatalogGroup)
	for _, g := range rep.opts.Host.Groups() {
		orphan := own && rep.Orphaned(g)
		if !orphan && !rep.opts.Host.Diverged(g.ID()) {
			continue
		}
		if rep.restoring.CompareAndSwap(false, true) {
			rep.opts.Go(func(ctx context.Context) {
				defer rep.restoring.Store(false)
				restore := rep.restoreGroup
				if orphan {
					restore = rep.restoreOrphan
				}
				if err := restore(ctx, g); err != nil && ctx.Err() == nil {
					rep.opts.Logger.Warn("failed to restore writes lost in a disk rollback; will retry", "group", g.ID(), "error", err)
					loop.Sleep(ctx, restoreRetryInterval)
				}
			})
		}
		break
	}
	return own
}

func (rep *Repairer) restoreGroup(ctx context.Context, g *group.Group) error {
	id := g.ID()
	region, err := rep.remoteCatalog(ctx)
	if err != nil {
		return err
	}
	if id == cluster.CatalogGroup {
		if only := lostTables(rep.opts.Catalog.State(), region); len(only) > 0 {
			return fmt.Errorf("only this node has the tables %v: copy them to new tables using eventually consistent reads here, then restart this node with an empty data directory and a new id", only)
		}
	} else if p := region.GroupOrPending(id); p == nil || p.TableID != g.Machine().Meta().Table {
		return errUnlisted
	} else if err := rep.restoreItems(ctx, g, region.TableOf(p.TableID)); err != nil {
		return err
	}
	rep.opts.Host.AdoptGroupState(id)
	for rep.opts.Host.Diverged(id) && ctx.Err() == nil {
		loop.Sleep(ctx, 100*time.Millisecond) // for the leader's snapshot
	}
	return nil
}

// remoteCatalog reads the catalog from another node.
func (rep *Repairer) remoteCatalog(ctx context.Context) (*catalog.State, error) {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	delta, err := rep.opts.CatalogClient.Watch(ctx, 0)
	if err != nil {
		return nil, err
	}
	return delta.State()
}

// lostTables names the local tables that the region does not have.
func lostTables(here, region *catalog.State) []string {
	return slices.DeleteFunc(here.TableNames(), func(name string) bool {
		_, ok := region.TableByID(here.Tables[name].ID)
		return ok
	})
}

// restoreItems merges all items of the local peer into the partitions that own their keys.
func (rep *Repairer) restoreItems(ctx context.Context, g *group.Group, table *catalog.Table) error {
	if table == nil || len(table.Partitions) == 0 {
		return errUnlisted
	}
	if err := g.ApplyRest(); err != nil {
		return err
	}
	if g.Machine().Retired() {
		return nil // its children have the items, and are restored by themselves
	}
	if table.IndexOf != nil {
		// Merging would bring back entries that have been deleted since. If the index has lost
		// updates, its audit notices that and rebuilds it from the table.
		return nil
	}
	items, newer := 0, 0
	for lo := []byte(nil); ; {
		page, err := g.Machine().Scan(machine.PageRequest{Lo: lo, WithTombstones: true})
		if err != nil {
			return err
		}
		took, err := rep.merge(ctx, table, page.Stored)
		if err != nil {
			return err
		}
		items, newer = items+len(page.Stored), newer+took
		if !page.More {
			break
		}
		lo = append(slices.Clone(page.Last), 0)
	}
	rep.opts.Logger.Info("restored writes lost in a disk rollback", "group", g.ID(), "items", items, "newer", newer)
	return nil
}

// merge sends item states to their partitions and counts those that were newer.
func (rep *Repairer) merge(ctx context.Context, table *catalog.Table, states []layout.Record) (newer int, err error) {
	writes := make([]dispatch.Write, len(states))
	for i, s := range states {
		cmd := &command.Command{Kind: command.Merge, Key: s.Key, Version: s.Version, Item: s.Item}
		if s.Metadata != nil {
			cmd.Saw, cmd.Metadata = s.Saw, s.Metadata
		}
		writes[i] = dispatch.Write{Target: ownerOf(table, s.Key), Command: cmd}
	}
	for _, out := range rep.opts.Dispatcher.ExecuteAll(ctx, writes) {
		switch {
		case out.Err != nil:
			return 0, out.Err
		case out.Result.Err != nil:
			return 0, out.Result.Err
		case out.Result.Applied:
			newer++
		}
	}
	return newer, nil
}
