package archive

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

type pin struct {
	Source  Source    `json:"source"`
	Expires time.Time `json:"expires"`
	name    string
}

// Pin protects a source from Collect and Delete until Unpin or until it expires. Pins are kept in
// the store, so a region honors those of other regions.
func (a *Archive) Pin(ctx context.Context, name string, src *Source, expires time.Time) error {
	_, err := a.objects.putJSON(ctx, src.Dir.Region, src.Dir.in(pinArea)+escape(name), pin{Source: *src, Expires: expires})
	return err
}

// Pinned returns a pin's source, or ErrNotFound.
func (a *Archive) Pinned(ctx context.Context, dir Dir, name string) (*Source, error) {
	p, err := a.readPin(ctx, dir, name)
	if err != nil {
		return nil, err
	}
	return &p.Source, nil
}

func (a *Archive) readPin(ctx context.Context, dir Dir, name string) (pin, error) {
	p, key := pin{name: name}, dir.in(pinArea)+escape(name)
	err := a.objects.getJSON(ctx, key, nil, &p)
	if isMissing(err, key) {
		err = fmt.Errorf("pin %s: %w", name, ErrNotFound)
	}
	return p, err
}

// Unpin removes a pin, if it exists.
func (a *Archive) Unpin(ctx context.Context, dir Dir, name string) error {
	return a.store.Delete(ctx, dir.in(pinArea)+escape(name))
}

// unreadablePinLifetime ends the pins whose expiry is unknown, because they are damaged or were
// encrypted by a region with another key. Until then they prevent all deletion.
const unreadablePinLifetime = 35 * 24 * time.Hour

func (a *Archive) livePins(ctx context.Context, dir Dir) (pins []pin, err error) {
	for o, err := range objstore.All(ctx, a.store, dir.in(pinArea)) {
		if err != nil {
			return nil, err
		}
		if hidden(o.Key) {
			continue
		}
		p, err := a.readPin(ctx, dir, unescape(path.Base(o.Key)))
		switch {
		case errors.Is(err, ErrNotFound):
			err = nil
		case err == nil && time.Now().Before(p.Expires):
			pins = append(pins, p)
		case err == nil, Permanent(err) && time.Since(o.Modified) > unreadablePinLifetime:
			err = a.store.Delete(ctx, o.Key)
		}
		if err != nil {
			return nil, err
		}
	}
	return pins, nil
}

// idSet holds hashes of object IDs, since a directory can have millions of objects.
type idSet []uint64

func (s *idSet) add(id string) { *s = append(*s, xxhash.Sum64String(id)) }

// has requires a sorted set.
func (s idSet) has(id string) bool {
	_, ok := slices.BinarySearch(s, xxhash.Sum64String(id))
	return ok
}

// candidates are the objects that a pass of Collect found unreferenced.
type candidates struct {
	Time    time.Time `json:"time"`
	Objects idSet     `json:"objects"`
	// EmptyBefore is the folder of changes before which the pass found nothing, and nothing can be added. The next
	// pass starts there, because in a versioned bucket it would otherwise pass a delete marker for each expired object.
	EmptyBefore string `json:"emptyBefore,omitempty"`
}

// maxCandidates keeps the list within maxPayloadBytes.
const maxCandidates = 3_000_000

// Collect deletes the objects that two passes, at least grace apart, found unreferenced. Calls
// between passes are cheap. The roots are m, the stored manifest, the pins and the snapshots that
// are still running. If a root cannot be read, nothing is deleted. Once m.Damage has a finding, a
// lost index page or list of parts keeps only the objects that it may list.
func (a *Archive) Collect(ctx context.Context, m *Manifest, grace time.Duration, runningSnapshotIDs ...string) (deleted int, err error) {
	name := m.Dir.in(garbageArea) + "candidates"
	var previous, next candidates
	if err := a.objects.getJSON(ctx, name, nil, &previous); Permanent(err) {
		previous = candidates{}
	} else if err != nil {
		return 0, err
	}
	if age := time.Since(previous.Time); age < -grace {
		previous = candidates{} // written by a wrong clock
	} else if age < grace {
		return 0, nil
	}
	keep := &unlisted{snapshotIDs: slices.Clone(runningSnapshotIDs)}
	live, err := a.mark(ctx, m, keep)
	if err != nil {
		return 0, err
	}
	// New changes are later than the start of every snapshot. The margin is for a rollback or a corrected clock.
	next.EmptyBefore = changeFolder(min(Time(firstChange(m.Snapshots)), time.Now().UnixMilli()) - (24 * time.Hour).Milliseconds())
	start := strings.TrimSuffix(min(previous.EmptyBefore, next.EmptyBefore), "/")
	deleted, err = sweep(ctx, listingAfter{a.store, start}, m.Dir.in(dataArea), func(id string) (bool, error) {
		if strings.HasPrefix(id, changesFolder) {
			next.EmptyBefore = min(next.EmptyBefore, path.Dir(id)+"/")
		}
		if live.has(id) || keep.hasFolderOf(id) {
			return false, nil
		}
		if previous.Objects.has(id) {
			needed, err := keep.mayHave(ctx, a, m.Dir, id)
			return !needed, err
		}
		if len(next.Objects) < maxCandidates {
			next.Objects.add(id)
		}
		return false, nil
	})
	if err != nil {
		return deleted, err
	}
	slices.Sort(next.Objects)
	next.Time = time.Now()
	_, err = a.objects.putJSON(ctx, m.Dir.Region, name, next)
	return deleted, err
}

func (a *Archive) mark(ctx context.Context, m *Manifest, keep *unlisted) (live idSet, err error) {
	roots := []*Manifest{m}
	if stored, err := a.ReadManifest(ctx, m.Dir); err == nil {
		if stored.Epoch > m.Epoch {
			return nil, ErrSuperseded // only the new writer knows which snapshots are running
		}
		roots = append(roots, stored)
	} else if !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	pins, err := a.livePins(ctx, m.Dir)
	if err != nil {
		return nil, err
	}
	for _, p := range pins {
		roots = append(roots, &Manifest{Dir: m.Dir, Snapshots: []Snapshot{p.Source.Snapshot}, Partitions: p.Source.Partitions})
	}
	for _, root := range roots {
		if loss, err := a.markManifest(ctx, root, &live, keep); err != nil {
			return nil, err
		} else if loss != nil && len(m.Damage) == 0 {
			return nil, loss // nothing else reports it yet
		}
		slices.Sort(live)
		live = slices.Compact(live)
	}
	return live, nil
}

// markManifest adds to keep what lost indexes may list, and returns one of those losses.
func (a *Archive) markManifest(ctx context.Context, m *Manifest, live *idSet, keep *unlisted) (loss, _ error) {
	var visited Ref // after an error, the page that cannot be read
	markChain := func(c Chain, from uint64) error {
		return a.walk(ctx, m.Dir, c, from, func(ref Ref, _ bool) {
			if visited = ref; ref.Max >= from {
				live.add(ref.ID)
			}
		})
	}
	for _, s := range m.Snapshots {
		live.add(s.Parts.ID)
		parts, err := a.readParts(ctx, m.Dir, s)
		for i := 0; err == nil && i < len(parts); i++ {
			err = markChain(parts[i].Items, 0)
		}
		if IsLoss(err) {
			loss, keep.snapshotIDs = err, append(keep.snapshotIDs, s.ID)
		} else if err != nil {
			return nil, err
		}
	}
	from := firstChange(m.Snapshots)
	for _, p := range m.Partitions {
		live.add(p.Changes.Index.ID) // the writer extends this page, however old it is
		if err := markChain(p.Changes, from); IsLoss(err) {
			loss, keep.changes = err, append(keep.changes, positions{from, visited.Max})
		} else if err != nil {
			return nil, err
		}
	}
	return loss, nil
}

// sweep deletes the objects under a prefix that garbage selects by the rest of their key.
func sweep(ctx context.Context, store objstore.Store, prefix string, garbage func(id string) (bool, error)) (deleted int, err error) {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(maxRequests)
	for o, err := range objstore.All(groupCtx, store, prefix) {
		if err != nil {
			return deleted, errors.Join(group.Wait(), err)
		}
		if selected, err := garbage(strings.TrimPrefix(o.Key, prefix)); err != nil {
			return deleted, errors.Join(group.Wait(), err)
		} else if selected {
			deleted++
			group.Go(func() error { return store.Delete(groupCtx, o.Key) })
		}
	}
	return deleted, group.Wait()
}

// Delete removes a directory, or returns ErrPinned. After any other error it must be repeated.
func (a *Archive) Delete(ctx context.Context, dir Dir) error {
	pins, err := a.livePins(ctx, dir)
	if err != nil {
		return err
	}
	if len(pins) > 0 {
		return ErrPinned
	}
	versions, err := a.versions(ctx, dir)
	if err != nil {
		return err
	}
	// Manifests go first, oldest first, so an interruption exposes neither stale nor partial data.
	for _, version := range versions {
		if err := a.deleteVersion(ctx, dir, version); err != nil {
			return err
		}
	}
	for _, area := range []string{dataArea, garbageArea, heartbeatArea, damageArea, suspectArea} {
		if _, err := sweep(ctx, a.store, dir.in(area), func(string) (bool, error) { return true, nil }); err != nil {
			return err
		}
	}
	if rest, err := a.List(ctx, dir.table()); err != nil || len(rest) > 0 {
		return err
	}
	return a.store.Delete(ctx, dir.deletionMarker())
}
