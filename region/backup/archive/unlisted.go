package archive

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"
)

// unlisted bounds the objects that are needed although no readable index lists them: those of
// running snapshots, and those behind a lost index, which may be put back.
type unlisted struct {
	snapshotIDs []string
	changes     []positions
}

// positions is an inclusive range of commit times.
type positions struct{ from, to uint64 }

func (u *unlisted) overlaps(p positions) bool {
	return slices.ContainsFunc(u.changes, func(q positions) bool { return max(p.from, q.from) <= min(p.to, q.to) })
}

// hasFolderOf reports whether an object's name is reason enough to keep it.
func (u *unlisted) hasFolderOf(id string) bool {
	if hour, err := time.Parse(changeFolderLayout, path.Dir(id)+"/"); err == nil {
		return u.overlaps(positions{uint64(hour.UnixMilli()), uint64(hour.Add(time.Hour).UnixMilli())})
	}
	return slices.ContainsFunc(u.snapshotIDs, func(s string) bool { return strings.HasPrefix(id, snapshotFolder(s)) })
}

// mayHave reads an object to tell whether a lost index page may list it. Its folder proves nothing,
// because an upload can be late and a clock wrong.
func (u *unlisted) mayHave(ctx context.Context, a *Archive, dir Dir, id string) (bool, error) {
	if len(u.changes) == 0 || !strings.HasPrefix(id, changesFolder) {
		return false, nil
	}
	last, err := a.lastChange(ctx, dir.in(dataArea)+id)
	if Permanent(err) {
		return true, nil
	}
	return u.overlaps(positions{last, last}), err
}

// lastChange returns the Ref.Max of a segment or of an index page of segments.
func (a *Archive) lastChange(ctx context.Context, name string) (last uint64, _ error) {
	if strings.HasSuffix(name, pageSuffix) {
		var p page
		err := a.objects.getJSON(ctx, name, nil, &p)
		for _, ref := range append(p.Refs, p.Previous) {
			last = max(last, ref.Max)
		}
		return last, err
	}
	payload, _, err := a.objects.get(ctx, name, nil)
	if err != nil {
		return 0, err
	}
	b, err := openBlock(name, payload)
	for err == nil && b.more() {
		var r Record
		r, err = b.next()
		last = max(last, uint64(r.Time))
	}
	return last, err
}
