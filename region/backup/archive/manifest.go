package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// Each version of a manifest is a new object, and the greatest name is current. A deposed writer
// therefore cannot replace or outrank its successor's manifest. An empty commit marker of the
// same name follows each manifest, so that its loss is noticed.
var versionPattern = regexp.MustCompile(`^[0-9a-f]{16}-[0-9a-f]{16}-[a-z2-7]{20}$`)

func (a *Archive) deleteVersion(ctx context.Context, dir Dir, version string) error {
	if err := a.store.Delete(ctx, dir.in(commitArea)+version); err != nil {
		return err
	}
	return a.store.Delete(ctx, dir.in(manifestArea)+version)
}

// versions lists, oldest first, the versions that have a manifest or a commit marker.
func (a *Archive) versions(ctx context.Context, dir Dir) ([]string, error) {
	return a.versionsAfter(ctx, dir, "")
}

// versionsFrom is versions, but starts at a heartbeat's Oldest unless that would leave none.
func (a *Archive) versionsFrom(ctx context.Context, dir Dir, oldest string) ([]string, error) {
	if versionPattern.MatchString(oldest) {
		if versions, err := a.versionsAfter(ctx, dir, oldest[:strings.LastIndexByte(oldest, '-')]); err != nil || len(versions) > 0 {
			return versions, err
		}
	}
	return a.versions(ctx, dir)
}

func (a *Archive) versionsAfter(ctx context.Context, dir Dir, after string) (versions []string, err error) {
	for _, area := range []string{commitArea, manifestArea} {
		names, err := listNames(ctx, listingAfter{a.store, after}, dir.in(area))
		if err != nil {
			return nil, fmt.Errorf("list manifests of %s: %w", dir, err)
		}
		versions = append(versions, slices.DeleteFunc(names, func(n string) bool { return !versionPattern.MatchString(n) })...)
	}
	slices.Sort(versions)
	return slices.Compact(versions), nil
}

func (a *Archive) readManifest(ctx context.Context, dir Dir, oldest string) (*Manifest, error) {
	for tried := ""; ; {
		versions, err := a.versionsFrom(ctx, dir, oldest)
		if err != nil {
			return nil, err
		}
		if len(versions) == 0 {
			return nil, fmt.Errorf("%s: %w", dir, ErrNotFound)
		}
		name := dir.in(manifestArea) + versions[len(versions)-1]
		m, err := a.readVersion(ctx, dir, name)
		if isMissing(err, name) && name != tried {
			tried = name // a writer may have replaced it since the listing
			continue
		}
		return m, err
	}
}

// ReadSurvivingManifest returns the newest version of a manifest that is not lost, or ErrNotFound.
// It may be out of date, so it serves only a writer that can supply what has changed since.
func (a *Archive) ReadSurvivingManifest(ctx context.Context, dir Dir) (*Manifest, error) {
	beat, err := a.readHeartbeat(ctx, dir)
	if err != nil {
		return nil, err
	}
	versions, err := a.versionsFrom(ctx, dir, beat.Oldest)
	if err != nil {
		return nil, err
	}
	for _, version := range slices.Backward(versions) {
		switch m, err := a.readVersion(ctx, dir, dir.in(manifestArea)+version); {
		case err == nil:
			return m, a.readDamage(ctx, m)
		case !IsLoss(err):
			return nil, err
		}
	}
	return nil, fmt.Errorf("%s: %w", dir, ErrNotFound)
}

func (a *Archive) readVersion(ctx context.Context, dir Dir, name string) (*Manifest, error) {
	payload, encrypted, err := a.objects.get(ctx, name, nil)
	if err != nil {
		return nil, err
	}
	m := &Manifest{Unauthenticated: !encrypted && len(a.objects.keys.keys) > 0}
	if err := json.Unmarshal(payload, m); err != nil {
		return nil, damaged(name, err)
	}
	if m.Dir != dir {
		return nil, damaged(name, "it describes "+m.Dir.String())
	}
	if err := m.validate(); err != nil {
		return nil, damaged(name, err)
	}
	return m, nil
}

func (m *Manifest) validate() error {
	if len(m.Schemas) == 0 {
		return errors.New("no schema")
	}
	for _, s := range m.Snapshots {
		if s.Start < 0 || s.End < s.Start || !s.Parts.valid() {
			return fmt.Errorf("snapshot %s is unfinished or ends before it starts", s.ID)
		}
	}
	// A group can be listed again after a gap or a move, so only its first entry counts.
	listed, awaited := map[uint64]bool{}, map[uint64]bool{}
	for _, p := range m.Partitions {
		if awaited[p.Group] {
			return fmt.Errorf("partition %d is listed after its child", p.Group)
		}
		for _, parent := range p.Parents {
			awaited[parent] = !listed[parent]
		}
		listed[p.Group] = true
	}
	if len(m.Partitions) > 0 && !coverAllKeys(m.Partitions) {
		return errors.New("the partitions do not cover all keys")
	}
	return nil
}

func coverAllKeys(partitions []Partition) bool {
	var end []byte
	for _, p := range slices.SortedFunc(slices.Values(partitions), func(p, q Partition) int { return bytes.Compare(p.Range.Lo, q.Range.Lo) }) {
		if p.Range.Contains(end) {
			if end = p.Range.Hi; len(end) == 0 {
				return true
			}
		}
	}
	return false
}

// List returns the directories that have or should have a manifest and that match the leading
// non-empty fields of filter.
func (a *Archive) List(ctx context.Context, filter Dir) ([]Dir, error) {
	dirs, _, err := a.listNewest(ctx, filter)
	return dirs, err
}

// listNewest is List, and also returns the current version of each manifest.
func (a *Archive) listNewest(ctx context.Context, filter Dir) ([]Dir, map[Dir]string, error) {
	newest := map[Dir]string{}
	for _, area := range []string{commitArea, manifestArea} {
		for o, err := range objstore.All(ctx, a.store, filter.filter(area)) {
			if err != nil {
				return nil, nil, fmt.Errorf("list the archive: %w", err)
			}
			if dir, ok := parseDir(o.Key); ok && versionPattern.MatchString(path.Base(o.Key)) {
				newest[dir] = max(newest[dir], path.Base(o.Key))
			}
		}
	}
	dirs := slices.SortedFunc(maps.Keys(newest), func(d, e Dir) int { return strings.Compare(d.String(), e.String()) })
	return dirs, newest, nil
}

// table returns the filter for all directories of d's table.
func (d Dir) table() Dir { return Dir{Region: d.Region, RegionID: d.RegionID, TableID: d.TableID} }

func (d Dir) deletionMarker() string { return strings.TrimSuffix(d.table().filter(deletedArea), "/") }

// MarkDeleted records that dir's table has been deleted on purpose. It ignores dir.Name.
func (a *Archive) MarkDeleted(ctx context.Context, dir Dir) error {
	return objstore.PutBytes(ctx, a.store, dir.deletionMarker(), strconv.AppendInt(nil, time.Now().UnixMilli(), 10))
}

// deletedAt returns the time of the table's deletion marker, or 0 if it has none.
func (a *Archive) deletedAt(ctx context.Context, dir Dir) (Time, error) {
	data, err := download(ctx, a.store, dir.deletionMarker())
	if errors.Is(err, ErrMissing) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	if at, err := strconv.ParseInt(string(data), 10, 64); err == nil && at > 0 {
		return at, nil
	}
	return math.MaxInt64, nil // a damaged marker still marks
}

// OverrideKey is the object that an operator creates to let a region write again, after it has
// found a copy of itself using the store.
func OverrideKey(name string) string { return overrideArea + name }

// HasOverride reports whether that object exists.
func (a *Archive) HasOverride(ctx context.Context, name string) (bool, error) {
	_, err := download(ctx, a.store, OverrideKey(name))
	if errors.Is(err, ErrMissing) {
		return false, nil
	}
	return err == nil, err
}
