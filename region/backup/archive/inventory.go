package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// clockMargin allows for the difference between a node's clock and commit times.
const clockMargin = 5 * time.Minute

// Entry is a directory with its manifest.
type Entry struct {
	Dir Dir
	// Manifest is nil if Err says why it cannot be read.
	Manifest *Manifest
	Err      error
	// Deleted says that the table was deleted on purpose.
	Deleted bool
	// Marked is the time of the table's deletion marker, or 0. It is written after the deletion.
	Marked Time
}

// Inventory reads the manifests of the directories that List returns. It returns an error only if
// the store fails.
func (a *Archive) Inventory(ctx context.Context, filter Dir) ([]Entry, error) {
	return a.inventory(ctx, filter, func(*Manifest) {})
}

// Outline is Inventory without the partitions, which take most of a manifest's memory. Its manifests
// tell which times can be restored, but their sources must not be read.
func (a *Archive) Outline(ctx context.Context, filter Dir) ([]Entry, error) {
	return a.inventory(ctx, filter, func(m *Manifest) { m.Partitions = nil })
}

// listAmended returns the directories that have a heartbeat or a record of damage.
func (a *Archive) listAmended(ctx context.Context, filter Dir) (map[Dir]bool, error) {
	amended := map[Dir]bool{}
	for _, area := range []string{heartbeatArea, damageArea} {
		for o, err := range objstore.All(ctx, a.store, filter.filter(area)) {
			if err != nil {
				return nil, fmt.Errorf("list the archive: %w", err)
			}
			if dir, ok := parseDir(o.Key); ok {
				amended[dir] = true
			}
		}
	}
	return amended, nil
}

// inventory shares its listings among all directories, so that a backup costs one request.
func (a *Archive) inventory(ctx context.Context, filter Dir, trim func(*Manifest)) ([]Entry, error) {
	dirs, newest, err := a.listNewest(ctx, filter)
	if err != nil {
		return nil, err
	}
	amended, err := a.listAmended(ctx, filter)
	if err != nil {
		return nil, err
	}
	entries, marked := make([]Entry, len(dirs)), make([]Time, len(dirs))
	firstOfTable := func(i int) bool { return i == 0 || dirs[i-1].table() != dirs[i].table() }
	shared := a.readSharedOnce()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxRequests)
	for i, dir := range dirs {
		group.Go(func() (err error) {
			e := &entries[i]
			if e.Dir = dir; !amended[dir] {
				e.Manifest, e.Err = a.readVersion(ctx, dir, dir.in(manifestArea)+newest[dir])
			}
			if amended[dir] || errors.Is(e.Err, ErrMissing) { // a writer may have replaced it
				e.Manifest, e.Err = a.readCurrent(ctx, dir, shared)
			}
			if e.Err == nil {
				trim(e.Manifest)
			} else if !Permanent(e.Err) {
				return e.Err
			}
			if firstOfTable(i) {
				marked[i], err = a.deletedAt(ctx, dir)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	// A disk rollback can undo a deletion. The table is then archived beyond its marker.
	archived := map[Dir]Time{}
	for _, e := range entries {
		if e.Manifest != nil {
			archived[e.Dir.table()] = max(archived[e.Dir.table()], e.Manifest.Resolved)
		}
	}
	for i, e := range entries {
		if !firstOfTable(i) {
			marked[i] = marked[i-1]
		}
		entries[i].Marked = marked[i]
		entries[i].Deleted = marked[i] != 0 && archived[e.Dir.table()]-clockMargin.Milliseconds() <= marked[i]
	}
	// A running region may have deleted a directory since the listing.
	return slices.DeleteFunc(entries, func(e Entry) bool { return errors.Is(e.Err, ErrNotFound) }), nil
}

// IsEmpty reports whether nothing is left of a region's directories, not even data without a manifest.
func (a *Archive) IsEmpty(ctx context.Context, region Dir) (bool, error) {
	for _, area := range []string{manifestArea, commitArea, dataArea} {
		for _, err := range objstore.All(ctx, a.store, region.filter(area)) {
			return false, err
		}
	}
	return true, nil
}
