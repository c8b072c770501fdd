package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// maxLosses bounds a Damage. Beyond it, all history up to the newest loss counts as lost.
const maxLosses = 64

// Loss is a data object that is missing or damaged, or whose archive key is.
type Loss struct {
	// Object is its ID. More says that the loss also stands for other objects.
	Object  string `json:"object"`
	Missing bool   `json:"missing,omitempty"`
	More    bool   `json:"more,omitempty"`
	// Key names the archive key in the store, if that is lost and not the object itself.
	Key string `json:"key,omitempty"`
	// Snapshot is the ID of the object's snapshot. Without one, changes in (From, To] are lost.
	Snapshot string `json:"snapshot,omitempty"`
	From     Time   `json:"from,omitempty"`
	To       Time   `json:"to"`
}

// Describe names the object and its fault.
func (l Loss) Describe(dir Dir) string {
	e := ObjectError{cmp.Or(l.Key, dir.in(dataArea)+l.Object), ErrDamaged}
	if l.Missing {
		e.Err = ErrMissing
	}
	if l.More {
		return e.Error() + ", among others"
	}
	return e.Error()
}

func (l Loss) merge(other Loss) Loss {
	l.More = l.More || other.More || l.Object != other.Object
	l.From, l.To = min(l.From, other.From), max(l.To, other.To)
	return l
}

// Damage is what verification has found in a directory. It is stored beside the manifest and only
// hides times, so putting the objects back undoes it.
type Damage []Loss

// Breaks returns a loss that prevents reading a snapshot and its changes up to end, or nil.
func (d Damage) Breaks(s Snapshot, end Time) *Loss {
	for i, l := range d {
		if l.Snapshot == "" && l.From < end && l.To > s.Start || l.Snapshot != "" && l.Snapshot == s.ID {
			return &d[i]
		}
	}
	return nil
}

// With adds losses. It merges those that affect the same snapshots of m, and drops expired ones.
func (d Damage) With(m *Manifest, losses ...Loss) (all Damage) {
	for _, l := range slices.Concat(d, losses) {
		affects := func(s Snapshot) bool { return Damage{l}.Breaks(s, math.MaxInt64) != nil }
		if len(m.Snapshots) > 0 && !slices.ContainsFunc(m.Snapshots, affects) {
			continue
		}
		i := slices.IndexFunc(all, func(k Loss) bool {
			return k.Snapshot == l.Snapshot && !slices.ContainsFunc(m.Snapshots, func(s Snapshot) bool { return k.To > s.Start != (l.To > s.Start) })
		})
		if i < 0 {
			all = append(all, l)
		} else {
			all[i] = all[i].merge(l)
		}
	}
	if len(all) <= maxLosses {
		return all
	}
	newest := slices.MaxFunc(all, func(k, l Loss) int { return cmp.Compare(k.To, l.To) })
	newest.Snapshot, newest.From, newest.More = "", 0, true
	return Damage{newest}
}

// WithoutDamage returns a shallow copy that also offers the times that Damage hides.
func (m *Manifest) WithoutDamage() *Manifest {
	intact := *m
	intact.Damage = nil
	return &intact
}

// Lost returns the periods that cannot be restored because of Damage, in order. The first begins
// before Earliest if that time is lost, and the last has no end until a new snapshot is complete.
func (m *Manifest) Lost() (lost []Gap) {
	if len(m.Damage) == 0 {
		return nil
	}
	// Such a period can begin or end only at these times.
	times := []Time{m.Earliest}
	for _, s := range m.Snapshots {
		times = append(times, s.first())
	}
	for _, l := range m.Damage {
		times = append(times, l.From+1)
	}
	slices.Sort(times)
	intact, open := m.WithoutDamage(), false
	for _, t := range times {
		if _, err := intact.At(t); err != nil {
			continue
		}
		_, err := m.At(t)
		if e, ok := errors.AsType[*TimeError](err); ok && e.Gap != nil && !open {
			lost, open = append(lost, Gap{From: t - 1, Reason: e.Gap.Reason}), true
		} else if err == nil && open {
			lost[len(lost)-1].To, open = t, false
		}
	}
	return lost
}

func (d Dir) damageKey() string  { return d.in(damageArea) + "found" }
func (d Dir) suspectKey() string { return d.in(suspectArea) + "object" }

// WriteDamage replaces what ReadManifest returns as Manifest.Damage.
func (a *Archive) WriteDamage(ctx context.Context, dir Dir, d Damage) error {
	_, err := a.objects.putJSON(ctx, dir.Region, dir.damageKey(), d)
	return err
}

// readDamage ignores an unreadable record: readers still check every object that they use.
func (a *Archive) readDamage(ctx context.Context, m *Manifest) error {
	if err := a.objects.getJSON(ctx, m.Dir.damageKey(), nil, &m.Damage); !Permanent(err) {
		return err
	}
	m.Damage = nil
	return nil
}

// IsLoss reports whether err proves that a manifest, a data object or its archive key is missing or
// damaged. A failing store, an operator key that is not configured and a newer format prove nothing.
func IsLoss(err error) bool {
	if e, ok := errors.AsType[*ObjectError](err); ok {
		return !errors.Is(e, ErrVersion)
	}
	return errors.Is(err, ErrNotFound)
}

// OnLoss makes readers call report with the ID of each lost data object that they need. Call it
// before the archive is used.
func (a *Archive) OnLoss(report func(ctx context.Context, dir Dir, object string)) { a.onLoss = report }

// reportLoss passes on the error of reading a data object.
func (a *Archive) reportLoss(ctx context.Context, dir Dir, ref Ref, err error) error {
	if a.onLoss != nil && IsLoss(err) {
		a.onLoss(ctx, dir, ref.ID)
	}
	return err
}

// Suspect asks the region that owns a directory to verify an object, or the manifest if object is
// empty. It replaces an earlier request.
func (a *Archive) Suspect(ctx context.Context, dir Dir, object string) error {
	return objstore.PutBytes(ctx, a.store, dir.suspectKey(), []byte(object))
}

// Suspects visits the requests for a region's directories, and deletes each unless visit fails.
func (a *Archive) Suspects(ctx context.Context, region Dir, visit func(dir Dir, object string) error) (first error) {
	for o, err := range objstore.All(ctx, a.store, region.filter(suspectArea)) {
		if err != nil {
			return fmt.Errorf("list suspected objects: %w", err)
		}
		dir, ok := parseDir(o.Key)
		if !ok || o.Key != dir.suspectKey() {
			continue
		}
		object, err := download(ctx, a.store, o.Key)
		if err == nil {
			err = visit(dir, string(object))
		}
		if err == nil {
			err = a.store.Delete(ctx, o.Key)
		}
		first = cmp.Or(first, err)
	}
	return first
}
