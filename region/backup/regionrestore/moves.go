package regionrestore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage"
)

// noMove is the Request.Move that selects the confirmed history.
const noMove = "none"

// listWithBranches returns the directories and the branches under filter.
func (s *Service) listWithBranches(ctx context.Context, filter archive.Dir) ([]archive.Dir, error) {
	dirs, err := s.archive.List(ctx, filter)
	if err != nil {
		return nil, err
	}
	branches, err := s.archive.Branches(ctx, filter)
	return append(dirs, branches...), err
}

// history returns the entries of one history of a region.
func (s *Service) history(ctx context.Context, region archive.Dir, move string) ([]archive.Entry, error) {
	entries, err := s.archive.Outline(ctx, region)
	if err != nil {
		return nil, err
	}
	branches, err := s.archive.BranchInventory(ctx, region)
	switch {
	case err != nil:
		return nil, err
	case move == noMove, move == "" && len(branches) == 0:
		return entries, s.applyOverrides(ctx, entries)
	}
	all := slices.Concat(entries, branches)
	if move == "" || !slices.ContainsFunc(all, func(e archive.Entry) bool { return moveOf(e) == move }) {
		return nil, errChooseMove(region, all)
	}
	// The path decides on the backups of its own moves, whatever has been confirmed since.
	path := pathTo(move, branches)
	others := slices.DeleteFunc(entries, func(e archive.Entry) bool { return stepOf(path, e) > 0 })
	if err := s.applyOverrides(ctx, others); err != nil {
		return nil, err
	}
	return follow(path, all), nil
}

// moveOf returns the unconfirmed move under which an entry was written, or "".
func moveOf(e archive.Entry) string { return e.Dir.Move() + overrideOf(e) }

func errChooseMove(region archive.Dir, all []archive.Entry) error {
	byMove := map[string][]archive.Entry{}
	for _, e := range all {
		name := cmp.Or(moveOf(e), noMove)
		byMove[name] = append(byMove[name], e)
	}
	var choices strings.Builder
	for _, name := range slices.Sorted(maps.Keys(byMove)) {
		note := "no readable backup"
		if last := lastTime(byMove[name]); last != 0 {
			note = "last archived " + formatTime(last)
		}
		fmt.Fprintf(&choices, "\n  --move %s  (%s)", name, note)
	}
	return storage.Validationf("choose a history of %s. Each unconfirmed move or copy has one, and %q is that of the last confirmed location:%s",
		region.Region, noMove, choices.String())
}

// pathTo returns the confirmed location, which has no name, and the moves from there to the given one.
func pathTo(move string, branches []archive.Entry) []archive.Move {
	for _, e := range branches {
		if e.Manifest != nil && e.Manifest.Move() == move {
			return append([]archive.Move{{}}, e.Manifest.Moves...)
		}
	}
	return []archive.Move{{}, {Name: move, Since: math.MaxInt64}}
}

func stepOf(path []archive.Move, e archive.Entry) int {
	for i, m := range slices.Backward(path) {
		if m.Name == moveOf(e) {
			return i
		}
	}
	return -1
}

// follow keeps the last entry of each directory along a path. It leaves out what was written at a
// location after the region had left it.
func follow(path []archive.Move, all []archive.Entry) []archive.Entry {
	chosen := map[archive.Dir]archive.Entry{}
	for _, e := range all {
		step, dir := stepOf(path, e), e.Dir.Branch("")
		if step < 0 || step+1 < len(path) && e.Manifest != nil && e.Manifest.Resolved > path[step+1].Since {
			continue
		}
		if e.Marked > path[1].Since { // an unconfirmed region marks no table
			e.Deleted, e.Marked = false, 0
		}
		if other, ok := chosen[dir]; !ok || stepOf(path, other) < step {
			chosen[dir] = e
		}
	}
	for _, e := range chosen {
		if overrideOf(e) != "" {
			e.Manifest.Backup.Unconfirmed = ""
		}
	}
	return slices.SortedFunc(maps.Values(chosen), func(a, b archive.Entry) int { return strings.Compare(a.Dir.String(), b.Dir.String()) })
}

// relist corrects a list, which may be nil, that the old location has written after the chosen move.
func relist(list *archive.Resources, entries []archive.Entry) (warnings []string) {
	for _, e := range entries {
		if list == nil || e.Manifest == nil || e.Manifest.Move() == "" || list.Time <= e.Manifest.Moves[0].Since {
			continue
		}
		warnings = []string{"other disks of the region have written the list of tables and resources since this move, so check the restored resources"}
		if t, ok := list.Tables[e.Dir.TableID]; ok {
			t.Archive = e.Dir.Branch("").Name
			list.Tables[e.Dir.TableID] = t
		}
	}
	return warnings
}
