package archiver

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
)

// A node at a new location changes nothing that it inherited in the store until a node that has not
// moved, or the operator, confirms it. A copy of a region has no such node.
// See "Copies of a region" in docs/design/backups.md.

const (
	locationsKey     = "region"
	locationInterval = 5 * time.Second
	// confirmationTime is how long a node expects another to confirm it.
	confirmationTime = 3 * locationInterval
)

var errUnconfirmed = errors.New("the expiry and deletion of backups are paused")

type locations map[cluster.NodeID]nodeLocation

type nodeLocation struct {
	datadir.Location
	// Override names the object that confirms the location. It is empty once that is confirmed.
	Override string `json:"override,omitempty"`
	// SinceMillis is when the node was first seen at an unconfirmed location.
	SinceMillis int64 `json:"sinceMillis,omitempty"`
	// Superseded is the number of the confirmation of other disks that has made this location unconfirmed.
	Superseded int64 `json:"superseded,omitempty"`
	// Branches says that no release without branches can run the disk at the last confirmed location.
	// Earlier releases drop it whenever they write the record.
	Branches bool `json:"branches,omitempty"`
}

// knowBranches reports whether no node, here or on the disks that were left behind, would take a
// branch's data for garbage.
func (all locations) knowBranches() bool {
	for _, l := range all {
		if !l.Branches {
			return false
		}
	}
	return true
}

// rename gives the unconfirmed nodes one name for their move, so that the branch does not depend on which leads.
func (all locations) rename(override string) {
	for id, l := range all {
		if l.Override != "" {
			l.Override = override
			all[id] = l
		}
	}
}

// locationGuard refuses changes in the store while this node's location is unconfirmed.
type locationGuard struct {
	localRegion
	system    *systable.Table
	archive   *archive.Archive
	stores    *objstore.Stores
	logger    *slog.Logger
	summaries records[summary]
	reviews   records[review]
	moves     records[moveHistory]
	registry  *backupRegistry
	health    *healthTracker

	// recordedAt is when this process first recorded its location, in Unix milliseconds, or 0.
	recordedAt atomic.Int64
}

// updateLocations writes the record only if change has changed it.
func (g *locationGuard) updateLocations(ctx context.Context, change func(locations)) error {
	unchanged := errors.New("unchanged")
	_, err := g.system.Update(ctx, "backup-locations", locationsKey, func(rec *systable.Record) (err error) {
		all := locations{}
		if rec.Revision != 0 {
			if err := json.Unmarshal(rec.Value, &all); err != nil {
				return err
			}
		}
		before := maps.Clone(all)
		if change(all); maps.Equal(all, before) {
			return unchanged
		}
		rec.Value, err = json.Marshal(all)
		return err
	})
	return ignore(err, unchanged)
}

func (g *locationGuard) tracksLocation() bool {
	return g.node().Location().Known()
}

// ownLocation records this node's location. The result has no Override if that is confirmed.
func (g *locationGuard) ownLocation(ctx context.Context) (own nodeLocation, _ error) {
	if !g.tracksLocation() {
		return own, nil
	}
	id, here := g.node().ID(), g.node().Location()
	if g.recordedAt.Load() != 0 {
		if err := g.updateLocations(ctx, func(all locations) { own = all[id] }); err != nil || own.Known() && own.Override == "" && own.Branches {
			return own, err
		}
	}
	inherits, err := g.usesStore(ctx)
	if err != nil {
		return own, err
	}
	err = g.updateLocations(ctx, func(all locations) {
		if own = all[id]; len(all) > 0 && !own.Matches(here) {
			own = nodeLocation{Override: rand.Text(), SinceMillis: g.now().UnixMilli()}
			if g.usesBranches() {
				all.rename(own.Override)
			}
		}
		if own.Override != "" && !inherits && g.storeIsEmpty(ctx) {
			own = nodeLocation{}
		}
		own.Location, own.Branches = here, own.Override == "" || all.knowBranches()
		all[id] = own
	})
	if err == nil {
		g.recordedAt.CompareAndSwap(0, g.now().UnixMilli())
	}
	return own, err
}

// usesStore is hasBackups, including the directories that are being created or await cleanup.
func (g *locationGuard) usesStore(ctx context.Context) (bool, error) {
	for _, space := range []string{g.summaries.space, g.reviews.space} {
		if first, err := g.system.List(ctx, space, systable.Range{Limit: 1}); err != nil || len(first) > 0 {
			return true, err
		}
	}
	return g.registry.hasBackups(ctx)
}

// storeIsEmpty reports whether the region is known to have no directories. The original may have made
// its first backup after the disks were copied.
func (g *locationGuard) storeIsEmpty(ctx context.Context) bool {
	if g.archive == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if dirs, err := g.archive.List(ctx, g.regionDir()); err != nil || len(dirs) > 0 {
		return false
	}
	branches, err := g.archive.Branches(ctx, g.regionDir())
	return err == nil && len(branches) == 0
}

// pendingOverride returns the override that this node waits for, or "" if it is confirmed.
func (g *locationGuard) pendingOverride(ctx context.Context) (string, error) {
	if err := g.readConfirmation(ctx); err != nil {
		return "", err
	}
	own, err := g.ownLocation(ctx)
	if err == nil && own.Override != "" && g.expectsConfirmation(own) {
		err = job.Waiting(errors.New("another node has yet to confirm this node's new location"))
	}
	if err == nil && own.Override != "" {
		_, err = g.recordMove(ctx, own.Override)
	}
	return own.Override, err
}

// checkLocation returns an error while this node may belong to a copy of the region.
func (g *locationGuard) checkLocation(ctx context.Context) error {
	return g.mayChange(ctx, archive.Dir{})
}

// mayChange is checkLocation, but allows the on-demand backups that were started at this location, and
// new data for the branch of a PITR archive.
func (g *locationGuard) mayChange(ctx context.Context, dir archive.Dir) error {
	own, err := g.ownLocation(ctx)
	if err != nil || own.Override == "" || strings.HasPrefix(dir.Name, pitrPrefix) && g.mayBranch(own) {
		return err
	}
	if id, ok := strings.CutPrefix(dir.Name, backupPrefix); ok && id >= fmt.Sprintf("%014d", own.SinceMillis) {
		return nil
	}
	return g.refusal(own)
}

func (g *locationGuard) refusal(own nodeLocation) error {
	if g.expectsConfirmation(own) {
		return storage.Errorf(storage.Unavailable, "%w until another node has confirmed this node's new location", errUnconfirmed)
	}
	also, cause := "", "all running nodes have moved"
	if !g.mayBranch(own) {
		also = ", as is point-in-time recovery"
	}
	if own.Superseded != 0 {
		cause = "these disks predate a confirmed move"
	}
	return storage.Errorf(storage.Validation, "%w%s: %s, so this region may be a copy. %s", errUnconfirmed, also, cause, confirmRemedy)
}

func (g *locationGuard) expectsConfirmation(own nodeLocation) bool {
	return len(g.catalog().State().Nodes) > 1 && g.now().Sub(time.UnixMilli(own.SinceMillis)).Abs() < confirmationTime
}

// runLocations runs on every node, because any may be the only one that has not moved.
func (g *locationGuard) runLocations(ctx context.Context) {
	for ctx.Err() == nil {
		if g.tracksLocation() {
			_ = g.health.noteOutcome(ctx, "check the location", within(ctx, requestTimeout, g.confirmLocations))
		}
		loop.Sleep(ctx, locationInterval)
	}
}

// confirmLocations confirms all nodes if this one is confirmed, or if the operator has created its override.
func (g *locationGuard) confirmLocations(ctx context.Context) error {
	own, err := g.ownLocation(ctx)
	switch {
	case err != nil && g.recordedAt.Load() == 0:
		return err
	case err != nil || own.Override == "":
		_ = g.confirmAll(ctx, "") // only an unconfirmed node is affected, and it reports that
		return nil
	case g.expectsConfirmation(own):
		return nil
	}
	if found, err := g.archive.HasOverride(ctx, own.Override); !found {
		return errors.Join(g.refusal(own), err)
	}
	// Later disks of the region may have written the override, which then gives these another name.
	if err := g.readConfirmation(ctx); err != nil {
		return err
	}
	if current, err := g.ownLocation(ctx); err != nil || current != own {
		return cmp.Or(err, g.checkLocation(ctx))
	}
	return g.confirm(ctx, own, nil)
}

// confirmAll confirms all nodes, provided that this one still has the given override.
func (g *locationGuard) confirmAll(ctx context.Context, override string) error {
	n := g.node()
	return g.updateLocations(ctx, func(all locations) {
		if own, ok := all[n.ID()]; !ok || own.Override != override {
			return
		}
		maps.DeleteFunc(all, func(id cluster.NodeID, _ nodeLocation) bool { return n.Catalog().State().Nodes[id] == nil })
		for id, l := range all {
			all[id] = nodeLocation{Location: l.Location, Branches: l.Branches}
		}
		all[n.ID()] = nodeLocation{Location: n.Location(), Branches: true}
	})
}
