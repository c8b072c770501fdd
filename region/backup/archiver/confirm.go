package archiver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage"
)

// quietTime is how long other disks must not have archived before a confirmation. A running archive trails by less.
func quietTime(interval time.Duration) time.Duration { return max(time.Minute, watchTime(interval)) }

// confirmRemedy ends each error that ConfirmMove resolves.
const confirmRemedy = `Stop or detach every copy; then, for the original only, run "roundtable backup confirm-move"`

// Confirmation says what ConfirmMove has found.
type Confirmation struct {
	Region string `json:"region"`
	// Moved says that the region's location was unconfirmed, and Conflict that it had seen a running copy.
	Moved    bool `json:"moved"`
	Conflict bool `json:"conflict"`
	// Discards names the moves of other copies, whose PITR history is deleted.
	Discards []string `json:"discards,omitempty"`
	// OtherArchived is the end of the PITR history of other disks that is replaced or deleted, if there is any.
	OtherArchived time.Time `json:"otherArchived,omitzero"`
	// Confirmed is false after a dry run, and if there was nothing to confirm.
	Confirmed bool `json:"confirmed"`
}

// Needed reports whether there was anything to confirm.
func (c Confirmation) Needed() bool { return c.Moved || c.Conflict || len(c.Discards) > 0 }

// ConfirmMove records the operator's statement that this is the region, and that its copies have stopped for good.
// It may be repeated after an error.
func (s *Service) ConfirmMove(ctx context.Context, dryRun bool) (c Confirmation, _ error) {
	if err := cmp.Or(s.available("Confirming a move"), s.location.readConfirmation(ctx)); err != nil {
		return c, err
	}
	own, err := s.location.ownLocation(ctx)
	if err != nil {
		return c, err
	}
	writer, err := s.owner.conflicts.get(ctx, conflictKey)
	if ignore(err, ErrNotFound) != nil {
		return c, err
	}
	present, err := s.presence.presence.get(ctx, presenceKey)
	if ignore(err, ErrNotFound) != nil {
		return c, err
	}
	writing, running := writer != nil && writer.Override != "", present != nil && present.Override != ""
	c = Confirmation{Region: s.region, Moved: own.Override != "", Conflict: writing || running}
	if c.Discards, err = s.location.otherMoves(ctx, s.regionDir()); err != nil || !c.Needed() {
		return c, err
	}
	var interval time.Duration
	if c.OtherArchived, interval, err = s.location.otherArchived(ctx, own); err != nil {
		return c, err
	}
	quiet := quietTime(max(interval, s.interval))
	if s.now().Sub(c.OtherArchived).Abs() < quiet {
		return c, storage.Validationf("Other disks of region %s were still archiving at %s, and a confirmation would discard their PITR history. "+
			"If they are a copy, stop it and retry after %v", s.region, c.OtherArchived.Format(time.RFC3339), quiet)
	}
	// A manifest trails its writer, so that of a running original can end before this copy has started.
	if errors.Is(s.owner.mayWrite(ctx), errWatching) {
		return c, storage.Validationf("Region %s cannot be confirmed yet, because %v. Retry after %v", s.region, errWatching, quiet)
	}
	if dryRun {
		return c, nil
	}
	err = s.location.confirm(ctx, own, c.Discards)
	if err == nil && writing {
		err = s.owner.conflicts.delete(ctx, conflictKey)
	}
	if err == nil {
		err = s.presence.pruneCopies(ctx)
	}
	c.Confirmed = err == nil
	return c, err
}

// otherArchived returns Confirmation.OtherArchived, and the longest interval of those disks.
func (g *locationGuard) otherArchived(ctx context.Context, own nodeLocation) (last time.Time, interval time.Duration, _ error) {
	h, err := g.history(ctx)
	if err != nil {
		return last, interval, err
	}
	dirs, err := g.archive.Branches(ctx, g.regionDir())
	if err != nil {
		return last, interval, err
	}
	if own.Override != "" { // then only other disks write the directories' own manifests
		all, err := g.archive.List(ctx, g.regionDir())
		if err != nil {
			return last, interval, err
		}
		dirs = append(dirs, slices.DeleteFunc(all, func(d archive.Dir) bool { return !strings.HasPrefix(d.Name, pitrPrefix) })...)
	}
	entries, err := g.archive.ReadManifests(ctx, dirs...)
	var end archive.Time
	for _, e := range entries {
		move := e.Dir.Move()
		left := h.left(move)
		if move == "" || h.isAt(move) && own.Override != "" && own.Override != move {
			left = min(left, own.SinceMillis) // the copy of a running region has not recorded its move
		}
		if e.Manifest != nil && e.Manifest.Resolved > left {
			end, interval = max(end, e.Manifest.Resolved), max(interval, e.Manifest.Interval())
			last = time.UnixMilli(end).UTC()
		}
	}
	return last, interval, err
}

// pruneCopies resumes deletions until another history raises the counter again.
func (g *presenceGuard) pruneCopies(ctx context.Context) error {
	stored, err := g.archive.ReadPresence(ctx, g.regionDir())
	if err == nil {
		_, err = g.updatePresence(ctx, func(p *presence) { p.Counter, p.Override, p.Behind = max(p.Counter, stored), "", time.Time{} })
	}
	return err
}

// confirm makes this history the region's. The number goes first, so that no other disks take an override for theirs.
func (g *locationGuard) confirm(ctx context.Context, own nodeLocation, discards []string) error {
	if g.usesBranches() {
		h, err := g.moves.upsert(ctx, movesKey, func(h *moveHistory) { h.Confirmation = max(h.Confirmation+1, g.now().UnixMilli()) })
		if err == nil {
			err = g.archive.WriteConfirmation(ctx, g.regionDir(), h.Confirmation)
		}
		if err != nil {
			return err
		}
	}
	if own.Override != "" {
		// The confirmation holds only for this store, which may be a copy of the original's.
		if err := cmp.Or(g.stores.ReplaceMarker(ctx, own.Override), g.writeOverride(ctx, own.Override)); err != nil {
			return err
		}
		if err := g.confirmAll(ctx, own.Override); err != nil {
			return err
		}
	}
	if err := g.settleOwnMoves(ctx); err != nil {
		return err
	}
	g.logger.Info("the operator has confirmed that this region is not a copy", "discarded_moves", discards)
	_, err := g.moves.upsert(ctx, movesKey, func(h *moveHistory) {
		for _, move := range discards {
			h.settle(move)
		}
	})
	return err
}
