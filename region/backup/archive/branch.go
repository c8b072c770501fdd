package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// A region that may be a copy continues a PITR archive in a branch: it has manifests of its own, and adds its
// data to the directory's. See "Copies of a region" in docs/design/backups.md.

// branchArea is outside all directories, so earlier releases ignore it.
const branchArea = "branches/"

// Move is a change of a region's location that no operator had confirmed.
type Move struct {
	Name string `json:"name"`
	// Since precedes everything that the region has stored under this name.
	Since Time `json:"since"`
}

// Branch returns a move's branch of a PITR directory, or the directory itself if move is empty.
func (d Dir) Branch(move string) Dir {
	if current := d.Move(); current != "" {
		d.Name = strings.TrimSuffix(d.Name, "."+current)
	}
	if move != "" {
		d.Name += "." + move
	}
	return d
}

// Move returns the name of the move if d is a branch, or "".
func (d Dir) Move() string {
	if !d.continuous() {
		return ""
	}
	_, move, _ := strings.Cut(d.Name, ".")
	return move
}

// continuous reports whether d is a PITR archive, a branch of one, or the backup that one has become.
func (d Dir) continuous() bool { return strings.HasPrefix(d.Name, "pitr-") }

// inBranch is Dir.in for a branch.
func (d Dir) inBranch(area string) string {
	switch area {
	case branchArea:
		return branchArea + d.String() + "/"
	case manifestArea, commitArea, heartbeatArea:
		return d.inBranch(branchArea) + area
	}
	return d.Branch("").in(area)
}

// SetRegion sets the region that uses the archive. moveOf returns the move whose branch has that region's
// manifest of a directory, or "". confirmed reports whether it is known not to be a copy. Call it before any other method.
func (a *Archive) SetRegion(moveOf func(context.Context, Dir) (string, error), confirmed func(context.Context) bool) {
	a.moveOf, a.objects.keys.confirmed = moveOf, confirmed
}

// ReadManifest returns a directory's current manifest, or ErrNotFound. If that manifest is missing
// or damaged it returns an *ObjectError, never an older version. A region reads its own branch, if it has one.
func (a *Archive) ReadManifest(ctx context.Context, dir Dir) (*Manifest, error) {
	if a.moveOf == nil || dir.Move() != "" {
		return a.readCurrent(ctx, dir, a.readShared)
	}
	for tried := ""; ; {
		move, err := a.moveOf(ctx, dir)
		if err != nil {
			return nil, err
		}
		m, err := a.readCurrent(ctx, dir.Branch(move), a.readShared)
		if move != "" && errors.Is(err, ErrNotFound) {
			// Disks that were restored from before the confirmation still name the deleted branch.
			if confirmed, err := a.HasOverride(ctx, move); err != nil {
				return nil, err
			} else if confirmed {
				return a.readCurrent(ctx, dir, a.readShared)
			}
		}
		if err == nil {
			m.Dir = dir
		}
		if !IsLoss(err) || move == "" || move == tried {
			return m, err
		}
		tried = move // the branch may just have been confirmed and deleted
	}
}

// Branches lists the branches of the directories that match the leading non-empty fields of filter, except Name.
func (a *Archive) Branches(ctx context.Context, filter Dir) (all []Dir, _ error) {
	seen := map[Dir]bool{}
	for o, err := range objstore.All(ctx, a.store, filter.table().filter(branchArea)) {
		if err != nil {
			return nil, fmt.Errorf("list the archive: %w", err)
		}
		if dir, ok := parseDir(o.Key); ok && dir.Move() != "" && !hidden(o.Key) && !seen[dir] {
			all, seen[dir] = append(all, dir), true
		}
	}
	return all, nil
}

// BranchInventory is Inventory for Branches.
func (a *Archive) BranchInventory(ctx context.Context, filter Dir) ([]Entry, error) {
	dirs, err := a.Branches(ctx, filter)
	if err != nil {
		return nil, err
	}
	return a.ReadManifests(ctx, dirs...)
}

// ReadManifests reads exactly the given directories or branches, and leaves out those without a manifest.
// It returns an error only if the store fails.
func (a *Archive) ReadManifests(ctx context.Context, dirs ...Dir) ([]Entry, error) {
	entries, shared := make([]Entry, len(dirs)), a.readSharedOnce()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxRequests)
	for i, dir := range dirs {
		group.Go(func() error {
			m, err := a.readCurrent(ctx, dir, shared)
			if entries[i] = (Entry{Dir: dir, Manifest: m, Err: err}); Permanent(err) {
				return nil
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(entries, func(e Entry) bool { return errors.Is(e.Err, ErrNotFound) }), nil
}

// DeleteBranch removes a branch's manifests. Collect then deletes the data that only they named.
func (a *Archive) DeleteBranch(ctx context.Context, branch Dir) error {
	_, err := sweep(ctx, a.store, branch.in(branchArea), func(string) (bool, error) { return true, nil })
	return err
}

// Outlives reports whether m is a PITR archive that went on after a later one of its table had ended. That
// one was started by disks whose history the region has not continued.
func (m *Manifest) Outlives(later *Manifest) bool {
	stalled := len(m.Gaps) > 0 && m.Gaps[len(m.Gaps)-1].To == 0 // as after a clock was set back
	return m.Backup == nil && later.Backup == nil && m.Dir.table() == later.Dir.table() && m.Dir.Name < later.Dir.Name &&
		!stalled && m.Resolved > later.Resolved+max(m.MaxLag(), later.MaxLag()).Milliseconds()
}

// Move returns the name of the move in whose branch m is stored, or "".
func (m *Manifest) Move() string {
	if len(m.Moves) == 0 {
		return ""
	}
	return m.Moves[len(m.Moves)-1].Name
}
