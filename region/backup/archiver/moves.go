package archiver

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// An unconfirmed region continues its PITR archives in branches. This file tracks which branches are its own.
// See "Copies of a region" in docs/design/backups.md.

const (
	movesKey = "region"
	// maxMoves and maxSettled bound the lists of a moveHistory.
	maxMoves, maxSettled = 100, 1000
)

// moveHistory is what the region's disks know of moves.
type moveHistory struct {
	// Own lists the unconfirmed moves under which this history has stored something, oldest first.
	Own []archive.Move `json:"own,omitempty"`
	// Settled names the moves, also of other histories, whose branches may be deleted.
	Settled []string `json:"settled,omitempty"`
	// Confirmation is the highest number of a confirmation that it has read or begun to write.
	Confirmation int64 `json:"confirmation,omitempty"`
}

func (h *moveHistory) knows(move string) bool {
	return slices.Contains(h.Settled, move) || slices.ContainsFunc(h.Own, func(m archive.Move) bool { return m.Name == move })
}

func (h *moveHistory) isAt(move string) bool {
	return len(h.Own) > 0 && h.Own[len(h.Own)-1].Name == move
}

// left returns the time at which this history stopped writing under a move's name, or under none. Anything
// later is another's. It is 0 for another's move, and math.MaxInt64 for a current or settled one.
func (h *moveHistory) left(move string) archive.Time {
	next := slices.IndexFunc(h.Own, func(m archive.Move) bool { return m.Name == move }) + 1
	switch {
	case move != "" && !h.knows(move):
		return 0
	case next == len(h.Own) || slices.Contains(h.Settled, move):
		return math.MaxInt64
	}
	return h.Own[next].Since
}

func (h *moveHistory) settle(move string) {
	h.Own = slices.DeleteFunc(h.Own, func(m archive.Move) bool { return m.Name == move })
	if !slices.Contains(h.Settled, move) {
		h.Settled = append(h.Settled[max(0, len(h.Settled)+1-maxSettled):], move)
	}
}

func (g *locationGuard) usesBranches() bool {
	return g.archive != nil && g.tracksLocation()
}

// mayBranch reports whether PITR continues at an unconfirmed location.
func (g *locationGuard) mayBranch(own nodeLocation) bool { return own.Branches && g.usesBranches() }

func (g *locationGuard) history(ctx context.Context) (*moveHistory, error) {
	h, err := g.moves.get(ctx, movesKey)
	return cmp.Or(h, new(moveHistory)), ignore(err, ErrNotFound)
}

// moveOf returns the move whose branch has this region's manifest of a directory, or "".
func (g *locationGuard) moveOf(ctx context.Context, dir archive.Dir) (string, error) {
	if !strings.HasPrefix(dir.Name, pitrPrefix) || !g.usesBranches() || dir.RegionID != g.regionID() {
		return "", nil
	}
	sum, err := g.summaries.get(ctx, dir.Name)
	if err != nil {
		return "", ignore(err, ErrNotFound)
	}
	return sum.Move, nil
}

// pendingMoves returns the Moves of the manifests that this node writes, which is nil if it is confirmed.
func (g *locationGuard) pendingMoves(ctx context.Context) ([]archive.Move, error) {
	own, err := g.ownLocation(ctx)
	switch {
	case err != nil || own.Override == "":
		return nil, err
	case !g.mayBranch(own) || g.expectsConfirmation(own):
		return nil, g.refusal(own)
	}
	return g.recordMove(ctx, own.Override)
}

// recordMove precedes the first manifest that names a move.
func (g *locationGuard) recordMove(ctx context.Context, name string) ([]archive.Move, error) {
	if h, err := g.history(ctx); err != nil || h.isAt(name) {
		return h.Own, err
	}
	h, err := g.moves.upsert(ctx, movesKey, func(h *moveHistory) {
		if !h.isAt(name) {
			h.Own = append(h.Own, archive.Move{Name: name, Since: g.now().UnixMilli()})
		}
		if len(h.Own) > maxMoves {
			h.Own = slices.Delete(h.Own, 1, 2) // the first says where the confirmed history ends
		}
	})
	if err != nil {
		return nil, err
	}
	return h.Own, nil
}

// readConfirmation makes all nodes unconfirmed if the operator has confirmed other disks of the region since.
func (g *locationGuard) readConfirmation(ctx context.Context) error {
	if !g.usesBranches() {
		return nil
	}
	// The record is read second, so it covers every write of this history that the store can show.
	stored, err := g.archive.ReadConfirmation(ctx, g.regionDir())
	if err != nil || stored == 0 {
		return err
	}
	if h, err := g.history(ctx); err != nil || stored <= h.Confirmation {
		return err
	}
	if _, err := g.ownLocation(ctx); err != nil {
		return err
	}
	name := rand.Text()
	err = g.updateLocations(ctx, func(all locations) {
		for id, l := range all {
			if l.Superseded != stored {
				all[id] = nodeLocation{Location: l.Location, Override: name, SinceMillis: g.recordedAt.Load(), Superseded: stored, Branches: l.Branches}
			}
		}
	})
	if err == nil {
		_, err = g.moves.upsert(ctx, movesKey, func(h *moveHistory) { h.Confirmation = max(h.Confirmation, stored) })
	}
	return err
}

// checkConfirmed is checkLocation after a look at the store.
func (g *locationGuard) checkConfirmed(ctx context.Context) error {
	if err := g.readConfirmation(ctx); err != nil {
		return err
	}
	return g.checkLocation(ctx)
}

// mayShareKeys reports whether this node's operator keys may come to open the region's existing objects.
func (g *locationGuard) mayShareKeys(ctx context.Context) bool {
	return within(ctx, probeTimeout, g.checkConfirmed) == nil
}

// otherMoves returns the moves of other histories that have a branch under filter.
func (g *locationGuard) otherMoves(ctx context.Context, filter archive.Dir) (moves []string, _ error) {
	if !g.usesBranches() {
		return nil, nil
	}
	branches, err := g.archive.Branches(ctx, filter)
	if err != nil || len(branches) == 0 {
		return nil, err
	}
	h, err := g.history(ctx)
	for _, b := range branches {
		if !h.knows(b.Move()) && !slices.Contains(moves, b.Move()) {
			moves = append(moves, b.Move())
		}
	}
	return moves, err
}

// checkBranches refuses deletions while another history's branch may need the objects.
func (g *locationGuard) checkBranches(ctx context.Context) error {
	moves, err := g.otherMoves(ctx, g.regionDir())
	if err != nil || len(moves) == 0 {
		return err
	}
	return errOtherMove(moves[0])
}

func errOtherMove(name string) error {
	return fmt.Errorf("deletions are stopped: this region's disks have also run elsewhere, and archived there as move %s. %s", name, confirmRemedy)
}

// settleOwnMoves lets the backups that a now confirmed region has made on its way count as the region's.
func (g *locationGuard) settleOwnMoves(ctx context.Context) error {
	h, err := g.history(ctx)
	if err = cmp.Or(err, g.checkLocation(ctx)); err != nil || len(h.Own) == 0 {
		return err
	}
	for _, m := range h.Own {
		if err := g.writeOverride(ctx, m.Name); err != nil {
			return err
		}
	}
	_, err = g.moves.upsert(ctx, movesKey, func(current *moveHistory) {
		for _, m := range h.Own {
			current.settle(m.Name)
		}
	})
	return err
}

func (g *locationGuard) writeOverride(ctx context.Context, name string) error {
	return objstore.PutBytes(ctx, g.stores.Archive(), archive.OverrideKey(name), nil)
}

// sweepBranches deletes the settled branches that no archiver continues, and reports those of other histories.
func (g *locationGuard) sweepBranches(ctx context.Context) (other error) {
	if err := g.settleOwnMoves(ctx); err != nil {
		return err
	}
	branches, err := g.archive.Branches(ctx, g.regionDir())
	if err != nil {
		return err
	}
	h, err := g.history(ctx)
	if err != nil {
		return err
	}
	for _, b := range branches {
		current, err := g.moveOf(ctx, b.Branch(""))
		if !h.knows(b.Move()) {
			other = errOtherMove(b.Move())
		} else if err == nil && current != b.Move() && slices.Contains(h.Settled, b.Move()) {
			err = g.archive.DeleteBranch(ctx, b)
		}
		if err != nil {
			return err
		}
	}
	return other
}
