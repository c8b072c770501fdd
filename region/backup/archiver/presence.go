package archiver

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// Without PITR, copies of a region notice each other by a counter that each raises in the store.
// Neither can tell which is the original, so both keep making backups and both stop deleting.
// See "Copies of a region" in docs/design/backups.md.

const presenceKey = "region"

// presence is what this history knows of the counter.
type presence struct {
	// Counter is the highest value that it has read or begun to write.
	Counter int64 `json:"counter"`
	// Announced says that the store may have a counter to delete after the last backup.
	Announced bool `json:"announced,omitempty"`
	// Reader is the process that read it last.
	Reader string `json:"reader"`
	// Behind is when the store last had a value from another history.
	Behind time.Time `json:"behind,omitzero"`
	// Override is set once that history was seen running. It names the object that resumes deletions.
	Override string `json:"override,omitempty"`
	// KeepAlives has the token that it last began to write, and the one that this replaces.
	KeepAlives []int64 `json:"keepAlives,omitempty"`
}

func (p *presence) observe(stored int64, reader string, now time.Time) {
	if stored > p.Counter {
		p.Counter, p.Behind = stored, now
		// A rollback explains only a value that was written before this process first looked.
		if p.Reader == reader && p.Override == "" {
			p.Override = rand.Text()
		}
	}
	p.Reader = reader
}

func (p *presence) conflict() error {
	if p.Override == "" {
		return nil
	}
	return fmt.Errorf("deletions are stopped: another copy of this region used the object store at %s. %s",
		p.Behind.UTC().Format(time.RFC3339), confirmRemedy)
}

// presenceGuard raises the counter, and refuses deletions while another history also raises it.
type presenceGuard struct {
	localRegion
	archive  *archive.Archive
	logger   *slog.Logger
	presence records[presence]
	registry *backupRegistry
	owner    *ownerGuard
	health   *healthTracker
	// writer identifies this process as a reader of the counter.
	writer string
}

func (g *presenceGuard) updatePresence(ctx context.Context, change func(*presence)) (*presence, error) {
	return g.presence.upsert(ctx, presenceKey, change)
}

// checkPresence compares the store's counter with the record, and applies the operator's override.
func (g *presenceGuard) checkPresence(ctx context.Context) (*presence, error) {
	// The record is read second, so it covers every write of this history that the store can show.
	stored, err := g.archive.ReadPresence(ctx, g.regionDir())
	if err != nil {
		return nil, err
	}
	p, err := g.updatePresence(ctx, func(p *presence) { p.observe(stored, g.writer, g.now()) })
	if err != nil || p.Override == "" {
		return p, err
	}
	if found, err := g.archive.HasOverride(ctx, p.Override); !found {
		return p, err
	}
	g.logger.Info("resuming the deletion of backups at the operator's request")
	return g.updatePresence(ctx, func(current *presence) {
		if current.Override == p.Override {
			current.Override, current.Behind = "", time.Time{}
		}
	})
}

// mayDelete returns an error while another history may need the region's directories.
func (g *presenceGuard) mayDelete(ctx context.Context) error {
	if err := g.owner.location.checkBranches(ctx); err != nil {
		return err
	}
	p, err := g.checkPresence(ctx)
	if err != nil {
		return err
	}
	if hour := day / 24; p.Override == "" && g.now().Sub(p.Behind).Abs() < hour { // the clock may have been set back
		return fmt.Errorf("deletions wait until %s: the object store is ahead of this region's disks, which were restored or copied",
			p.Behind.Add(hour).UTC().Format(time.RFC3339))
	}
	return p.conflict()
}

// runPresence announces the region more often than it cleans up, so that an original does so before
// its copy's first cleanup. The jitter keeps one from always overwriting the other's value unread.
func (g *presenceGuard) runPresence(ctx context.Context) {
	schedule := loop.Pauses(ctx, func() time.Duration { return sweepInterval*2/3 + mathrand.N(sweepInterval/6) })
	g.health.maintain(ctx, schedule, "check for copies of the region", func(ctx context.Context) error {
		return within(ctx, 3*watchTime(g.interval), g.announce)
	})
}

// announce raises the counter while the region has backups.
func (g *presenceGuard) announce(ctx context.Context) error {
	if g.owner.checkOwner(ctx) != nil {
		return nil // cleanup is stopped by the same check, and reports it
	}
	if needed, err := g.registry.hasBackups(ctx); err != nil {
		return err
	} else if !needed {
		return g.withdraw(ctx)
	}
	if _, err := g.checkPresence(ctx); err != nil {
		return err
	}
	p, err := g.updatePresence(ctx, func(p *presence) { p.Counter, p.Announced = max(p.Counter+1, g.now().UnixMilli()), true })
	if err != nil {
		return err
	}
	if err := g.archive.WritePresence(ctx, g.regionDir(), p.Counter); err != nil {
		return err
	}
	return p.conflict()
}

func (g *presenceGuard) withdraw(ctx context.Context) error {
	if p, err := g.presence.get(ctx, presenceKey); err != nil || !p.Announced {
		return ignore(err, ErrNotFound)
	}
	if err := g.archive.DeleteSharedHeartbeats(ctx, g.regionDir()); err != nil {
		return err
	}
	if err := g.archive.DeletePresence(ctx, g.regionDir()); err != nil {
		return err
	}
	_, err := g.updatePresence(ctx, func(p *presence) { p.Announced = false })
	return err
}
