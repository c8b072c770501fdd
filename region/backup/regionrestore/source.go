package regionrestore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage"
)

// maxWatch is the longest that a request waits to see whether a region is still archiving.
const maxWatch = 30 * time.Second

// source returns the lost region and its entries. A refusal lists the regions to choose from.
func (s *Service) source(ctx context.Context, state *catalog.State, r Request) (archive.Dir, []archive.Entry, error) {
	if r.Archive != "" {
		return s.findArchive(ctx, r)
	}
	dirs, err := s.listWithBranches(ctx, archive.Dir{})
	if err != nil {
		return archive.Dir{}, nil, err
	}
	regions, err := s.candidates(ctx, state, dirs, r)
	if err != nil {
		return archive.Dir{}, nil, err
	}
	lost, err := chooseRegion(regions, r, s.env.Region, s.linkedRegions())
	if err != nil {
		return lost, nil, s.refuse(ctx, err.Error(), regions)
	}
	if !slices.Contains(otherRegions(dirs, nil), lost) {
		return lost, nil, s.refuse(ctx, fmt.Sprintf("the object store has the list of tables of %s, but no manifest of its backups", lost.Region), regions)
	}
	if r.RegionID == "" {
		if err := s.checkPredecessor(ctx, lost, dirs); err != nil {
			return lost, nil, err
		}
	}
	entries, err := s.history(ctx, lost, r.Move)
	if err != nil || r.namesSource() {
		return lost, entries, err
	}
	wait := s.watchTime(entries)
	if wait > maxWatch {
		return lost, entries, s.refuse(ctx, fmt.Sprintf("a region named %s has archived so recently that it may not be lost, which a retry in %v can tell",
			lost.Region, wait.Round(time.Second)), regions)
	}
	growing, err := s.growing(ctx, lost, r.Move, lastTime(entries), wait)
	if growing {
		err = s.refuse(ctx, fmt.Sprintf("another region named %s is still archiving, so it is not lost", lost.Region), regions)
	}
	return lost, entries, err
}

// candidates returns the regions that could be the lost one. A region that has lost all its manifests
// is known by its list of tables, so that its predecessor is not restored in its place.
func (s *Service) candidates(ctx context.Context, state *catalog.State, dirs []archive.Dir, r Request) ([]archive.Dir, error) {
	listed, err := s.archive.RegionsWithResources(ctx, "")
	if err != nil {
		return nil, err
	}
	ownIDs := append([]string{state.Region.ID}, state.Region.Former...)
	if r.RegionID != "" {
		ownIDs = nil // this region's catalog may have forgotten its own tables
	}
	switch regions := otherRegions(slices.Concat(dirs, listed), ownIDs); {
	case len(regions) > 0:
		return regions, nil
	case len(dirs) > 0:
		return nil, s.refuse(ctx, "the object store has no backups of another region", otherRegions(dirs, nil))
	}
	return nil, storage.Validationf("the object store has no backups of another region: check --object-store on the nodes")
}

func (r Request) namesSource() bool { return r.Region != "" || r.RegionID != "" }

func otherRegions(dirs []archive.Dir, ownIDs []string) (regions []archive.Dir) {
	for _, d := range dirs {
		region := archive.Dir{Region: d.Region, RegionID: d.RegionID}
		if !slices.Contains(ownIDs, d.RegionID) && !slices.Contains(regions, region) {
			regions = append(regions, region)
		}
	}
	return regions
}

// chooseRegion returns the region that r names. The default must be the only one that is not
// linked, and have the target's name: any other may be a successor, or a running region without PITR.
func chooseRegion(regions []archive.Dir, r Request, target string, linked []string) (archive.Dir, error) {
	matches := slices.DeleteFunc(slices.Clone(regions), func(d archive.Dir) bool {
		if !r.namesSource() {
			return slices.Contains(linked, d.Region)
		}
		return r.Region != "" && d.Region != r.Region || r.RegionID != "" && d.RegionID != r.RegionID
	})
	switch {
	case len(matches) > 1:
		return archive.Dir{}, errors.New("several regions could be the lost one")
	case r.namesSource() && len(matches) == 0:
		return archive.Dir{}, errors.New("the object store has no backups of the region that you specified")
	case !r.namesSource() && (len(matches) == 0 || matches[0].Region != target):
		return archive.Dir{}, fmt.Errorf("the object store has no backups of an earlier region named %s", target)
	}
	return matches[0], nil
}

// lastTime returns the end of the newest readable manifest, or 0.
func lastTime(entries []archive.Entry) (last archive.Time) {
	for _, e := range entries {
		if e.Manifest != nil {
			last = max(last, e.Manifest.Resolved)
		}
	}
	return last
}

// firstCreated tells a region from its drills, whose tables are all younger.
func firstCreated(entries []archive.Entry) archive.Time {
	first := archive.Time(math.MaxInt64)
	for _, e := range entries {
		if e.Manifest != nil {
			first = min(first, definition(e.Manifest).Table.CreatedMillis)
		}
	}
	return first
}

// watchTime returns the time within which a running region would advance one of its archives.
func (s *Service) watchTime(entries []archive.Entry) (wait time.Duration) {
	for _, e := range entries {
		if m := e.Manifest; m != nil {
			wait = max(wait, min(timeOf(m.Resolved).Add(m.MaxLag()).Sub(s.env.Node().Now()), m.MaxLag()))
		}
	}
	return wait
}

// growing reports whether a region's archive advances beyond last. Only waiting tells a running
// region from one that was lost moments ago.
func (s *Service) growing(ctx context.Context, region archive.Dir, move string, last archive.Time, wait time.Duration) (bool, error) {
	if wait <= 0 {
		return false, nil
	}
	if !loop.Sleep(ctx, wait) {
		return false, ctx.Err()
	}
	entries, err := s.history(ctx, region, move)
	return lastTime(entries) > last, err
}

// refuse returns an error that lists the flags and the last time of each region.
func (s *Service) refuse(ctx context.Context, reason string, regions []archive.Dir) error {
	var choices strings.Builder
	for _, d := range regions {
		entries, err := s.archive.Outline(ctx, d)
		if err != nil {
			return err
		}
		note := "no readable backup"
		if last := lastTime(entries); last != 0 {
			note = fmt.Sprintf("first table created %s, last archived %s", formatTime(firstCreated(entries)), formatTime(last))
		}
		if d == s.backups.RegionDir() {
			note += ", this region"
		} else if slices.Contains(s.linkedRegions(), d.Region) {
			note += ", linked to this region"
		}
		fmt.Fprintf(&choices, "\n  --source-region %s --source-region-id %s  (%s)", d.Region, d.RegionID, note)
	}
	return storage.Validationf("%s. Choose the source; \"roundtable backup list --config FILE\" shows the tables of each:%s", reason, choices.String())
}
